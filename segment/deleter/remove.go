package deleter

import (
	"errors"
	"os"
	"path/filepath"

	"millrace/segment/vfs"
)

// remove removes path with everything in it. If path is a symbolic link to a directory, the caller's files in that
// directory go first, and the directory too if it is then empty. The link goes last, so that the next start finds it
// after a crash or an error.
func (d *Deleter) remove(path string) error {
	disk := d.opts.FS
	if target, ok := vfs.LinkedDir(path); ok {
		files, err := d.ownFiles(target)
		for _, file := range files {
			err = errors.Join(err, disk.Remove(file))
		}
		if err = errors.Join(err, vfs.SyncDir(disk, target)); err != nil {
			return err
		}
		_ = disk.Remove(target) // fails if it holds other files or is a mount point
	}
	return disk.RemoveAll(path)
}

// ownFiles returns the paths of the caller's files in dir.
func (d *Deleter) ownFiles(dir string) (paths []string, err error) {
	entries, err := os.ReadDir(dir)
	for _, e := range entries {
		if !e.IsDir() && d.opts.OwnsFile(e.Name()) {
			paths = append(paths, filepath.Join(dir, e.Name()))
		}
	}
	return paths, err
}
