package endfile

import (
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"sync"

	"golang.org/x/sys/unix"

	"millrace/segment/checkpointfile"
	"millrace/segment/vfs"
)

// ErrFlush is wrapped by the error of a failed flush. The content on disk is unknown from then on.
var ErrFlush = errors.New("failed to flush")

// File stores the end offset of each partition of a log dir, as one record for each partition. The file on disk is created
// by the first Update or Write that has something to store.
//
// File keeps an image of the whole file in memory. Set and Remove change the image and mark its page as dirty. Update
// writes the dirty pages, and Write also flushes them.
type File struct {
	fs   vfs.FS
	path string

	writeMu        sync.Mutex      // guards the fields up to mu; taken before mu
	fd             int             // -1 while the file is not open
	filePages      int             // pages that the file already has; overwriting them needs no disk space
	unsynced       bool            // a page was written since the last successful flush
	dirEntrySynced bool            // the file's directory entry is durable
	failure        error           // the error of a failed flush, or os.ErrClosed; every later Write returns it
	page           [pageBytes]byte // a copy of the page being written, so that mu is not held meanwhile

	mu            sync.Mutex                 // never held across a file system call
	content       []byte                     // the image of the file, in whole pages
	dirtyPages    []bool                     // for each page, whether it has changes that are not written yet
	recordsEnd    int                        // the position after the last record
	positions     map[checkpointfile.Key]int // the position of each partition's record in content
	freePositions map[int][]int              // positions of removed records, by their size
	// removals counts the calls of Remove that found a record, and durableRemovals those that are on disk.
	removals, durableRemovals int
}

// Load reads the file at path. A missing file has no records.
func Load(fs vfs.FS, path string) (*File, error) {
	content, err := os.ReadFile(path)
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return nil, err
	}
	f := &File{fs: fs, path: path, fd: -1}
	f.parse(content)
	return f, nil
}

// parse builds the image from the valid records in content. It leaves out corrupt records, and any record of a partition
// after its first. It marks all pages as dirty, because the last process may have left them in the page cache only.
func (f *File) parse(content []byte) {
	f.positions = map[checkpointfile.Key]int{}
	f.freePositions = map[int][]int{}
	f.filePages = (len(content) + pageBytes - 1) / pageBytes
	f.content = make([]byte, f.filePages*pageBytes)
	f.dirtyPages = slices.Repeat([]bool{true}, f.filePages)
	padding := make([]byte, len(f.content)-len(content)) // up to a whole page
	content = append(content, padding...)
	for at := 0; at < len(content); {
		sectorEnd := at + sectorBytes - at%sectorBytes // a record ends within its sector
		key, ok := decode(content[at:sectorEnd])
		if _, seen := f.positions[key]; !ok || seen {
			at += recordAlign // try the next position at which a record can begin
			continue
		}
		encode(f.content[at:], key, offsetOf(content[at:]))
		f.positions[key] = at
		at += recordBytes(len(key.Topic))
		f.recordsEnd = at
	}
}

// Get returns the offset of a partition, and whether it has a record.
func (f *File) Get(topic string, partition int32) (int64, bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	at, ok := f.positions[checkpointfile.Key{Topic: topic, Partition: partition}]
	if !ok {
		return 0, false
	}
	return offsetOf(f.content[at:]), true
}

// Set sets the offset of a partition in memory. The topic must not be longer than a file name.
func (f *File) Set(topic string, partition int32, offset int64) {
	key := checkpointfile.Key{Topic: topic, Partition: partition}
	f.mu.Lock()
	defer f.mu.Unlock()
	at, ok := f.positions[key]
	if !ok {
		at = f.allocate(recordBytes(len(topic)))
		f.positions[key] = at
	}
	encode(f.content[at:], key, offset)
	f.dirtyPages[at/pageBytes] = true
}

// allocate returns the position for a new record: that of a removed record of the same size, or else one after the last
// record. f.mu must be held.
func (f *File) allocate(size int) (at int) {
	if free := f.freePositions[size]; len(free) > 0 {
		f.freePositions[size] = free[:len(free)-1]
		return free[len(free)-1]
	}
	if rest := sectorBytes - f.recordsEnd%sectorBytes; rest < size {
		f.recordsEnd += rest // a record must not cross a sector boundary
	}
	at = f.recordsEnd
	f.recordsEnd += size
	if f.recordsEnd > len(f.content) {
		f.content = append(f.content, make([]byte, pageBytes)...)
		f.dirtyPages = append(f.dirtyPages, true)
	}
	return at
}

// Remove removes the record of a partition in memory.
func (f *File) Remove(topic string, partition int32) {
	key := checkpointfile.Key{Topic: topic, Partition: partition}
	size := recordBytes(len(topic))
	f.mu.Lock()
	defer f.mu.Unlock()
	at, ok := f.positions[key]
	if !ok {
		return
	}
	delete(f.positions, key)
	clear(f.content[at:][:size])
	f.freePositions[size] = append(f.freePositions[size], at)
	f.dirtyPages[at/pageBytes] = true
	f.removals++
}

// Keys returns the partitions that have a record, in no particular order.
func (f *File) Keys() []checkpointfile.Key {
	f.mu.Lock()
	defer f.mu.Unlock()
	return slices.Collect(maps.Keys(f.positions))
}

// Forget removes the record of a partition durably. It writes the file only if this or an earlier removal is not durable yet.
func (f *File) Forget(topic string, partition int32) error {
	f.Remove(topic, partition)
	f.mu.Lock()
	pending := f.removals != f.durableRemovals
	f.mu.Unlock()
	if !pending {
		return nil
	}
	return f.Write()
}

// Update writes the changes to the page cache, where they survive the end of the process. On a full disk it skips the
// pages by which the file would have to grow, and returns no error.
func (f *File) Update() error {
	f.writeMu.Lock()
	defer f.writeMu.Unlock()
	return f.update()
}

// update implements Update. f.writeMu must be held.
func (f *File) update() error {
	for i := f.takeDirty(0); i >= 0; i = f.takeDirty(i + 1) {
		err := f.writePage(i)
		if err == nil {
			continue
		}
		f.mu.Lock()
		f.dirtyPages[i] = true // the next call tries this page again
		f.mu.Unlock()
		// The file cannot grow, so this page and all later ones are skipped. That is safe: their logs merely have no record
		// on disk, and a log without a record is not checked for lost data after a crash.
		if i >= f.filePages && vfs.IsNoSpace(err) {
			return nil
		}
		return fmt.Errorf("write %s: %w", f.path, err)
	}
	return nil
}

// takeDirty finds the first dirty page at or after firstPage, copies it to f.page and marks it as clean. It returns the
// page's number, or -1 if there is none. f.writeMu must be held.
func (f *File) takeDirty(firstPage int) int {
	f.mu.Lock()
	defer f.mu.Unlock()
	i := slices.Index(f.dirtyPages[firstPage:], true)
	if i < 0 {
		return -1
	}
	f.dirtyPages[firstPage+i] = false
	copy(f.page[:], f.content[(firstPage+i)*pageBytes:])
	return firstPage + i
}

// writePage writes f.page as page i of the file, and creates the file if necessary. f.writeMu must be held.
func (f *File) writePage(i int) error {
	if f.fd < 0 {
		fd, err := f.fs.Open(f.path, unix.O_WRONLY|unix.O_CREAT)
		if err != nil {
			return err
		}
		f.fd = fd
	}
	if err := f.fs.WriteAt(f.fd, f.page[:], int64(i)*pageBytes); err != nil {
		return err
	}
	f.filePages = max(f.filePages, i+1)
	f.unsynced = true
	return nil
}

// Write does what Update does, and then makes the changes durable. It does nothing if there are none.
func (f *File) Write() error {
	f.writeMu.Lock()
	defer f.writeMu.Unlock()
	if f.failure != nil {
		return f.failure
	}
	f.mu.Lock()
	removals := f.removals // a removal after this point may miss the write
	f.mu.Unlock()
	if err := f.update(); err != nil {
		return err
	}
	if err := f.flush(); err != nil {
		return err
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	f.durableRemovals = removals
	return nil
}

// flush makes the written pages durable, and the first time also the file's directory entry. f.writeMu must be held.
//
// There are two kinds of errors:
//   - The disk is full, or the sync of the directory has failed. The next call tries again.
//   - The fsync of the file has failed for another reason. That failure is permanent, and is kept in f.failure.
func (f *File) flush() error {
	if !f.unsynced {
		return nil
	}
	if err := f.fs.Fsync(f.fd); err != nil {
		if vfs.IsNoSpace(err) {
			return err
		}
		f.failure = fmt.Errorf("%w %s: %w", ErrFlush, f.path, err)
		return f.failure
	}
	if !f.dirEntrySynced {
		if err := vfs.SyncDir(f.fs, filepath.Dir(f.path)); err != nil {
			return err
		}
		f.dirEntrySynced = true
	}
	f.unsynced = false
	return nil
}

// Close closes the file without writing it. Write fails from then on, and Update must not be called.
func (f *File) Close() {
	f.writeMu.Lock()
	defer f.writeMu.Unlock()
	if f.fd >= 0 {
		unix.Close(f.fd)
	}
	f.fd = -1
	f.failure = os.ErrClosed
}
