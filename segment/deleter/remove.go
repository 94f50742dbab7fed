package deleter

import (
	"errors"
	"os"
	"path/filepath"

	"millrace/segment/vfs"
)

// remove removes path with everything in it. If path is a symbolic link to a directory, that directory may hold other data
// too. So only the files that Options.OwnsFile accepts are removed from it, and then the directory if it is empty. The link
// is removed last, so that after a crash or an error the next start finds it and deletes the rest.
func (d *Deleter) remove(path string) error {
	disk := d.opts.FS
	if target, ok := vfs.LinkedDir(path); ok {
		// Remove as many files as possible, and report the errors together.
		files, err := d.ownFiles(target)
		for _, file := range files {
			err = errors.Join(err, disk.Remove(file))
		}
		err = errors.Join(err, vfs.SyncDir(disk, target))
		if err != nil {
			return err
		}
		_ = disk.Remove(target) // the directory stays if it holds other files or is a mount point
	}
	return disk.RemoveAll(path)
}

// ownFiles returns the paths of the files in dir that Options.OwnsFile accepts. After an error it returns those found so far.
func (d *Deleter) ownFiles(dir string) (paths []string, err error) {
	entries, err := os.ReadDir(dir)
	for _, e := range entries {
		if !e.IsDir() && d.opts.OwnsFile(e.Name()) {
			paths = append(paths, filepath.Join(dir, e.Name()))
		}
	}
	return paths, err
}
