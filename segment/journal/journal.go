package journal

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"millrace/segment/vfs"
)

const (
	// MinFiles is the lowest limit on the number of files.
	MinFiles = 4
	// Depth is how many commit groups may be in flight at once. Done and Scan rely on it being at most 2.
	Depth = 2

	// The first write to a block that was only allocated changes file system metadata, which doubles the latency of a
	// small group. When a group of at most smallGroupBytes reaches such a block, it therefore also writes zeros up to the
	// next multiple of zeroFillBytes. The groups after it then find their blocks already written.
	zeroFillBytes   = 256 << 10
	smallGroupBytes = zeroFillBytes / 8
)

// Journal is the write-ahead log of a log dir: the set of files that commit groups are written to. A commit group holds the
// new bytes of many logs, and takes one write. A file cycles through three states: it waits as a spare, takes groups as the
// current file, and is then full until Recycle makes it a spare again.
//
// Journal does not write the groups itself. For each group, the log dir's writer calls Claim, fills the group, calls Place,
// writes the bytes and calls Done. A group is in flight from Place until Done.
type Journal struct {
	disk            vfs.FS
	dir             string
	maxFileBytes    int64
	maxFiles        int
	openFlags       int // O_DIRECT or 0
	scheduleRemoval func(path string)

	// OnCreated, if not nil, is called when a new file is durable. If it returns an error, the file is removed unused.
	OnCreated func(path string, size int64) error

	mu      sync.Mutex // guards the fields below
	changed sync.Cond  // broadcast when a claim ends, a group completes, or Abort is called

	// The files.
	current        *File   // nil before the first group, and after Rotate has ended the file
	fullFiles      []*File // waiting to be recycled, oldest generation first
	spareFiles     []*File // the largest comes last
	fileCount      int     // counts the current, full and spare files, and one that Prepare is creating
	lastFileNumber int     // the number that is the name of the newest file

	// The file that was put into use last. The method nextFileBytes chooses the size of a new file by the rate at which this one fills.
	lastGeneration uint64    // its generation, which is one more than that of the file before it
	currentSince   time.Time // when it was put into use
	placedBytes    int64     // the size of the groups that were placed in it

	// The groups. Each has a sequence number, which is one more than that of the group before it.
	placedSequence   uint64 // the last group that was placed
	firstSequence    uint64 // the first group in the current file
	zeroFillSequence uint64 // the last group whose write was extended with zeros
	doneSequence     uint64 // this group and all earlier ones are on disk
	doneOutOfOrder   bool   // group doneSequence+2 is on disk, although group doneSequence+1 is still in flight

	claimed bool // the writer has called Claim, and not yet Place or Unclaim
	aborted bool // see Abort
}

// Place says where to write a group. It is the result of Journal.Place.
type Place struct {
	Fd         int
	Offset     int64
	Bytes      []byte // what to write
	Generation uint64
	sequence   uint64
}

// New returns a journal in dir, which must exist and be empty. The journal grows to maxFiles files (at least MinFiles)
// of up to maxFileBytes (a multiple of Block). direct selects O_DIRECT. remove must delete a file gradually in the
// background, because freeing 64 MiB at once delays commits by 60 ms.
func New(disk vfs.FS, dir string, maxFileBytes int64, maxFiles int, direct bool, remove func(path string)) *Journal {
	j := &Journal{disk: disk, dir: dir, maxFileBytes: maxFileBytes, maxFiles: maxFiles, scheduleRemoval: remove}
	j.changed.L = &j.mu
	if direct {
		j.openFlags = unix.O_DIRECT
	}
	return j
}

// Room returns the size of the largest group that can be placed now. It is 0 if there is no file yet.
func (j *Journal) Room() int64 {
	j.mu.Lock()
	defer j.mu.Unlock()
	return j.room()
}

// Claim returns the size of the largest group that can be placed alongside the groups in flight, and keeps that room
// available until Place or Unclaim. With no group in flight it equals Room. Only the writer may call it.
//
// While a group is in flight, Claim allows a second one only in the rest of the current file, because the last group of a file
// must complete before the next file is used. In the following cases Claim allows no further group, and returns 0. The writer
// must call Unclaim even then.
//
//   - Depth groups are in flight already.
//   - The journal uses buffered I/O. The kernel then reports a write error only once per file, possibly to the
//     wrong one of the two writes.
//   - Rotate has ended the current file, so the second group would need a new file.
//   - The group in flight is the first of its file. Scan ignores a file whose first group was not written.
//   - The group in flight is followed by zeros, which could overwrite the second group.
func (j *Journal) Claim() int64 {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.claimed = true
	inFlight := j.placedSequence - j.doneSequence
	if inFlight == 0 {
		return j.room()
	}
	buffered := j.openFlags == 0
	rotated := j.current == nil
	firstInFlight := j.firstSequence > j.doneSequence
	zerosInFlight := j.zeroFillSequence > j.doneSequence
	if inFlight == Depth || buffered || rotated || firstInFlight || zerosInFlight {
		return 0
	}
	return j.current.size - j.current.usedBytes
}

// Unclaim ends a Claim without placing a group.
func (j *Journal) Unclaim() {
	j.mu.Lock()
	j.claimed = false
	j.mu.Unlock()
	j.changed.Broadcast()
}

// room returns the rest of the current file or the size of the largest spare, whichever is larger. j.mu must be held.
func (j *Journal) room() int64 {
	room := int64(0)
	if j.current != nil {
		room = j.current.size - j.current.usedBytes
	}
	if n := len(j.spareFiles); n > 0 {
		room = max(room, j.spareFiles[n-1].size)
	}
	return room
}

// Place seals a group that fits the Claim, and returns where to write it. Only the writer may call it. The writer must call
// Done after the write.
func (j *Journal) Place(g *Group) Place {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.claimed = false
	n := int64(g.Size())
	// If the group does not fit in the current file, begin a new generation in the largest spare. Neither panic can happen
	// to a group that fits the Claim.
	if j.current == nil || j.current.size-j.current.usedBytes < n {
		if j.doneSequence != j.placedSequence {
			panic("journal: a new file while a group is in flight")
		}
		last := len(j.spareFiles) - 1
		if last < 0 || j.spareFiles[last].size < n {
			panic(fmt.Sprintf("journal: no room for a group of %d bytes", n))
		}
		j.retireCurrent()
		j.current, j.spareFiles = j.spareFiles[last], j.spareFiles[:last]
		j.currentSince = time.Now()
		j.placedBytes = 0
		j.lastGeneration++
		j.current.incarnation = incarnation{generation: j.lastGeneration, salt: rand.Uint64()}
		j.firstSequence = j.placedSequence + 1
	}
	f := j.current
	// Number the group, seal it (write its header and checksums), and give it the next n bytes of the file.
	j.placedSequence++
	concurrent := j.doneSequence != j.placedSequence-1 // the previous group is still in flight
	sealed := g.seal(f.incarnation, j.placedSequence, concurrent)
	p := Place{Fd: f.fd, Offset: f.usedBytes, Bytes: sealed, Generation: f.generation, sequence: j.placedSequence}
	f.usedBytes += n
	// If a small group reaches blocks that were never written, extend its write with zeros; see zeroFillBytes.
	if f.usedBytes > f.writtenEnd {
		f.writtenEnd = f.usedBytes
		if n <= smallGroupBytes {
			zerosEnd := min((f.usedBytes/zeroFillBytes+1)*zeroFillBytes, f.size)
			p.Bytes = g.zeroFill(zerosEnd - p.Offset)
			f.writtenEnd = p.Offset + int64(len(p.Bytes))
			j.zeroFillSequence = j.placedSequence
		}
	}
	j.placedBytes += n
	j.changed.Broadcast() // the claim has ended
	return p
}

// retireCurrent moves the current file to the full ones. j.mu must be held.
func (j *Journal) retireCurrent() {
	if j.current != nil {
		j.fullFiles = append(j.fullFiles, j.current)
		j.current = nil
	}
}

// Done records that a group is on disk.
func (j *Journal) Done(p Place) {
	j.mu.Lock()
	// At most two groups are in flight, so p is either group doneSequence+1 or group doneSequence+2.
	switch {
	case p.sequence != j.doneSequence+1: // p is the later group, and the earlier one is still in flight
		j.doneOutOfOrder = true
	case j.doneOutOfOrder: // p is the earlier group, and the later one has completed already
		j.doneSequence += 2
		j.doneOutOfOrder = false
	default:
		j.doneSequence++
	}
	j.mu.Unlock()
	j.changed.Broadcast()
}

// Abort records that the groups in flight may never complete, so that Rotate does not wait for them.
func (j *Journal) Abort() {
	j.mu.Lock()
	j.aborted = true
	j.mu.Unlock()
	j.changed.Broadcast()
}

// OldestLiveGeneration returns the generation of the oldest file that is not recycled yet, and so may hold data that is not
// in segment files. If there is no such file, it returns the next generation.
func (j *Journal) OldestLiveGeneration() uint64 {
	j.mu.Lock()
	defer j.mu.Unlock()
	switch {
	case len(j.fullFiles) > 0:
		return j.fullFiles[0].generation
	case j.current != nil:
		return j.current.generation
	}
	return j.lastGeneration + 1
}

// NeedsRecycling reports whether there are full files, and the unused files are down to a quarter of maxFiles. It waits that
// long because recycling many files at once is cheaper: recycling needs a checkpoint, whose cost depends on the number of
// logs and not of files. mayGrow says whether files that could still be created count as unused.
func (j *Journal) NeedsRecycling(mayGrow bool) bool {
	j.mu.Lock()
	defer j.mu.Unlock()
	return len(j.fullFiles) > 0 && j.unusedFileCount(mayGrow) <= j.maxFiles/4
}

// unusedFileCount returns the number of spare files, plus those that can be created if mayGrow is set. j.mu must be held.
func (j *Journal) unusedFileCount(mayGrow bool) int {
	if mayGrow {
		return len(j.spareFiles) + j.maxFiles - j.fileCount
	}
	return len(j.spareFiles)
}

// Remaining returns how many bytes the journal can take before a file must be recycled. If mayGrow is set, this
// includes the files that can still be created.
func (j *Journal) Remaining(mayGrow bool) (left int64) {
	j.mu.Lock()
	defer j.mu.Unlock()
	if j.current != nil {
		left = j.current.size - j.current.usedBytes
	}
	for _, f := range j.spareFiles {
		left += f.size
	}
	if mayGrow {
		left += int64(j.maxFiles-j.fileCount) * j.maxFileBytes
	}
	return left
}

// Rotate ends the current file if it is three quarters full or force is set, and waits for the groups in flight. It
// returns the generation of the newest full file, or 0 if no file is full. The files up to that generation may be recycled
// once everything committed so far is on disk in segment files.
func (j *Journal) Rotate(force bool) (generation uint64) {
	j.mu.Lock()
	defer j.mu.Unlock()
	// Claim has promised the writer room in the current file, so that file must not end before the group is placed.
	for j.claimed && !j.aborted {
		j.changed.Wait()
	}
	f := j.current
	threeQuartersFull := f != nil && f.usedBytes >= f.size-f.size/4
	if force || threeQuartersFull {
		j.retireCurrent()
	}
	if n := len(j.fullFiles); n > 0 {
		generation = j.fullFiles[n-1].generation
	}
	// Wait only for the groups placed so far. The writer may place further ones meanwhile.
	lastPlaced := j.placedSequence
	for j.doneSequence < lastPlaced && !j.aborted {
		j.changed.Wait()
	}
	return generation
}

// Recycle durably marks the full files up to and including generation as unused, oldest first, and keeps them as spares. A
// file that is smaller than the journal's largest is removed instead.
func (j *Journal) Recycle(generation uint64) error {
	for {
		j.mu.Lock()
		if len(j.fullFiles) == 0 || j.fullFiles[0].generation > generation {
			j.mu.Unlock()
			return nil
		}
		f := j.fullFiles[0]
		j.mu.Unlock()
		// Zero the first header on disk. Until then the file stays in j.fullFiles, so OldestLiveGeneration still counts it.
		if err := j.invalidate(f.fd); err != nil {
			return fmt.Errorf("recycle %s: %w", f.path, err)
		}
		j.mu.Lock()
		j.fullFiles = j.fullFiles[1:]
		f.usedBytes = 0
		f.incarnation = incarnation{}
		if f.size < j.largestFileBytes() { // the journal has grown to larger files, so close and remove this one
			j.fileCount--
			j.mu.Unlock()
			j.drop(f)
			continue
		}
		j.spareFiles = append(j.spareFiles, f)
		j.mu.Unlock()
	}
}

// largestFileBytes returns the size of the largest file. j.mu must be held.
func (j *Journal) largestFileBytes() (size int64) {
	if j.current != nil {
		size = j.current.size
	}
	for _, f := range slices.Concat(j.fullFiles, j.spareFiles) {
		size = max(size, f.size)
	}
	return size
}

// Close closes the files. If keep is set they stay for replay at the next startup. Otherwise they are removed, and all
// their data must be on disk in segment files. No group may be in flight.
func (j *Journal) Close(keep bool) error {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.retireCurrent()
	for _, f := range slices.Concat(j.fullFiles, j.spareFiles) {
		unix.Close(f.fd)
	}
	j.fullFiles, j.spareFiles = nil, nil
	if keep {
		return nil
	}
	return Discard(j.disk, j.dir) // includes files whose removal is pending
}
