package vfs

import (
	"cmp"
	"fmt"
	"path/filepath"

	"golang.org/x/sys/unix"
)

// SyncDir makes the creations, renames and removals in a directory durable.
func SyncDir(fs FS, path string) error {
	if err := syncPath(fs, path, unix.O_RDONLY|unix.O_DIRECTORY); err != nil {
		return fmt.Errorf("sync directory %s: %w", path, err)
	}
	return nil
}

// SyncFile makes the content of a file durable.
func SyncFile(fs FS, path string) error {
	if err := syncPath(fs, path, unix.O_RDONLY); err != nil {
		return fmt.Errorf("sync %s: %w", path, err)
	}
	return nil
}

func syncPath(fs FS, path string, flags int) error {
	fd, err := Open(path, flags)
	if err != nil {
		return err
	}
	return cmp.Or(fs.Fsync(fd), unix.Close(fd)) // closes fd even if the sync fails
}

// WriteAtomic creates or replaces the file at path. When it returns nil, the content and the directory entry are
// durable. After an error or a crash, the file has either all of its old content or all of the new.
func WriteAtomic(fs FS, path string, content []byte) error {
	if err := Replace(fs, path, content, true /* sync */); err != nil {
		return err
	}
	return SyncDir(fs, filepath.Dir(path))
}

// Replace writes a temporary file, syncs it if sync is set, and renames it to path. It does not sync the directory, so a
// crash may undo the rename.
func Replace(fs FS, path string, content []byte, sync bool) error {
	tmp := path + ".tmp"
	if err := Create(fs, tmp, content, sync); err != nil {
		return err
	}
	err := fs.Rename(tmp, path)
	if err != nil {
		_ = fs.Remove(tmp)
	}
	return err
}

// Create writes a small file, overwriting any file at path, and syncs it if sync is set. Without the sync a crash may
// leave the file empty, so its reader must treat an empty file as a missing file. If the file was opened but could not
// be written, Create removes it.
func Create(fs FS, path string, content []byte, sync bool) error {
	fd, err := fs.Open(path, unix.O_WRONLY|unix.O_CREAT|unix.O_TRUNC)
	if err != nil {
		return err
	}
	err = fs.WriteAt(fd, content, 0)
	if err == nil && sync {
		err = fs.Fsync(fd)
	}
	if err = cmp.Or(err, unix.Close(fd)); err != nil {
		_ = fs.Remove(path)
		return fmt.Errorf("write %s: %w", path, err)
	}
	return nil
}
