package journal

import (
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"math/bits"

	"golang.org/x/sys/unix"
)

// This file encodes and decodes commit groups; doc.go shows their format. A commit group holds the new bytes of many logs,
// one entry for each range of a segment file, and is made durable by one write. The log dir's writer builds a Group with Add
// and Fill, and Journal.Place seals it. Recovery reads it back as a parsedGroup.

const (
	// Block is the alignment of groups in a file and in memory, in bytes.
	Block = 4096

	magic            = "MILLJRN4"
	magicFamily      = "MILLJRN" // the magic without its last byte, which is the format version
	groupHeaderBytes = 48
	entryHeaderBytes = 48 // without the name
	trailerBytes     = 4
	// concurrentFlag is set in a group's entry count if the write of the previous group was still in flight when this one
	// was sealed.
	concurrentFlag = 1 << 31
	// maxNameBytes is the maximum length of a partition directory name, in bytes.
	maxNameBytes = 255
)

// Positions of the fields in a group header. The magic is at 0.
const (
	posHeaderCRC  = 8 // covers the header from posLength on
	posLength     = 12
	posGeneration = 16
	posSequence   = 24
	posEntries    = 32
	posBodyCRC    = 36 // covers the entries and the trailer; "sum" in doc.go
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

// Overhead returns the size of the headers and the trailer of a group that has a single entry. name is the
// entry's partition directory.
func Overhead(name string) int64 {
	return int64(groupHeaderBytes + entryHeaderBytes + len(name) + trailerBytes)
}

// Entry is a range of one segment file.
type Entry struct {
	Name     string // of the partition directory
	TopicID  [16]byte
	Segment  int64 // the segment's base offset
	Position int64 // in the segment file, bytes
	End      int64 // offset after the last record
	Data     []byte
	// Suspect is set if the entry's group is corrupt. Data may then be corrupt too; the other fields are verified.
	Suspect bool
}

// Group is a commit group that is being filled. Its memory is suitable for direct I/O.
type Group struct {
	mem          []byte // mapped
	usedBytes    int    // bytes of mem in use, including the header and data that Copy has yet to copy
	entryCount   uint32
	missingBytes int // bytes of the last entry that Fill has yet to add

	// Copy may run on another goroutine. It changes only mem and the following fields.
	uncopied []piece   // data from Fill that is not in mem yet
	copiedTo int       // the bytes of mem below this position are complete
	sums     checksums // of the entries below copiedTo
}

// piece is a part of an entry's data, with its position in the group.
type piece struct {
	pos  int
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
func (g *Group) Empty() bool { return g.entryCount == 0 }

// Fits reports whether an entry with the given name and dataBytes of data can be added without the padded group exceeding
// limit bytes.
func (g *Group) Fits(name string, dataBytes int, limit int64) bool {
	end := g.usedBytes + entryHeaderBytes + len(name) + dataBytes + trailerBytes
	return end <= len(g.mem) && padded(end) <= limit && len(name) <= maxNameBytes
}

// Add begins an entry with dataBytes of data, for which Fits must have returned true. The caller must then pass exactly that
// many bytes to Fill. e.Data is ignored.
func (g *Group) Add(e *Entry, dataBytes int) {
	g.checkFilled()
	h := g.mem[g.usedBytes:][:entryHeaderBytes]
	binary.LittleEndian.PutUint32(h, uint32(dataBytes))
	binary.LittleEndian.PutUint16(h[posNameLength:], uint16(len(e.Name)))
	copy(h[posTopicID:], e.TopicID[:])
	binary.LittleEndian.PutUint64(h[posSegment:], uint64(e.Segment))
	binary.LittleEndian.PutUint64(h[posPosition:], uint64(e.Position))
	binary.LittleEndian.PutUint64(h[posEnd:], uint64(e.End))
	g.usedBytes += entryHeaderBytes
	g.usedBytes += copy(g.mem[g.usedBytes:], e.Name)
	headerAndName := h[:entryHeaderBytes+len(e.Name)] // extends h over the name, which follows it in mem
	binary.LittleEndian.PutUint16(h[posCheck:], entryChecksum(headerAndName))
	g.missingBytes = dataBytes
	g.entryCount++
}

// Fill adds the next part of the last entry's data. It does not copy data, which must not change until Copy, Journal.Place or
// Reset is called.
func (g *Group) Fill(data []byte) {
	g.uncopied = append(g.uncopied, piece{g.usedBytes, data})
	g.usedBytes += len(data)
	g.missingBytes -= len(data)
}

// Copy copies and checksums the data that Fill has added, which is most of the work of building a group. Another goroutine
// may call it, while the group's owner calls only Empty and Size. Calling it is optional: Place copies what is left.
func (g *Group) Copy() {
	for _, p := range g.uncopied {
		n := copy(g.mem[p.pos:], p.data)
		g.completeTo(p.pos + n)
	}
	g.completeTo(g.usedBytes) // covers what Add has written after the last piece
	g.forgetPieces()
}

// completeTo adds the bytes of mem from g.copiedTo up to end to the checksums. They must be in their final state.
func (g *Group) completeTo(end int) {
	g.sums.add(g.mem[g.copiedTo:end])
	g.copiedTo = end
}

func (g *Group) forgetPieces() {
	clear(g.uncopied)
	g.uncopied = g.uncopied[:0]
}

// checkFilled panics unless Fill has added exactly the bytes that Add announced. The group would otherwise be written
// with valid checksums and a wrong entry length.
func (g *Group) checkFilled() {
	if g.missingBytes != 0 {
		panic(fmt.Sprintf("journal: entry %d of a group lacks %d bytes", g.entryCount, g.missingBytes))
	}
}

// Size returns the size of the group in bytes, including padding.
func (g *Group) Size() int { return int(padded(g.usedBytes + trailerBytes)) }

// seal fills in the header and the trailer, and returns the bytes to write. file holds the generation and salt of the
// journal file that the group goes to. concurrent means that the write of the previous group is still in flight.
func (g *Group) seal(file incarnation, sequence uint64, concurrent bool) []byte {
	entries := g.entryCount
	if concurrent {
		entries |= concurrentFlag
	}
	h := g.mem[:groupHeaderBytes]
	end := g.usedBytes + trailerBytes
	copy(h, magic)
	binary.LittleEndian.PutUint32(h[posLength:], uint32(end))
	binary.LittleEndian.PutUint64(h[posGeneration:], file.generation)
	binary.LittleEndian.PutUint64(h[posSequence:], sequence)
	binary.LittleEndian.PutUint32(h[posEntries:], entries)
	g.checkFilled()
	g.Copy()
	// The order matters: the CRC of the body covers the trailer, and the CRC of the header covers that of the body.
	binary.LittleEndian.PutUint32(g.mem[g.usedBytes:], g.sums.ieee)
	binary.LittleEndian.PutUint32(h[posBodyCRC:], crc32.Update(g.sums.castagnoli, castagnoli, g.mem[g.usedBytes:end]))
	binary.LittleEndian.PutUint64(h[posSalt:], file.salt)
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
	g.usedBytes, g.copiedTo = groupHeaderBytes, groupHeaderBytes
	g.entryCount = 0
	g.missingBytes = 0
	g.sums = checksums{}
	g.forgetPieces()
}

func padded(n int) int64 { return (int64(n) + Block - 1) / Block * Block }

// incarnation identifies one use of a journal file, from its first group until it is recycled. The generation rises each time
// a file is put into use. The salt is random, which tells the incarnation's groups from those of earlier uses, and from user
// records that look like groups.
type incarnation struct{ generation, salt uint64 }

// resembles reports whether two incarnations are equal except for corruption: either the salts are equal, or the generations
// are equal and the salts differ in at most 8 bits. Two random salts differ in about 32 bits, so a chance match is unlikely.
func (u incarnation) resembles(v incarnation) bool {
	fewSaltBitsFlipped := u.generation == v.generation && bits.OnesCount64(u.salt^v.salt) <= 8
	return u.salt == v.salt || fewSaltBitsFlipped
}

// parsedGroup is a group that was read from a file.
type parsedGroup struct {
	incarnation
	sequence      uint64
	size          int64  // in the file, padding included
	body          []byte // the entries and the trailer
	entryCount    int
	concurrent    bool   // concurrentFlag was set, so the previous group may not have been written
	repaired      bool   // body is a corrected copy (repair.go)
	invalidBefore []byte // the invalid bytes between the previous valid group and this one; usually empty
}

// incarnationOf returns the incarnation in the header at the start of b, without checking any CRC. ok is false if b is
// too short or the magic is wrong.
func incarnationOf(b []byte) (u incarnation, ok bool) {
	if len(b) < groupHeaderBytes {
		return u, false
	}
	u = incarnation{generation: binary.LittleEndian.Uint64(b[posGeneration:]), salt: binary.LittleEndian.Uint64(b[posSalt:])}
	return u, string(b[:len(magic)]) == magic
}

// validHeader reports whether b begins with an intact group header. It does not check the entries.
func validHeader(b []byte) bool {
	_, ok := incarnationOf(b)
	return ok && crc32.Checksum(b[posLength:groupHeaderBytes], castagnoli) == binary.LittleEndian.Uint32(b[posHeaderCRC:])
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
	length := int64(binary.LittleEndian.Uint32(b[posLength:]))
	if length < groupHeaderBytes || length > int64(len(b)) {
		return g, false
	}
	if !validHeader(b) || crc32.Checksum(b[groupHeaderBytes:length], castagnoli) != binary.LittleEndian.Uint32(b[posBodyCRC:]) {
		return g, false
	}
	g.sequence = sequenceIn(b)
	entries := binary.LittleEndian.Uint32(b[posEntries:])
	g.entryCount = int(entries &^ concurrentFlag)
	g.concurrent = entries&concurrentFlag != 0
	g.size = padded(int(length))
	g.body = b[groupHeaderBytes:length]
	return g, true
}

// appendTo appends the group's entries, whose data points into the file. An invalid entry in a group with a valid CRC
// is an error, because Millrace cannot have written it.
func (g *parsedGroup) appendTo(entries []Entry) ([]Entry, error) {
	b := g.body
	for range g.entryCount {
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
	if len(b) < entryHeaderBytes {
		return e, 0, false
	}
	dataBytes, nameBytes := int64(binary.LittleEndian.Uint32(b)), int64(binary.LittleEndian.Uint16(b[posNameLength:]))
	e = Entry{
		TopicID:  [16]byte(b[posTopicID:posSegment]),
		Segment:  int64(binary.LittleEndian.Uint64(b[posSegment:])),
		Position: int64(binary.LittleEndian.Uint64(b[posPosition:])),
		End:      int64(binary.LittleEndian.Uint64(b[posEnd:])),
	}
	size = entryHeaderBytes + nameBytes + dataBytes
	validName := nameBytes > 0 && nameBytes <= maxNameBytes
	validRange := e.Segment >= 0 && e.Position >= 0 && e.End >= e.Segment
	if int64(len(b)) < size || !validName || !validRange {
		return e, 0, false
	}
	e.Name = string(b[entryHeaderBytes:][:nameBytes])
	e.Data = b[entryHeaderBytes+nameBytes:][:dataBytes:dataBytes]
	return e, size, true
}
