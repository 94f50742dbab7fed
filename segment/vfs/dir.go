package vfs

import (
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"
)

// Dir gives access to the files of one directory by name. Each method first asks Path, so that a Dir stops working when
// its directory has passed to another owner.
type Dir struct {
	FS FS // makes all changes
	// Path returns the path of a file. It fails once the directory may belong to another owner, such as the log of a
	// partition that was deleted and created again.
	Path func(name string) (string, error)
}

// DirAt returns the Dir at a path that never changes its owner.
func DirAt(fs FS, path string) Dir {
	return Dir{FS: fs, Path: func(name string) (string, error) { return filepath.Join(path, name), nil }}
}

// List returns the names that match a pattern of filepath.Match, sorted.
func (d Dir) List(pattern string) (names []string, err error) {
	path, err := d.Path(".")
	if err != nil {
		return nil, err
	}
	entries, err := os.ReadDir(path)
	for _, e := range entries {
		if matches, _ := filepath.Match(pattern, e.Name()); matches {
			names = append(names, e.Name())
		}
	}
	return names, err
}

// Open opens a file for reading.
func (d Dir) Open(name string) (*os.File, error) {
	path, err := d.Path(name)
	if err != nil {
		return nil, err
	}
	return os.Open(path)
}

// ReadFile returns the content of a file.
func (d Dir) ReadFile(name string) ([]byte, error) {
	path, err := d.Path(name)
	if err != nil {
		return nil, err
	}
	return os.ReadFile(path)
}

// Replace creates or replaces a file by writing a temporary file and renaming it. If sync is set, it syncs the content
// before the rename. It does not sync the directory.
func (d Dir) Replace(name string, content []byte, sync bool) error {
	path, err := d.Path(name)
	if err != nil {
		return err
	}
	return Replace(d.FS, path, content, sync)
}

// Remove removes a file.
func (d Dir) Remove(name string) error {
	path, err := d.Path(name)
	if err != nil {
		return err
	}
	return d.FS.Remove(path)
}

// Create creates a file that does not exist yet. It returns the file for reading and a Writer. They share one descriptor,
// which the caller closes through the file.
func (d Dir) Create(name string) (*os.File, *Writer, error) {
	path, err := d.Path(name)
	if err != nil {
		return nil, nil, err
	}
	fd, err := d.FS.Open(path, unix.O_RDWR|unix.O_CREAT|unix.O_EXCL)
	if err != nil {
		return nil, nil, err
	}
	return os.NewFile(uintptr(fd), path), &Writer{fs: d.FS, fd: fd}, nil
}

// Writer writes a new file from front to back.
type Writer struct {
	fs   FS
	fd   int
	size int64
}

func (w *Writer) Write(b []byte) (int, error) {
	if err := w.fs.WriteAt(w.fd, b, w.size); err != nil {
		return 0, err
	}
	w.size += int64(len(b))
	return len(b), nil
}

// Sync makes the content of the file durable.
func (w *Writer) Sync() error { return w.fs.Fsync(w.fd) }
