package segment

import (
	"os"
	"path/filepath"
	"strings"

	"millrace/segment/vfs"
)

// A side file lies in the partition directory, and holds something that its owner can compute again from the log. It is
// not flushed, not copied by a move to another log dir, and not changed by truncation or retention. So its owner must
// check its content, and remove it when it is obsolete. All these methods wait for the disk.

// LookupSuffix ends the names of the side files that are removed when a log is opened without LogConfig.LookupFiles.
const LookupSuffix = ".lookup"

// SideFiles returns the names of the side files with a suffix, sorted.
func (l *Log) SideFiles(suffix string) (names []string, err error) {
	entries, err := os.ReadDir(l.path)
	for _, e := range entries {
		if strings.HasSuffix(e.Name(), suffix) {
			names = append(names, e.Name())
		}
	}
	return names, err
}

// WriteSideFile creates or replaces a side file. It fails with ErrNoSpace rather than take space that records need.
func (l *Log) WriteSideFile(name string, content []byte) error {
	if !l.dir.CanSpare(int64(len(content))) {
		return ErrNoSpace
	}
	path, err := l.SideFilePath(name)
	if err != nil {
		return err
	}
	return vfs.Replace(l.dir.disk, path, content, false)
}

// OpenSideFile opens a side file for reading.
func (l *Log) OpenSideFile(name string) (*os.File, error) {
	return os.Open(filepath.Join(l.path, name))
}

// RemoveSideFile removes a side file.
func (l *Log) RemoveSideFile(name string) error {
	path, err := l.SideFilePath(name)
	if err != nil {
		return err
	}
	return l.dir.disk.Remove(path)
}

// SideFilePath returns the path of a side file, for an owner that changes it through Dir.Disk. It fails once the log is
// closing, because the directory may then belong to another log.
func (l *Log) SideFilePath(name string) (string, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.lifecycle.stopping() {
		return "", ErrClosed
	}
	return filepath.Join(l.path, name), l.dir.offline()
}
