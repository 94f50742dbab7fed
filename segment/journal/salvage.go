package journal

import (
	"encoding/binary"
	"hash/crc32"
)

// A group that was written completely can become corrupt later. Each entry header has its own checksum, so that the
// corruption costs only the entries that it hit, not the records of hundreds of logs. To salvage a corrupt group is to add
// its entries with valid headers to Scanned.Entries, marked as Suspect.
//
// A torn group, by contrast, is one whose write was interrupted by a crash. Its logs had not been told that it was durable.
//
// Files are reused, so the bytes after a group may be left from an earlier use, or incarnation, of the file. The parameter
// named expected is the generation and salt of the current incarnation.

// entryChecksum returns the checksum of an entry's header and name, excluding the checksum field. It is never 0, which is
// the field's value in files that predate the checksum.
func entryChecksum(b []byte) uint16 {
	c := crc32.Update(0, castagnoli, b[:posCheck])
	c = crc32.Update(c, castagnoli, b[posTopicID:])
	return max(uint16(c^c>>16), 1)
}

// salvage salvages the corrupt groups at the start of b. It returns the number of groups of which it has found all
// entries, and the bytes after the groups.
//
// If tornSequence is not 0, the group with that sequence may be only partly written. salvage stops before that group,
// because stale entries of an earlier incarnation may follow the written part.
func (s *Scanned) salvage(b []byte, expected incarnation, tornSequence uint64) (completeGroups uint64, rest []byte) {
	for len(b) >= groupHeaderBytes {
		inHeader, _ := incarnationOf(b) // the magic may be the corrupt part, so it is not checked
		if !expected.resembles(inHeader) {
			break // no group of this incarnation begins here
		}
		mayBeTheTornGroup := !validHeader(b) || sequenceIn(b) == tornSequence // an invalid header has no reliable sequence
		if tornSequence != 0 && mayBeTheTornGroup {
			break
		}
		size, foundAll := s.salvageGroup(b)
		if foundAll {
			completeGroups++
		}
		b = b[min(size, int64(len(b))):]
	}
	return completeGroups, b
}

// salvageLast handles an invalid group at the start of b whose write may have been in flight at the crash. If a torn write can
// explain the group, it is ignored. Otherwise it counts as missing, and its entries are salvaged.
func (s *Scanned) salvageLast(b []byte, expected incarnation) {
	if cannotBeTorn(b, expected) {
		_, foundAll := s.salvageGroup(b)
		s.Missing++
		s.Unattributed = s.Unattributed || !foundAll // the entries that were not found may be of any log
	}
}

// salvageGroup adds the entries of one group, up to the first entry whose header is invalid. It returns the group's size in
// the file, and whether it has found all entries of the group.
func (s *Scanned) salvageGroup(b []byte) (size int64, foundAll bool) {
	// Only a valid group header says where the group ends. Otherwise the entries are followed as far as they are valid.
	headerIsValid := validHeader(b)
	end := int64(len(b))
	if headerIsValid {
		end = max(min(sizeIn(b), end), groupHeaderBytes)
	}
	pos := int64(groupHeaderBytes)
	var entryCount uint32
	for {
		e, entryBytes, ok := parseEntry(b[pos:end])
		if !ok {
			break
		}
		headerAndName := b[pos:][:entryHeaderBytes+len(e.Name)]
		if binary.LittleEndian.Uint16(b[pos+posCheck:]) != entryChecksum(headerAndName) {
			break
		}
		e.Suspect = true
		s.Entries = append(s.Entries, e)
		pos += entryBytes
		entryCount++
	}
	// All entries were found if they match the header's length or its count of entries. That holds even in a corrupt header,
	// because a corrupt field would hardly match by chance.
	if pos+trailerBytes == sizeIn(b) {
		return padded(int(sizeIn(b))), true
	}
	if !headerIsValid {
		end = pos // the group is taken to end after its last valid entry
	}
	// The header's count shares its field with concurrentFlag.
	matchesCount := entryCount > 0 && entryCount == binary.LittleEndian.Uint32(b[posEntries:])&^concurrentFlag
	return padded(int(end)), matchesCount
}
