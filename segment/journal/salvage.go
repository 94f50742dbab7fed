package journal

import (
	"encoding/binary"
	"hash/crc32"
)

// A group that was written completely can become corrupt later. Each entry header has its own checksum, so that the
// corruption costs only the entries that it hit, not the records of hundreds of logs.

// checkEntry returns the checksum of an entry's header and name, excluding the checksum field. It is never 0, which is
// the field's value in files that predate the checksum.
func checkEntry(b []byte) uint16 {
	c := crc32.Update(0, castagnoli, b[:6])
	c = crc32.Update(c, castagnoli, b[8:])
	return max(uint16(c^c>>16), 1)
}

// salvage adds the entries with valid headers from the corrupt groups at the start of b. It returns the number of groups of
// which it has found all entries, and the bytes after the groups. If torn is not 0, the group with that sequence may be
// partly written. salvage stops there, because stale entries of an earlier incarnation may follow the written part.
func (s *Scanned) salvage(b []byte, of incarnation, torn uint64) (whole uint64, rest []byte) {
	for len(b) >= groupHeader {
		u, _ := incarnationOf(b)
		if !of.resembles(u) {
			break
		}
		mayBeTheTornGroup := !validHeader(b) || sequenceIn(b) == torn
		if torn != 0 && mayBeTheTornGroup {
			break
		}
		size, all := s.salvageGroup(b)
		if all {
			whole++
		}
		b = b[min(size, int64(len(b))):]
	}
	return whole, b
}

// salvageLast handles an invalid group at the start of b whose write may have been in flight at the crash. If a torn write can
// explain the group, it is ignored. Otherwise it counts as missing, and its entries are salvaged.
func (s *Scanned) salvageLast(b []byte, of incarnation) {
	if cannotBeTorn(b, of) {
		_, all := s.salvageGroup(b)
		s.Missing++
		s.Unattributed = s.Unattributed || !all
	}
}

// salvageGroup adds the entries with valid headers of one group. It returns the group's size in the file, and whether those
// are all of its entries.
func (s *Scanned) salvageGroup(b []byte) (size int64, all bool) {
	valid := validHeader(b)
	end := int64(len(b))
	if valid {
		end = max(min(sizeIn(b), end), groupHeader)
	}
	at := int64(groupHeader)
	var entries uint32
	for {
		e, size, ok := parseEntry(b[at:end])
		if !ok || binary.LittleEndian.Uint16(b[at+6:]) != checkEntry(b[at:][:entryHeader+len(e.Name)]) {
			break
		}
		e.Suspect = true
		s.Entries = append(s.Entries, e)
		at += size
		entries++
	}
	// All entries were found if they match the header's length or its count of entries. That holds even in a corrupt header,
	// because a corrupt field would hardly match by chance.
	if at+trailerBytes == sizeIn(b) {
		return padded(int(sizeIn(b))), true
	}
	if !valid {
		end = at
	}
	return padded(int(end)), entries > 0 && entries == binary.LittleEndian.Uint32(b[32:])&^concurrentFlag
}
