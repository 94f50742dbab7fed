package journal

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"golang.org/x/sys/unix"
)

const (
	// MinFiles is how few files a journal may be limited to.
	MinFiles = 4
	// Depth is how many turns may be under way at once. Done and Scan count on there being no more than two.
	Depth = 2
	// zeroFillBytes is how far blocks are written at a time that were only allocated. The first write to one changes metadata, which takes
	// as long again as the write of a small turn; so such a turn, of smallTurn at most, takes along the zeros for those behind it.
	zeroFillBytes   = 256 << 10
	smallGroupBytes = zeroFillBytes / 8
)

// Journal is the files that turns go to.
type Journal struct {
	disk            Files
	dir             string
	maxFileBytes    int64 // bytes of the largest file
	maxFiles        int   // files
	flags           int   // O_DIRECT or 0
	scheduleRemoval func(path string)

	mu              sync.Mutex
	changed         sync.Cond // a turn was placed, or is written, or never will be
	current         *File
	currentSince    time.Time // when the last one was taken into use
	totalAtRotation int64     // total at that time
	full            []*File   // oldest generation first; to be recycled
	spare           []*File   // the largest comes last
	files           int
	names           int
	generation      uint64
	sequence        uint64 // of the last turn placed
	first           uint64 // of the first one in the current file
	lastZeroFill    uint64 // of the last one that was written with zeros behind it
	done            uint64 // up to here all turns are written
	doneOutOfOrder  bool   // and the one behind the next is
	total           int64  // bytes of all turns placed
	claimed         bool   // the writer is putting together a turn for the room it was told
	aborted         bool
}

// Place is where a turn goes.
type Place struct {
	File       *File
	Fd         int
	Offset     int64
	Bytes      []byte // what to write
	Generation uint64
	sequence   uint64
}

// New makes a journal without files in dir, which exists and has none. There are at most as many files as most says, LeastFiles or more,
// of at most limit bytes, a multiple of Block. direct says that they are written with O_DIRECT. doom removes a file in its own time: to
// give back the blocks of a large one at once has commits wait, 60 ms for 64 MiB.
func New(disk Files, dir string, limit int64, most int, direct bool, doom func(path string)) *Journal {
	j := &Journal{disk: disk, dir: dir, maxFileBytes: limit, maxFiles: most, scheduleRemoval: doom}
	j.changed.L = &j.mu
	if direct {
		j.flags = unix.O_DIRECT
	}
	return j
}

// Room is the longest turn that can be placed now, bytes; 0: there is no file, Prepare has to be called.
func (j *Journal) Room() int64 {
	j.mu.Lock()
	defer j.mu.Unlock()
	return j.room()
}

// Claim is the longest turn that can be placed beside those that are under way, bytes, and it stays so until Place or Unclaim. Without any
// it is Room. The writer only.
//
// There are none beside the first turn of a file: without that, whole or torn, Scan takes the file for an unused one. A file is left only
// when all its turns are written, for who reads it then. And a journal in the page cache has one turn at a time: an error of writing back is
// told once for each file, to whoever asks first. Nor are there any beside a turn with zeros behind it, which is where they would go.
func (j *Journal) Claim() int64 {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.claimed = true
	switch underWay := j.sequence - j.done; {
	case underWay == 0:
		return j.room()
	case underWay == Depth || j.flags == 0 || j.current == nil || max(j.first, j.lastZeroFill) > j.done:
		return 0
	}
	return j.current.size - j.current.used
}

// Unclaim ends a Claim without a turn.
func (j *Journal) Unclaim() {
	j.mu.Lock()
	j.claimed = false
	j.mu.Unlock()
	j.changed.Broadcast()
}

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

// Place seals the turn, which is at most as long as Claim said, and says where it has to be written. Done follows. The writer only.
func (j *Journal) Place(t *Group) Place {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.claimed = false
	n := int64(t.Size())
	if j.current == nil || j.current.size-j.current.used < n {
		if j.done != j.sequence {
			panic("journal: a new file while a turn is under way")
		}
		last := len(j.spare) - 1
		if last < 0 || j.spare[last].size < n {
			panic(fmt.Sprintf("journal: no room for a turn of %d bytes", n))
		}
		j.retire()
		j.current, j.currentSince, j.totalAtRotation = j.spare[last], time.Now(), j.total
		j.spare = j.spare[:last]
		j.generation++
		j.current.incarnation = incarnation{j.generation, rand.Uint64()}
		j.first = j.sequence + 1
	}
	f := j.current
	j.sequence++
	beside := j.done != j.sequence-1
	p := Place{f, f.fd, f.used, t.seal(f.incarnation, j.sequence, beside), f.generation, j.sequence}
	f.used += n
	if f.used > f.written {
		f.written = f.used
		if n <= smallGroupBytes {
			p.Bytes = t.zeroFill(min((f.used/zeroFillBytes+1)*zeroFillBytes, f.size) - p.Offset)
			f.written = p.Offset + int64(len(p.Bytes))
			j.lastZeroFill = j.sequence
		}
	}
	j.total += n
	j.changed.Broadcast()
	return p
}

// retire puts the current file with the full ones. Under j.mu.
func (j *Journal) retire() {
	if j.current != nil {
		j.full = append(j.full, j.current)
		j.current = nil
	}
}

// Done says that a turn is written.
func (j *Journal) Done(p Place) {
	j.mu.Lock()
	switch {
	case p.sequence != j.done+1:
		j.doneOutOfOrder = true
	case j.doneOutOfOrder:
		j.done, j.doneOutOfOrder = j.done+2, false
	default:
		j.done++
	}
	j.mu.Unlock()
	j.changed.Broadcast()
}

// Abort says that turns under way, if there are any, may never land: Cut does not wait for them.
func (j *Journal) Abort() {
	j.mu.Lock()
	j.aborted = true
	j.mu.Unlock()
	j.changed.Broadcast()
}

// Live is the lowest generation that holds what may not be in segment files yet; one that is not in use if there is
// none.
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

// Full says that files should be recycled: a quarter of those that there may be is left. What recycling costs depends on the number of
// logs and not on that of files.
func (j *Journal) Full(mayGrow bool) bool {
	j.mu.Lock()
	defer j.mu.Unlock()
	return len(j.full) > 0 && j.unused(mayGrow) <= j.maxFiles/4
}

// unused is how many files there are or may be that nothing is in. Under j.mu.
func (j *Journal) unused(mayGrow bool) int {
	if mayGrow {
		return len(j.spare) + j.maxFiles - j.files
	}
	return len(j.spare)
}

// Remaining is the room for turns until a file is recycled, bytes; with that of the files that there may be, if it may grow.
func (j *Journal) Remaining(mayGrow bool) int64 {
	j.mu.Lock()
	defer j.mu.Unlock()
	left := j.unwritten()
	if mayGrow {
		left += int64(j.maxFiles-j.files) * j.maxFileBytes
	}
	return left
}

// unwritten is the room in the files there are, bytes. Under j.mu.
func (j *Journal) unwritten() (room int64) {
	if j.current != nil {
		room = j.current.size - j.current.used
	}
	for _, f := range j.spare {
		room += f.size
	}
	return room
}

// FileBytes is the size of the largest file there may be, bytes.
func (j *Journal) FileBytes() int64 { return j.maxFileBytes }

// ExpectsRoom says that there will be room for a turn of n bytes soon: files are due to be recycled, or another to be made, if it may be.
func (j *Journal) ExpectsRoom(n int64, mayGrow bool) bool {
	j.mu.Lock()
	defer j.mu.Unlock()
	if mayGrow && j.needsFile() {
		return n <= j.maxFileBytes
	}
	return j.unused(mayGrow) <= j.maxFiles/4 && slices.ContainsFunc(j.full, func(f *File) bool { return n <= f.size && f.size >= j.largest() })
}

// Oldest is the generation of the oldest full file, 0 if none is.
func (j *Journal) Oldest() uint64 {
	j.mu.Lock()
	defer j.mu.Unlock()
	if len(j.full) == 0 {
		return 0
	}
	return j.full[0].generation
}

// Rotate ends the current file, if everything says so or it is nearly full, waits until the turns under way are written, and
// returns the highest generation that takes no more turns, 0 if there is none. Once everything committed by then is in
// segment files, on the disk, it may be recycled.
func (j *Journal) Rotate(everything bool) (generation uint64) {
	j.mu.Lock()
	defer j.mu.Unlock()
	for j.claimed && !j.aborted {
		j.changed.Wait()
	}
	if f := j.current; f != nil && (everything || f.used >= f.size-f.size/4) {
		j.retire()
	}
	if n := len(j.full); n > 0 {
		generation = j.full[n-1].generation
	}
	for last := j.sequence; j.done < last && !j.aborted; {
		j.changed.Wait()
	}
	return generation
}

// Recycle makes the files up to generation usable again: their content is made invalid first, on the disk.
func (j *Journal) Recycle(generation uint64) error {
	for {
		j.mu.Lock()
		if len(j.full) == 0 || j.full[0].generation > generation {
			j.mu.Unlock()
			return nil
		}
		f := j.full[0]
		j.mu.Unlock()
		f.load(nil) // no reader comes any more: all that was in it is in segment files
		if err := j.invalidate(f.fd); err != nil {
			return fmt.Errorf("recycle %s: %w", f.path, err)
		}
		j.mu.Lock()
		j.full = j.full[1:]
		f.used, f.incarnation = 0, incarnation{}
		if f.size < j.largest() || len(j.spare) >= MinFiles-1 {
			j.files--
			j.mu.Unlock()
			j.drop(f)
			continue
		}
		j.spare = append(j.spare, f)
		j.mu.Unlock()
	}
}

// largest is the size of the largest file. Under j.mu.
func (j *Journal) largest() (size int64) {
	if j.current != nil {
		size = j.current.size
	}
	for _, f := range slices.Concat(j.full, j.spare) {
		size = max(size, f.size)
	}
	return size
}

// Close removes the files. Everything in them is in segment files, on the disk; else they are left for the next start,
// if keep says so. No turn is under way.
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
	return Discard(j.disk, j.dir) // with what was doomed and is not gone yet
}
