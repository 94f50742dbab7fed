package logdirs

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"millrace/segment"
	"millrace/segment/vfs"
)

// These files record what the node has found out about its log dirs.
const (
	// rollbackFile has no content. It exists from the discovery of a rollback until the controller knows of it.
	rollbackFile = ".millrace_rolled_back"
	// undoneFile has no content. It exists from the discovery that the cluster lacks this node's committed metadata until
	// the node has set its replicas aside and registered.
	undoneFile = ".millrace_undone"
)

// Files reads and writes small files of which each log dir has a copy, whether or not the log dirs are open.
type Files struct {
	Dirs []string
	// Disk returns the disk of a log dir. If it is nil or returns nil, the real disk is used.
	Disk func(dir string) segment.Disk
}

// DiskOf returns the disk of a log dir.
func (f Files) DiskOf(dir string) segment.Disk {
	return cmp.Or[segment.Disk](f.InjectedDisk(dir), segment.RealDisk{})
}

// InjectedDisk returns the disk that a test has set for dir, or nil.
func (f Files) InjectedDisk(dir string) segment.Disk {
	if f.Disk == nil {
		return nil
	}
	return f.Disk(dir)
}

// Read returns the path and content of the first copy of a file, or no path. It fails if the file exists and no copy can be read.
func (f Files) Read(name string) (path, content string, unreadable error) {
	for _, dir := range f.Dirs {
		path := filepath.Join(dir, name)
		content, err := os.ReadFile(path)
		if err == nil {
			return path, string(content), nil
		}
		if hasEntry(dir, name) { // otherwise there is none, or OpenDir will report the failed disk
			unreadable = err
		}
	}
	return "", "", unreadable
}

// Write stores content in the log dirs that lack it. It fails only if no log dir has it afterwards, because a node
// starts without its failed log dirs.
func (f Files) Write(name, content string) error {
	var failures []error
	for _, dir := range f.Dirs {
		if err := f.writeIn(dir, name, content); err != nil {
			failures = append(failures, err)
		}
	}
	if len(failures) == len(f.Dirs) {
		return fmt.Errorf("write %s: %w", name, errors.Join(failures...))
	}
	return nil
}

func (f Files) writeIn(dir, name, content string) error {
	dir, err := filepath.Abs(dir)
	if err != nil {
		return err
	}
	path := filepath.Join(dir, name)
	old, _ := os.ReadFile(path) // a file that cannot be read is replaced
	if string(old) == content {
		return nil
	}
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return err
	}
	return errors.Join(vfs.WriteAtomic(f.DiskOf(dir), path, []byte(content)), vfs.SyncDir(vfs.OS{}, filepath.Dir(dir)))
}

// Exists reports whether any log dir has the file.
func (f Files) Exists(name string) bool {
	return slices.ContainsFunc(f.Dirs, func(dir string) bool { return hasEntry(dir, name) })
}

func hasEntry(dir, name string) bool {
	_, err := os.Lstat(filepath.Join(dir, name))
	return err == nil
}

// Remove durably removes all copies of a file or directory.
func (f Files) Remove(name string) error {
	var errs []error
	for _, dir := range f.Dirs {
		dir, err := filepath.Abs(dir)
		if err == nil && hasEntry(dir, name) {
			errs = append(errs, f.DiskOf(dir).RemoveAll(filepath.Join(dir, name)), vfs.SyncDir(f.DiskOf(dir), dir))
		}
	}
	return errors.Join(errs...)
}

// lostAndFound is the entry that an empty file system may have.
const lostAndFound = "lost+found"

// AllEmpty reports whether every log dir is known to be empty or missing.
func (f Files) AllEmpty() bool {
	return !slices.ContainsFunc(f.Dirs, func(dir string) bool { return !isEmpty(dir) })
}

func isEmpty(dir string) bool {
	d, err := os.Open(dir)
	if err != nil {
		return errors.Is(err, fs.ErrNotExist)
	}
	defer d.Close()
	names, err := d.Readdirnames(2)
	return err == io.EOF || err == nil && slices.Equal(names, []string{lostAndFound})
}

// RemoveAllExcept durably removes everything from the log dirs but one file.
func (f Files) RemoveAllExcept(name string) error {
	for _, dir := range f.Dirs {
		entries, err := os.ReadDir(dir)
		for _, e := range entries {
			if e.Name() != name && e.Name() != lostAndFound {
				err = errors.Join(err, f.Remove(e.Name()))
			}
		}
		if err != nil {
			return err
		}
	}
	return nil
}
