package journal

import (
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"math/bits"

	"golang.org/x/sys/unix"
)

const (
	// Block is the alignment of turns in a file, and of their memory, bytes.
	Block = 4096

	magic         = "MILLJRN4"
	previousMagic = "MILLJRN3" // one turn at a time
	magicFamily   = "MILLJRN"
	groupHeader   = 48
	entryHeader   = 48
	// concurrentFlag is set in the number of entries of a turn that was placed while the one before it was under way.
	concurrentFlag = 1 << 31
	// maxName is the longest name of a partition directory, bytes.
	maxName = 255
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// Overhead is what a turn with one entry for the partition directory name needs besides the entry's bytes, without padding.
func Overhead(name string) int64 { return int64(groupHeader + entryHeader + len(name)) }

// Entry is a piece of one segment file.
type Entry struct {
	Name     string // of the partition directory
	TopicID  [16]byte
	Segment  int64 // its base offset
	Position int64 // in the segment file, bytes
	End      int64 // offset behind the last record
	Data     []byte
	// Suspect: its turn is damaged, and Data may be. The rest is as it was written.
	Suspect bool
}

// Group is one write of the journal while it is put together, in memory that may be handed to the kernel.
type Group struct {
	mem     []byte // mapped
	n       int
	entries uint32
	summed  int    // up to here
	sum     uint32 // is the CRC of the entries
}

// NewGroup makes an empty turn of at most size bytes, a multiple of Block.
func NewGroup(size int) (*Group, error) {
	mem, err := unix.Mmap(-1, 0, size, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_ANON|unix.MAP_PRIVATE)
	if err != nil {
		return nil, fmt.Errorf("mmap %d bytes: %w", size, err)
	}
	// On pages of 4 KiB a device that takes 256 pieces at a time writes 1 MiB of it, and then the next.
	_ = unix.Madvise(mem, unix.MADV_HUGEPAGE)
	t := &Group{mem: mem}
	t.Reset()
	return t, nil
}

// Free gives the memory back. Nothing may be using it.
func (t *Group) Free() {
	_ = unix.Munmap(t.mem)
	t.mem = nil
}

// Empty says that there is no entry yet.
func (t *Group) Empty() bool { return t.entries == 0 }

// Fits says whether an entry of n bytes can be added so that the turn is at most limit bytes long, padding included.
func (t *Group) Fits(name string, n int, limit int64) bool {
	end := t.n + entryHeader + len(name) + n
	return end <= len(t.mem) && padded(end) <= limit && len(name) <= maxName
}

// Add adds an entry of n bytes that Fits and returns where they go, in memory and in the turn; the caller fills all of it. e.Data is not
// used.
func (t *Group) Add(e *Entry, n int) (data []byte, at int64) {
	h := t.mem[t.n:][:entryHeader]
	binary.LittleEndian.PutUint32(h, uint32(n))
	binary.LittleEndian.PutUint16(h[4:], uint16(len(e.Name)))
	copy(h[8:], e.TopicID[:])
	binary.LittleEndian.PutUint64(h[24:], uint64(e.Segment))
	binary.LittleEndian.PutUint64(h[32:], uint64(e.Position))
	binary.LittleEndian.PutUint64(h[40:], uint64(e.End))
	t.n += entryHeader
	t.n += copy(t.mem[t.n:], e.Name)
	binary.LittleEndian.PutUint16(h[6:], checkEntry(h[:entryHeader+len(e.Name)]))
	data, at = t.mem[t.n:][:n:n], int64(t.n)
	t.n += n
	t.entries++
	return data, at
}

// Sum has the entries added so far checksummed now, while their bytes are in the processor's cache. Else it is done at the end.
func (t *Group) Sum() {
	t.sum = crc32.Update(t.sum, castagnoli, t.mem[t.summed:t.n])
	t.summed = t.n
}

// Size is how long the turn is now, padding included.
func (t *Group) Size() int { return int(padded(t.n)) }

// seal completes the turn for its place and returns what is to be written there. Beside: while the one before is under way.
func (t *Group) seal(u incarnation, sequence uint64, beside bool) []byte {
	entries := t.entries
	if beside {
		entries |= concurrentFlag
	}
	h := t.mem[:groupHeader]
	copy(h, magic)
	binary.LittleEndian.PutUint32(h[12:], uint32(t.n))
	binary.LittleEndian.PutUint64(h[16:], u.generation)
	binary.LittleEndian.PutUint64(h[24:], sequence)
	binary.LittleEndian.PutUint32(h[32:], entries)
	t.Sum()
	binary.LittleEndian.PutUint32(h[36:], t.sum)
	binary.LittleEndian.PutUint64(h[40:], u.salt)
	binary.LittleEndian.PutUint32(h[8:], crc32.Checksum(h[12:], castagnoli))
	out := t.mem[:padded(t.n)]
	clear(out[t.n:])
	return out
}

// zeroFill is the sealed turn with zeros behind it, n bytes in all, or fewer if its memory ends before.
func (t *Group) zeroFill(n int64) []byte {
	out := t.mem[:min(n, int64(len(t.mem)))]
	clear(out[t.Size():])
	return out
}

// Reset empties the turn.
func (t *Group) Reset() { t.n, t.entries, t.summed, t.sum = groupHeader, 0, groupHeader, 0 }

func padded(n int) int64 { return (int64(n) + Block - 1) / Block * Block }

// incarnation is one use of a file from its beginning on. Turns of another use, and records that look like turns, do not have
// its salt.
type incarnation struct{ generation, salt uint64 }

// resembles says that u is v but for damage.
func (u incarnation) resembles(v incarnation) bool {
	return u.salt == v.salt || u.generation == v.generation && bits.OnesCount64(u.salt^v.salt) <= 8
}

// parsedGroup is a turn that was read.
type parsedGroup struct {
	incarnation
	sequence   uint64
	size       int64 // in the file, padding included
	body       []byte
	entries    int
	concurrent bool   // the one before it may not have been written
	before     []byte // in the file, behind the whole turn before it: damage, if anything
}

// incarnationOf is the use that a header speaks of, be the turn whole or not. False: it is no header, or its magic is damaged.
func incarnationOf(b []byte) (u incarnation, ok bool) {
	if len(b) < groupHeader {
		return u, false
	}
	u = incarnation{binary.LittleEndian.Uint64(b[16:]), binary.LittleEndian.Uint64(b[40:])}
	return u, string(b[:8]) == magic || string(b[:8]) == previousMagic
}

// validHeader says that b begins with a header as it was written, be the rest of the turn whole or not.
func validHeader(b []byte) bool {
	_, ok := incarnationOf(b)
	return ok && crc32.Checksum(b[12:groupHeader], castagnoli) == binary.LittleEndian.Uint32(b[8:])
}

// sizeIn is how long the turn is that a sound header speaks of, without padding.
func sizeIn(b []byte) int64 { return int64(binary.LittleEndian.Uint32(b[12:])) }

// sequenceIn is the sequence of that turn.
func sequenceIn(b []byte) uint64 { return binary.LittleEndian.Uint64(b[24:]) }

// parseGroup reads the turn that b begins with. False: there is none, or not all of it.
func parseGroup(b []byte) (t parsedGroup, ok bool) {
	if t.incarnation, ok = incarnationOf(b); !ok {
		return t, false
	}
	n := int64(binary.LittleEndian.Uint32(b[12:]))
	if n < groupHeader || n > int64(len(b)) {
		return t, false
	}
	crc, sum := binary.LittleEndian.Uint32(b[8:]), binary.LittleEndian.Uint32(b[36:])
	if crc32.Checksum(b[12:groupHeader], castagnoli) != crc || crc32.Checksum(b[groupHeader:n], castagnoli) != sum {
		return t, false
	}
	t.sequence = sequenceIn(b)
	entries := binary.LittleEndian.Uint32(b[32:])
	t.entries, t.concurrent = int(entries&^concurrentFlag), entries&concurrentFlag != 0
	t.size = padded(int(n))
	t.body = b[groupHeader:n]
	return t, true
}

// appendTo appends the entries. Their data is part of what was read. A turn with a valid CRC that makes no sense was
// not written by this program, and is an error.
func (t *parsedGroup) appendTo(entries []Entry) ([]Entry, error) {
	b := t.body
	for range t.entries {
		e, size, ok := parseEntry(b)
		if !ok {
			return entries, errEntry
		}
		b = b[size:]
		entries = append(entries, e)
	}
	return entries, nil
}

// parseEntry reads the entry that b begins with, size bytes. False: it makes no sense.
func parseEntry(b []byte) (e Entry, size int64, ok bool) {
	if len(b) < entryHeader {
		return e, 0, false
	}
	n, name := int64(binary.LittleEndian.Uint32(b)), int64(binary.LittleEndian.Uint16(b[4:]))
	e = Entry{
		TopicID:  [16]byte(b[8:24]),
		Segment:  int64(binary.LittleEndian.Uint64(b[24:])),
		Position: int64(binary.LittleEndian.Uint64(b[32:])),
		End:      int64(binary.LittleEndian.Uint64(b[40:])),
	}
	size = entryHeader + name + n
	if int64(len(b)) < size || name == 0 || name > maxName || e.Segment < 0 || e.Position < 0 || e.End < e.Segment {
		return e, 0, false
	}
	e.Name = string(b[entryHeader:][:name])
	e.Data = b[entryHeader+name:][:n:n]
	return e, size, true
}
