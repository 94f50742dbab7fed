package checkpointfile

import (
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"sync"

	"millrace/segment/vfs"
)

// ErrCorrupt is wrapped by the error for a file that cannot be parsed or fails its checksum.
var ErrCorrupt = errors.New("corrupt checkpoint file")

// Key names a partition.
type Key struct {
	Topic     string
	Partition int32
}

// File is one checkpoint file, which holds an offset for each partition. It is safe for concurrent use.
type File struct {
	fs   vfs.FS
	path string

	writeMu sync.Mutex // serializes changes on disk, so that the newest content is written last; taken before mu
	closed  bool       // guarded by writeMu

	mu      sync.Mutex // guards the fields below; never held across a file system call
	entries map[Key]int64
	dirty   bool // entries has changes that no Write has taken yet
	// These two sets hold the keys that are gone from entries but may still be on disk. They tell Forget whether it must
	// write the file.
	removed  map[Key]bool // the next Write removes them
	removing map[Key]bool // the Write in flight removes them
}

// Load reads the file at path. A missing file has no entries. An empty file has none either, because Kafka creates its
// checkpoint files empty. If Load returns an error, it also returns a File that is empty and usable.
func Load(fs vfs.FS, path string) (*File, error) {
	f := &File{fs: fs, path: path, entries: map[Key]int64{}, removed: map[Key]bool{}}
	b, err := os.ReadFile(path)
	isEmpty := err == nil && len(b) == 0
	if isEmpty || errors.Is(err, os.ErrNotExist) {
		return f, nil
	}
	if err != nil {
		return f, err
	}
	entries, err := parse(b)
	if err != nil {
		return f, fmt.Errorf("%w: %s: %w", ErrCorrupt, path, err)
	}
	f.entries = entries
	return f, nil
}

// LoadOwn is Load for a file that only Millrace writes. Millrace never writes an empty file, so LoadOwn reports one as
// corrupt.
func LoadOwn(fs vfs.FS, path string) (*File, error) {
	f, err := Load(fs, path)
	// Load accepts both a missing and an empty file. Stat tells them apart, because it fails for a missing one.
	if info, statErr := os.Stat(path); err == nil && statErr == nil && info.Size() == 0 {
		err = fmt.Errorf("%w: %s is empty", ErrCorrupt, path)
	}
	return f, err
}

// Get returns the offset of a partition, and whether it has an entry.
func (f *File) Get(topic string, partition int32) (int64, bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	offset, ok := f.entries[Key{topic, partition}]
	return offset, ok
}

// Set changes an entry in memory. Write makes the change durable.
func (f *File) Set(topic string, partition int32, offset int64) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.entries[Key{topic, partition}] = offset
	f.dirty = true
}

// Remove removes an entry in memory. Write makes the change durable.
func (f *File) Remove(topic string, partition int32) {
	key := Key{topic, partition}
	f.mu.Lock()
	defer f.mu.Unlock()
	if _, ok := f.entries[key]; ok {
		delete(f.entries, key)
		f.removed[key] = true
		f.dirty = true
	}
}

// Keys returns the partitions that have an entry, in no particular order.
func (f *File) Keys() []Key {
	f.mu.Lock()
	defer f.mu.Unlock()
	return slices.Collect(maps.Keys(f.entries))
}

// Len returns the number of entries.
func (f *File) Len() int {
	f.mu.Lock()
	defer f.mu.Unlock()
	return len(f.entries)
}

// Forget removes an entry durably. It writes the file only if the entry may be on disk.
func (f *File) Forget(topic string, partition int32) error {
	f.Remove(topic, partition)
	key := Key{topic, partition}
	f.mu.Lock()
	mayBeOnDisk := f.removed[key] || f.removing[key]
	f.mu.Unlock()
	if !mayBeOnDisk {
		return nil
	}
	return f.Write()
}

// Write makes all earlier changes durable. It does nothing if there are none.
func (f *File) Write() error {
	f.writeMu.Lock()
	defer f.writeMu.Unlock()
	f.mu.Lock()
	if !f.dirty {
		f.mu.Unlock()
		return nil
	}
	if f.closed {
		f.mu.Unlock()
		return fmt.Errorf("write checkpoint %s: %w", f.path, os.ErrClosed)
	}
	// Write a copy of the entries without holding mu, so that the other methods do not wait for the disk.
	entries := maps.Clone(f.entries)
	f.dirty = false
	f.removing = f.removed
	f.removed = map[Key]bool{}
	f.mu.Unlock()

	err := vfs.WriteAtomic(f.fs, f.path, format(entries))

	f.mu.Lock()
	defer f.mu.Unlock()
	if err != nil {
		// The old file may still be in place, so the changes stay pending for the next Write.
		f.dirty = true
		maps.Copy(f.removed, f.removing)
		err = fmt.Errorf("write checkpoint: %w", err)
	}
	f.removing = nil
	return err
}

// Close waits for a Write in progress, and makes each later Write fail if it has changes to write. The reason is that another
// process may own the file after Close.
func (f *File) Close() {
	f.writeMu.Lock()
	defer f.writeMu.Unlock()
	f.closed = true
}

// Delete removes all entries and the file, durably. Unlike writing an empty file, it needs no disk space.
func (f *File) Delete() error {
	f.writeMu.Lock()
	defer f.writeMu.Unlock()
	f.mu.Lock()
	clear(f.entries)
	f.mu.Unlock()
	err := f.fs.Remove(f.path)
	if errors.Is(err, os.ErrNotExist) {
		return nil
	}
	return errors.Join(err, vfs.SyncDir(f.fs, filepath.Dir(f.path)))
}
