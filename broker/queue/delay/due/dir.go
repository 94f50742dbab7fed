package due

import (
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"

	"millrace/segment/vfs"
)

// Dir is the directory that holds the files of an index.
type Dir struct {
	FS vfs.FS // makes all changes
	// Path returns the path of a file. It fails once the directory may belong to another index.
	Path func(name string) (string, error)
}

func (d Dir) open(name string) (*os.File, error) {
	path, err := d.Path(name)
	if err != nil {
		return nil, err
	}
	return os.Open(path)
}

func (d Dir) readFile(name string) ([]byte, error) {
	path, err := d.Path(name)
	if err != nil {
		return nil, err
	}
	return os.ReadFile(path)
}

func (d Dir) remove(name string) error {
	path, err := d.Path(name)
	if err != nil {
		return err
	}
	return d.FS.Remove(path)
}

// runNames returns the names of the run files, or none after an error.
func (d Dir) runNames() (names []string) {
	path, err := d.Path(checkpointName)
	if err != nil {
		return nil
	}
	entries, _ := os.ReadDir(filepath.Dir(path))
	for _, e := range entries {
		if isRun, _ := filepath.Match(filePrefix+"*.run", e.Name()); isRun {
			names = append(names, e.Name())
		}
	}
	return names
}

// fileWriter writes a new file from front to back.
type fileWriter struct {
	fs   vfs.FS
	fd   int
	size int64
}

// create creates a file. The result for reading owns the descriptor.
func (d Dir) create(name string) (*os.File, *fileWriter, error) {
	path, err := d.Path(name)
	if err != nil {
		return nil, nil, err
	}
	fd, err := d.FS.Open(path, unix.O_RDWR|unix.O_CREAT|unix.O_EXCL)
	if err != nil {
		return nil, nil, err
	}
	return os.NewFile(uintptr(fd), path), &fileWriter{fs: d.FS, fd: fd}, nil
}

func (w *fileWriter) Write(b []byte) (int, error) {
	if err := w.fs.WriteAt(w.fd, b, w.size); err != nil {
		return 0, err
	}
	w.size += int64(len(b))
	return len(b), nil
}
