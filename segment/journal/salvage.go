package journal

import (
	"encoding/binary"
	"hash/crc32"
)

// A turn that was written whole may be damaged later. It is not believed, but each of its entries says of itself whether its header is as it was,
// so that the damage costs what it hit and not the records of hundreds of logs.

// checkEntry is the checksum of an entry's header and name, in which its own place counts as zero. It is never 0: that is what entries had
// before there was one.
func checkEntry(b []byte) uint16 {
	c := crc32.Update(0, castagnoli, b[:6])
	c = crc32.Update(c, castagnoli, b[8:])
	return max(uint16(c^c>>16), 1)
}

// salvage takes what it can of damaged turns, the first of which begins at b. They were written to their ends, but for the one with the sequence
// torn, if that is not 0: there may be entries of an earlier use behind what was written of it.
func (s *Scanned) salvage(b []byte, of incarnation, torn uint64) {
	for len(b) >= groupHeader {
		u, _ := incarnationOf(b)
		sound := validHeader(b)
		if !of.resembles(u) || torn != 0 && (!sound || sequenceIn(b) == torn) {
			return
		}
		end := int64(len(b))
		if sound {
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
		if !sound {
			end = at
		}
		b = b[min(padded(int(end)), int64(len(b))):]
	}
}
