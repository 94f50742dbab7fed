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

// Journal is the set of files that commit groups are written to. A file goes round three states: it waits as a spare,
// takes groups as the current file, and is then full until Recycle makes it a spare again.
//
// Journal does not write the groups itself. For each group, the log dir's writer calls Claim, fills the group, calls Place,
// writes the bytes and calls Done. A group is in flight from Place until Done.
type Journal struct {
	disk            vfs.FS
	dir             string
	maxFileBytes    int64
	maxFiles        int
	flags           int // O_DIRECT or 0
	scheduleRemoval func(path string)

	// OnCreated, if not nil, is called when a new file is durable. If it returns an error, the file is removed unused.
	OnCreated func(path string, size int64) error

	mu             sync.Mutex
	changed        sync.Cond // broadcast when a claim ends, a group completes, or Abort is called
	current        *File     // nil before the first group, and after Rotate has ended the file
	currentSince   time.Time // when the latest file was put into use
	placed         int64     // bytes of the groups since then; nextBytes sizes a new file by this rate
	full           []*File   // oldest generation first; to be recycled
	spare          []*File   // the largest comes last
	files          int       // current, full and spare files, and one that Prepare is creating
	names          int       // files are named by number, and this is the newest file's
	generation     uint64    // of the file that was put into use last
	sequence       uint64    // of the last group placed
	first          uint64    // sequence of the first group in the current file
	lastZeroFill   uint64    // sequence of the last group that was followed by zeros
	done           uint64    // all groups up to this sequence are on disk
	doneOutOfOrder bool      // group done+2 is on disk too
	claimed        bool      // between Claim and Place or Unclaim
	aborted        bool      // see Abort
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
		j.flags = unix.O_DIRECT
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
	inFlight := j.sequence - j.done
	if inFlight == 0 {
		return j.room()
	}
	buffered := j.flags == 0
	rotated := j.current == nil
	firstInFlight := j.first > j.done
	zerosInFlight := j.lastZeroFill > j.done
	if inFlight == Depth || buffered || rotated || firstInFlight || zerosInFlight {
		return 0
	}
	return j.current.size - j.current.used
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
		room = j.current.size - j.current.used
	}
	if n := len(j.spare); n > 0 {
		room = max(room, j.spare[n-1].size)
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
	// If the group does not fit, begin a new generation in the largest spare. Neither panic can happen to a group that
	// fits the Claim.
	if j.current == nil || j.current.size-j.current.used < n {
		if j.done != j.sequence {
			panic("journal: a new file while a group is in flight")
		}
		last := len(j.spare) - 1
		if last < 0 || j.spare[last].size < n {
			panic(fmt.Sprintf("journal: no room for a group of %d bytes", n))
		}
		j.retire()
		j.current, j.spare = j.spare[last], j.spare[:last]
		j.currentSince = time.Now()
		j.placed = 0
		j.generation++
		j.current.incarnation = incarnation{generation: j.generation, salt: rand.Uint64()}
		j.first = j.sequence + 1
	}
	f := j.current
	// Number the group, seal it, and give it the next n bytes of the file.
	j.sequence++
	concurrent := j.done != j.sequence-1 // the previous group is still in flight
	sealed := g.seal(f.incarnation, j.sequence, concurrent)
	p := Place{Fd: f.fd, Offset: f.used, Bytes: sealed, Generation: f.generation, sequence: j.sequence}
	f.used += n
	// If a small group reaches blocks that were never written, extend its write with zeros; see zeroFillBytes.
	if f.used > f.written {
		f.written = f.used
		if n <= smallGroupBytes {
			zerosEnd := min((f.used/zeroFillBytes+1)*zeroFillBytes, f.size)
			p.Bytes = g.zeroFill(zerosEnd - p.Offset)
			f.written = p.Offset + int64(len(p.Bytes))
			j.lastZeroFill = j.sequence
		}
	}
	j.placed += n
	j.changed.Broadcast() // the claim has ended
	return p
}

// retire moves the current file to the full ones. j.mu must be held.
func (j *Journal) retire() {
	if j.current != nil {
		j.full = append(j.full, j.current)
		j.current = nil
	}
}

// Done records that a group is on disk.
func (j *Journal) Done(p Place) {
	j.mu.Lock()
	// At most two groups are in flight, so p is either group done+1 or group done+2.
	switch {
	case p.sequence != j.done+1: // p is the later group, and the earlier one is still in flight
		j.doneOutOfOrder = true
	case j.doneOutOfOrder: // p is the earlier group, and the later one has completed already
		j.done += 2
		j.doneOutOfOrder = false
	default:
		j.done++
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

// Live returns the lowest generation that may hold data that is not in segment files. If there is none, it returns the
// next generation.
func (j *Journal) Live() uint64 {
	j.mu.Lock()
	defer j.mu.Unlock()
	switch {
	case len(j.full) > 0:
		return j.full[0].generation
	case j.current != nil:
		return j.current.generation
	}
	return j.generation + 1
}

// Full reports whether files should be recycled, because at most a quarter of the permitted files is unused. Recycling
// needs a checkpoint, whose cost depends on the number of logs and not of files, so it is cheaper to recycle many files at
// once. mayGrow says whether files that do not exist yet count as unused.
func (j *Journal) Full(mayGrow bool) bool {
	j.mu.Lock()
	defer j.mu.Unlock()
	return len(j.full) > 0 && j.unused(mayGrow) <= j.maxFiles/4
}

// unused returns the number of spare files, plus those that can be created if mayGrow is set. j.mu must be held.
func (j *Journal) unused(mayGrow bool) int {
	if mayGrow {
		return len(j.spare) + j.maxFiles - j.files
	}
	return len(j.spare)
}

// Remaining returns how many bytes the journal can take before a file must be recycled. If mayGrow is set, this
// includes the files that can still be created.
func (j *Journal) Remaining(mayGrow bool) (left int64) {
	j.mu.Lock()
	defer j.mu.Unlock()
	if j.current != nil {
		left = j.current.size - j.current.used
	}
	for _, f := range j.spare {
		left += f.size
	}
	if mayGrow {
		left += int64(j.maxFiles-j.files) * j.maxFileBytes
	}
	return left
}

// Rotate ends the current file if it is three quarters full or force is set, and waits for the groups in flight. It
// returns the highest generation that takes no more groups, or 0. That generation may be recycled once everything
// committed so far is on disk in segment files.
func (j *Journal) Rotate(force bool) (generation uint64) {
	j.mu.Lock()
	defer j.mu.Unlock()
	// Claim has promised the writer room in the current file, so that file must not end before the group is placed.
	for j.claimed && !j.aborted {
		j.changed.Wait()
	}
	f := j.current
	threeQuartersFull := f != nil && f.used >= f.size-f.size/4
	if force || threeQuartersFull {
		j.retire()
	}
	if n := len(j.full); n > 0 {
		generation = j.full[n-1].generation
	}
	// Wait only for the groups placed so far. The writer may place further ones meanwhile.
	last := j.sequence
	for j.done < last && !j.aborted {
		j.changed.Wait()
	}
	return generation
}

// Recycle durably marks the full files up to and including generation as unused, oldest first, and keeps them as spares. A
// file that is smaller than the journal's largest is removed instead.
func (j *Journal) Recycle(generation uint64) error {
	for {
		j.mu.Lock()
		if len(j.full) == 0 || j.full[0].generation > generation {
			j.mu.Unlock()
			return nil
		}
		f := j.full[0]
		j.mu.Unlock()
		// Zero the first header on disk. Until then the file stays in j.full, so Live still counts its generation.
		if err := j.invalidate(f.fd); err != nil {
			return fmt.Errorf("recycle %s: %w", f.path, err)
		}
		j.mu.Lock()
		j.full = j.full[1:]
		f.used = 0
		f.incarnation = incarnation{}
		if f.size < j.largest() { // the journal has grown to larger files, so close and remove this one
			j.files--
			j.mu.Unlock()
			j.drop(f)
			continue
		}
		j.spare = append(j.spare, f)
		j.mu.Unlock()
	}
}

// largest returns the size of the largest file. j.mu must be held.
func (j *Journal) largest() (size int64) {
	if j.current != nil {
		size = j.current.size
	}
	for _, f := range slices.Concat(j.full, j.spare) {
		size = max(size, f.size)
	}
	return size
}

// Close closes the files. If keep is set they stay for replay at the next startup. Otherwise they are removed, and all
// their data must be on disk in segment files. No group may be in flight.
func (j *Journal) Close(keep bool) error {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.retire()
	for _, f := range slices.Concat(j.full, j.spare) {
		unix.Close(f.fd)
	}
	j.full, j.spare = nil, nil
	if keep {
		return nil
	}
	return Discard(j.disk, j.dir) // includes files whose removal is pending
}
