//go:build unix

package platform

import (
	"cmp"
	"io/fs"
	"os"
	"syscall"

	"golang.org/x/sys/unix"
)

// CheckWritable returns an error if no file can be created in dir.
func CheckWritable(dir string) error { return unix.Access(dir, unix.W_OK) }

// CreateNew creates a file for writing. It fails if the file exists.
func CreateNew(path string, mode fs.FileMode) (*os.File, error) {
	return os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, mode)
}

// CopyAccess gives f the owner and the permissions of from.
func CopyAccess(f, from *os.File) error {
	old, err := from.Stat()
	if err != nil {
		return err
	}
	owner := old.Sys().(*syscall.Stat_t)
	return cmp.Or(f.Chown(int(owner.Uid), int(owner.Gid)), f.Chmod(old.Mode()))
}
