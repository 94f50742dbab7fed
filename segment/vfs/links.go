package vfs

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"golang.org/x/sys/unix"
)

// An operator may move a partition directory to another disk and leave a symbolic link in the log dir, as with Kafka.

// IsDir reports whether an entry of the directory parent is a directory or a symbolic link to one. Use it instead of
// DirEntry.IsDir to list a log dir. A link that cannot be followed counts as a directory, so that a partition on a
// disk that is not mounted is not mistaken for one that does not exist.
func IsDir(parent string, e fs.DirEntry) bool {
	if e.Type() != fs.ModeSymlink {
		return e.IsDir()
	}
	info, err := os.Stat(filepath.Join(parent, e.Name()))
	return err != nil || info.IsDir()
}

// LinkedDir returns the directory that the symbolic link at path leads to. ok is false if path is anything else.
func LinkedDir(path string) (target string, ok bool) {
	if info, err := os.Lstat(path); err != nil || info.Mode().Type() != fs.ModeSymlink {
		return "", false
	}
	target, err := filepath.EvalSymlinks(path)
	if err != nil {
		return "", false
	}
	info, err := os.Stat(target)
	return target, err == nil && info.IsDir()
}

// FileSystems holds the descriptor of one open directory on each of several file systems. A sync of a log dir's own file
// system misses the partitions that are linked to other disks, so their file systems must be synced too.
type FileSystems []int

// OpenLinkedFileSystems opens the file systems that the symbolic links in dir lead to, except the file system of dir
// itself. The caller must Close the result.
func OpenLinkedFileSystems(dir string) (FileSystems, error) {
	entries, err := os.ReadDir(dir)
	if err != nil {
		return nil, err
	}
	var st unix.Stat_t
	if err := unix.Stat(dir, &st); err != nil {
		return nil, &os.PathError{Op: "stat", Path: dir, Err: err}
	}
	var opened FileSystems
	devices := []uint64{st.Dev} // the file systems seen so far
	for _, e := range entries {
		if e.Type() != fs.ModeSymlink {
			continue
		}
		path := filepath.Join(dir, e.Name())
		if err := unix.Stat(path, &st); err != nil {
			continue // the link cannot be followed
		}
		isDir := st.Mode&unix.S_IFMT == unix.S_IFDIR
		if !isDir || slices.Contains(devices, st.Dev) {
			continue
		}
		fd, err := Open(path, unix.O_RDONLY|unix.O_DIRECTORY)
		if errors.Is(err, fs.ErrPermission) {
			continue // no log can be opened there either
		}
		if err != nil {
			opened.Close()
			return nil, err
		}
		opened = append(opened, fd)
		devices = append(devices, st.Dev)
	}
	return opened, nil
}

// Sync syncs all the file systems, and stops at the first error.
func (s FileSystems) Sync(fs FS) error {
	for _, fd := range s {
		if err := fs.Syncfs(fd); err != nil {
			return err
		}
	}
	return nil
}

// Close closes the directories.
func (s FileSystems) Close() {
	for _, fd := range s {
		unix.Close(fd)
	}
}
