package journal

import (
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"math/bits"

	"golang.org/x/sys/unix"
)

// This file encodes and decodes commit groups; doc.go shows their format. The writer builds a Group with Add and Fill, and
// Journal.Place seals it. Recovery reads it back as a parsedGroup.

const (
	// Block is the alignment of groups in a file and in memory, in bytes.
	Block = 4096

	magic        = "MILLJRN4"
	magicFamily  = "MILLJRN" // the magic without its last byte, which is the format version
	groupHeader  = 48        // bytes
	entryHeader  = 48        // bytes, without the name
	trailerBytes = 4
	// concurrentFlag is set in a group's entry count if the write of the previous group was still in flight when this one
	// was sealed.
	concurrentFlag = 1 << 31
	// maxName is the maximum length of a partition directory name, in bytes.
	maxName = 255
)

// Positions of the fields in a group header. The magic is at 0.
const (
	posHeaderCRC  = 8 // covers the header from posLength on
	posLength     = 12
	posGeneration = 16
	posSequence   = 24
	posEntries    = 32
	posBodyCRC    = 36 // "sum" in doc.go
	posSalt       = 40
)

// Positions of the fields in an entry header. The length of the data is at 0.
const (
	posNameLength = 4
	posCheck      = 6 // the checksum of the header and the name
	posTopicID    = 8
	posSegment    = 24
	posPosition   = 32
	posEnd        = 40
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// Overhead returns the size of the headers and the trailer of a group with one entry for the partition directory name.
func Overhead(name string) int64 { return int64(groupHeader + entryHeader + len(name) + trailerBytes) }

// Entry is a range of one segment file.
type Entry struct {
	Name     string // of the partition directory
	TopicID  [16]byte
	Segment  int64 // its base offset
	Position int64 // in the segment file, bytes
	End      int64 // offset after the last record
	Data     []byte
	// Suspect is set if the entry's group is corrupt. Data may then be corrupt too; the other fields are verified.
	Suspect bool
}

// Group is a commit group that is being filled. Its memory is suitable for direct I/O.
type Group struct {
	mem     []byte // mapped
	n       int    // bytes of mem in use, including the header and data that Copy has yet to copy
	entries uint32
	missing int // bytes of the last entry that Fill has yet to add

	// Copy may run on another goroutine. It changes only mem and the following fields.
	uncopied []piece   // data from Fill that is not in mem yet
	copied   int       // the bytes of mem below this position are complete
	sums     checksums // of the entries below copied
}

// piece is a part of an entry's data, with its position in the group.
type piece struct {
	at   int
	data []byte
}

// checksums are two CRCs of the same bytes: one for the header and one for the trailer. Two are needed to correct a wrong
// byte safely (repair.go). They are computed entry by entry, while the bytes are in the CPU cache.
type checksums struct{ castagnoli, ieee uint32 }

func (s *checksums) add(p []byte) {
	s.castagnoli = crc32.Update(s.castagnoli, castagnoli, p)
	s.ieee = crc32.Update(s.ieee, crc32.IEEETable, p)
}

// NewGroup returns an empty group with a capacity of size bytes, which must be a multiple of Block.
func NewGroup(size int) (*Group, error) {
	mem, err := unix.Mmap(-1, 0, size, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_ANON|unix.MAP_PRIVATE)
	if err != nil {
		return nil, fmt.Errorf("mmap %d bytes: %w", size, err)
	}
	// Ask for huge pages. With 4 KiB pages, a device that takes 256 scatter-gather segments would split the write at every MiB.
	_ = unix.Madvise(mem, unix.MADV_HUGEPAGE)
	g := &Group{mem: mem}
	g.Reset()
	return g, nil
}

// Free unmaps the group's memory. No write of it may be in flight.
func (g *Group) Free() {
	_ = unix.Munmap(g.mem)
	g.mem = nil
}

// Empty reports whether the group has no entries.
func (g *Group) Empty() bool { return g.entries == 0 }

// Fits reports whether an entry of n bytes can be added without the padded group exceeding limit bytes.
func (g *Group) Fits(name string, n int, limit int64) bool {
	end := g.n + entryHeader + len(name) + n + trailerBytes
	return end <= len(g.mem) && padded(end) <= limit && len(name) <= maxName
}

// Add begins an entry with n bytes of data, for which Fits must have returned true. The caller must then pass exactly n
// bytes to Fill. e.Data is ignored.
func (g *Group) Add(e *Entry, n int) {
	g.checkFilled()
	h := g.mem[g.n:][:entryHeader]
	binary.LittleEndian.PutUint32(h, uint32(n))
	binary.LittleEndian.PutUint16(h[posNameLength:], uint16(len(e.Name)))
	copy(h[posTopicID:], e.TopicID[:])
	binary.LittleEndian.PutUint64(h[posSegment:], uint64(e.Segment))
	binary.LittleEndian.PutUint64(h[posPosition:], uint64(e.Position))
	binary.LittleEndian.PutUint64(h[posEnd:], uint64(e.End))
	g.n += entryHeader
	g.n += copy(g.mem[g.n:], e.Name)
	headerAndName := h[:entryHeader+len(e.Name)] // extends h over the name, which follows it in mem
	binary.LittleEndian.PutUint16(h[posCheck:], checkEntry(headerAndName))
	g.missing = n
	g.entries++
}

// Fill adds the next part of the last entry's data. It does not copy data, which must not change until Copy, Journal.Place or
// Reset is called.
func (g *Group) Fill(data []byte) {
	g.uncopied = append(g.uncopied, piece{g.n, data})
	g.n += len(data)
	g.missing -= len(data)
}

// Copy copies and checksums the data that Fill has added, which is most of the work of building a group. Another goroutine
// may call it, while the group's owner calls only Empty and Size. Calling it is optional: Place copies what is left.
func (g *Group) Copy() {
	for _, p := range g.uncopied {
		n := copy(g.mem[p.at:], p.data)
		g.completeTo(p.at + n)
	}
	g.completeTo(g.n) // covers what Add has written after the last piece
	g.forgetPieces()
}

// completeTo adds the bytes of mem from g.copied up to end to the checksums. They must be in their final state.
func (g *Group) completeTo(end int) {
	g.sums.add(g.mem[g.copied:end])
	g.copied = end
}

func (g *Group) forgetPieces() {
	clear(g.uncopied)
	g.uncopied = g.uncopied[:0]
}

// checkFilled panics unless Fill has added exactly the bytes that Add announced. The group would otherwise be written
// with valid checksums and a wrong entry length.
func (g *Group) checkFilled() {
	if g.missing != 0 {
		panic(fmt.Sprintf("journal: entry %d of a group lacks %d bytes", g.entries, g.missing))
	}
}

// Size returns the size of the group in bytes, including padding.
func (g *Group) Size() int { return int(padded(g.n + trailerBytes)) }

// seal fills in the header and the trailer, and returns the bytes to write. u holds the generation and salt of the file
// that the group goes to. concurrent means that the previous group is in flight.
func (g *Group) seal(u incarnation, sequence uint64, concurrent bool) []byte {
	entries := g.entries
	if concurrent {
		entries |= concurrentFlag
	}
	h := g.mem[:groupHeader]
	end := g.n + trailerBytes
	copy(h, magic)
	binary.LittleEndian.PutUint32(h[posLength:], uint32(end))
	binary.LittleEndian.PutUint64(h[posGeneration:], u.generation)
	binary.LittleEndian.PutUint64(h[posSequence:], sequence)
	binary.LittleEndian.PutUint32(h[posEntries:], entries)
	g.checkFilled()
	g.Copy()
	// The order matters: the CRC of the body covers the trailer, and the CRC of the header covers that of the body.
	binary.LittleEndian.PutUint32(g.mem[g.n:], g.sums.ieee)
	binary.LittleEndian.PutUint32(h[posBodyCRC:], crc32.Update(g.sums.castagnoli, castagnoli, g.mem[g.n:end]))
	binary.LittleEndian.PutUint64(h[posSalt:], u.salt)
	binary.LittleEndian.PutUint32(h[posHeaderCRC:], crc32.Checksum(h[posLength:], castagnoli))
	out := g.mem[:padded(end)]
	clear(out[end:])
	return out
}

// zeroFill returns the sealed group followed by zeros: n bytes in all, or the group's capacity if that is less.
func (g *Group) zeroFill(n int64) []byte {
	out := g.mem[:min(n, int64(len(g.mem)))]
	clear(out[g.Size():])
	return out
}

// Reset empties the group.
func (g *Group) Reset() {
	g.n, g.copied = groupHeader, groupHeader
	g.entries = 0
	g.missing = 0
	g.sums = checksums{}
	g.forgetPieces()
}

func padded(n int) int64 { return (int64(n) + Block - 1) / Block * Block }

// incarnation identifies one use of a file, from its first group until it is recycled. Its salt is random. That tells its
// groups from those of earlier uses, and from user records that look like groups.
type incarnation struct{ generation, salt uint64 }

// resembles reports whether u and v are equal except for corruption: either the salts are equal, or the generations are
// equal and the salts differ in at most 8 bits. Two random salts differ in about 32 bits.
func (u incarnation) resembles(v incarnation) bool {
	fewSaltBitsFlipped := u.generation == v.generation && bits.OnesCount64(u.salt^v.salt) <= 8
	return u.salt == v.salt || fewSaltBitsFlipped
}

// parsedGroup is a group that was read from a file.
type parsedGroup struct {
	incarnation
	sequence   uint64
	size       int64  // in the file, padding included
	body       []byte // the entries and the trailer
	entries    int
	concurrent bool   // concurrentFlag was set, so the previous group may not have been written
	repaired   bool   // body is a corrected copy (repair.go)
	before     []byte // the invalid bytes between the previous valid group and this one; usually empty
}

// incarnationOf returns the incarnation in the header at the start of b, without checking any CRC. ok is false if b is
// too short or the magic is wrong.
func incarnationOf(b []byte) (u incarnation, ok bool) {
	if len(b) < groupHeader {
		return u, false
	}
	u = incarnation{generation: binary.LittleEndian.Uint64(b[posGeneration:]), salt: binary.LittleEndian.Uint64(b[posSalt:])}
	return u, string(b[:len(magic)]) == magic
}

// validHeader reports whether b begins with an intact group header. It does not check the entries.
func validHeader(b []byte) bool {
	_, ok := incarnationOf(b)
	return ok && crc32.Checksum(b[posLength:groupHeader], castagnoli) == binary.LittleEndian.Uint32(b[posHeaderCRC:])
}

// sizeIn returns the group's size without padding from a valid header.
func sizeIn(b []byte) int64 { return int64(binary.LittleEndian.Uint32(b[posLength:])) }

// sequenceIn returns the group's sequence from a valid header.
func sequenceIn(b []byte) uint64 { return binary.LittleEndian.Uint64(b[posSequence:]) }

// parseGroup parses the group at the start of b. ok is false if there is no complete, valid group. Even then,
// g.incarnation holds what the header claims.
func parseGroup(b []byte) (g parsedGroup, ok bool) {
	g.incarnation, ok = incarnationOf(b)
	if !ok {
		return g, false
	}
	n := int64(binary.LittleEndian.Uint32(b[posLength:]))
	if n < groupHeader || n > int64(len(b)) {
		return g, false
	}
	if !validHeader(b) || crc32.Checksum(b[groupHeader:n], castagnoli) != binary.LittleEndian.Uint32(b[posBodyCRC:]) {
		return g, false
	}
	g.sequence = sequenceIn(b)
	entries := binary.LittleEndian.Uint32(b[posEntries:])
	g.entries = int(entries &^ concurrentFlag)
	g.concurrent = entries&concurrentFlag != 0
	g.size = padded(int(n))
	g.body = b[groupHeader:n]
	return g, true
}

// appendTo appends the group's entries, whose data points into the file. An invalid entry in a group with a valid CRC
// is an error, because Millrace cannot have written it.
func (g *parsedGroup) appendTo(entries []Entry) ([]Entry, error) {
	b := g.body
	for range g.entries {
		e, size, ok := parseEntry(b)
		if !ok {
			return entries, errEntry
		}
		b = b[size:]
		entries = append(entries, e)
	}
	return entries, nil
}

// parseEntry parses the entry at the start of b and returns its size. ok is false if the entry is invalid.
func parseEntry(b []byte) (e Entry, size int64, ok bool) {
	if len(b) < entryHeader {
		return e, 0, false
	}
	dataBytes, nameBytes := int64(binary.LittleEndian.Uint32(b)), int64(binary.LittleEndian.Uint16(b[posNameLength:]))
	e = Entry{
		TopicID:  [16]byte(b[posTopicID:posSegment]),
		Segment:  int64(binary.LittleEndian.Uint64(b[posSegment:])),
		Position: int64(binary.LittleEndian.Uint64(b[posPosition:])),
		End:      int64(binary.LittleEndian.Uint64(b[posEnd:])),
	}
	size = entryHeader + nameBytes + dataBytes
	validName := nameBytes > 0 && nameBytes <= maxName
	validRange := e.Segment >= 0 && e.Position >= 0 && e.End >= e.Segment
	if int64(len(b)) < size || !validName || !validRange {
		return e, 0, false
	}
	e.Name = string(b[entryHeader:][:nameBytes])
	e.Data = b[entryHeader+nameBytes:][:dataBytes:dataBytes]
	return e, size, true
}
