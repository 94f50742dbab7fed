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

// salvage adds the entries with valid headers from the corrupt groups at the start of b. If torn is not 0, the group
// with that sequence may be partly written. salvage stops there, because stale entries of an earlier incarnation may
// follow the written part.
func (s *Scanned) salvage(b []byte, of incarnation, torn uint64) {
	for len(b) >= groupHeader {
		u, _ := incarnationOf(b)
		valid := validHeader(b)
		if !of.resembles(u) || torn != 0 && (!valid || sequenceIn(b) == torn) {
			return
		}
		end := int64(len(b))
		if valid {
			end = min(sizeIn(b), end)
		}
		at := int64(groupHeader)
		for {
			e, size, ok := parseEntry(b[at:end])
			if !ok || binary.LittleEndian.Uint16(b[at+6:]) != checkEntry(b[at:][:entryHeader+len(e.Name)]) {
				break
			}
			e.Suspect = true
			s.Entries = append(s.Entries, e)
			at += size
		}
		if !valid {
			end = at
		}
		b = b[min(padded(int(end)), int64(len(b))):]
	}
}
