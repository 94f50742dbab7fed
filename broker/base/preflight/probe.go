package preflight

import (
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"
)

// CanWriteDir returns why this process could not create files in a directory, after creating it if it is missing.
func CanWriteDir(path string) error {
	info, err := os.Stat(path)
	switch parent := filepath.Dir(path); {
	case errors.Is(err, fs.ErrNotExist) && isLink(path):
		return fmt.Errorf("%s is a symbolic link to nothing", path)
	case errors.Is(err, fs.ErrNotExist) && parent != path:
		return CanWriteDir(parent)
	case err != nil:
		return err
	case !info.IsDir():
		return fmt.Errorf("%s is not a directory", path)
	}
	return access(path, unix.R_OK|unix.W_OK|unix.X_OK)
}

func isLink(path string) bool {
	_, err := os.Readlink(path)
	return err == nil
}

// CanWriteFile returns why this process could not append to a file, or create it in a directory that exists.
func CanWriteFile(path string) error {
	info, err := os.Stat(path)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return access(filepath.Dir(path), unix.W_OK|unix.X_OK)
	case err != nil:
		return err
	case info.IsDir():
		return fmt.Errorf("%s is a directory", path)
	}
	return access(path, unix.W_OK)
}

// CheckAuditFile returns why the audit log could not be written to path. An empty path means that there is no file.
func CheckAuditFile(path string) error {
	if path == "" {
		return nil
	}
	if err := CanWriteFile(path); err != nil {
		return fmt.Errorf("audit.log.file: %w; name a file that this user can write", err)
	}
	return nil
}

func access(path string, mode uint32) error {
	if err := unix.Faccessat(unix.AT_FDCWD, path, mode, unix.AT_EACCESS); err != nil {
		return fmt.Errorf("user %d cannot write to %s: %w", os.Geteuid(), path, err)
	}
	return nil
}

// CanListen returns why this process could not listen on an address. It holds the address only for a moment.
func CanListen(address string) error {
	l, err := net.Listen("tcp", address)
	if err != nil {
		return err
	}
	return l.Close()
}
