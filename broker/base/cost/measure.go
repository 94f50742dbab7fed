package cost

import (
	"encoding/binary"
	"errors"
)

// Size is what a request contains. The counts are incomplete if Items is above every limit.
type Size struct {
	Bytes       int
	Items       int
	LongestName int
	NameUse     int
}

const (
	// maxCounted is the number of items at which Measure stops. It is above the limit of every class.
	maxCounted = 1 << 19
	// itemsPerTag is the weight of a tagged field, for which kmsg allocates a map.
	itemsPerTag = 2
	// bytesPerItem estimates the memory for one item: its structs in the request and the response, and a map entry.
	bytesPerItem = 192
	// maxItemsToRefuse is the size of the largest request that is decoded only to give each item an error.
	maxItemsToRefuse = 300_000
)

// memory estimates the bytes that the request takes while it is handled. Its strings are copied when it is decoded, and
// again into a record or the response.
func (s Size) memory() int { return 2*s.Bytes + s.Items*bytesPerItem + s.NameUse }

// MayDecodeToRefuse reports whether a request that exceeds its Bound is small enough to be decoded for Refusal.
func (s Size) MayDecodeToRefuse() bool { return s.Items <= maxItemsToRefuse }

var errTruncated = errors.New("the message ends inside a field")

// Measure returns the size of the body of a request that kmsg knows, other than Fetch. It accepts all that kmsg accepts.
func Measure(key, version int16, body []byte) (Size, error) {
	return measure(apiVersion{key: key, version: version}, body, maxCounted)
}

// MeasureResponse is Measure for the response of a broker that is not trusted. It stops above maxItems. The version must have
// no tagged fields that kmsg knows.
func MeasureResponse(key, version int16, body []byte, maxItems int) (Size, error) {
	return measure(apiVersion{key, version, true}, body, maxItems)
}

func measure(v apiVersion, body []byte, maxItems int) (Size, error) {
	l := layoutOf(v)
	s := scanner{rest: body, flexible: l.flexible, maxItems: maxItems, Size: Size{Bytes: len(body)}}
	s.scan(l.layout)
	if s.truncated {
		return Size{}, errTruncated
	}
	return s.Size, nil
}

// scanner passes over an encoded request. After the end of the input it reads zeros.
type scanner struct {
	Size
	rest      []byte
	flexible  bool
	maxItems  int
	truncated bool
}

func (s *scanner) stopped() bool { return s.truncated || s.Items > s.maxItems }

// scan passes over one value. It returns the length of a name, and 0 for any other value.
func (s *scanner) scan(l *layout) (nameBytes int) {
	switch l.shape {
	case fixedShape:
		s.skip(l.size)
	case nameShape:
		nameBytes = s.length(2)
		s.skip(nameBytes)
		s.LongestName = max(s.LongestName, nameBytes)
		s.NameUse += nameBytes
	case textShape:
		s.skip(s.length(2))
	case bytesShape:
		s.skip(s.length(4))
	case arrayShape:
		s.scanArray(l.elem)
	case structShape:
		s.scanStruct(l)
	case nullableShape:
		present := s.skip(1)
		if len(present) == 1 && int8(present[0]) != -1 {
			s.scan(l.elem)
		}
	}
	return nameBytes
}

func (s *scanner) scanArray(elem *layout) {
	n := s.length(4)
	s.truncated = s.truncated || n > len(s.rest)
	s.Items += n
	for ; n > 0 && !s.stopped(); n-- {
		s.scan(elem)
	}
}

// scanStruct counts the names of a struct once for each item in it, because handlers hash or copy a topic's name for
// each of its partitions.
func (s *scanner) scanStruct(l *layout) {
	names, before := 0, s.Items
	for _, f := range l.fields {
		if s.stopped() {
			return
		}
		names += s.scan(f)
	}
	s.NameUse += names * (s.Items - before)
	if !s.flexible || s.stopped() {
		return
	}
	for n := s.uvarint(); n > 0 && !s.stopped(); n-- {
		s.Items += itemsPerTag
		s.uvarint()
		s.skip(int(s.uvarint()))
	}
}

// length reads a length that has size bytes unless the version is flexible. Null counts as 0.
func (s *scanner) length(size int) int {
	if s.flexible {
		return max(int(int32(s.uvarint())-1), 0)
	}
	switch b := s.skip(size); len(b) {
	case 2:
		return max(int(int16(binary.BigEndian.Uint16(b))), 0)
	case 4:
		return max(int(int32(binary.BigEndian.Uint32(b))), 0)
	}
	return 0
}

func (s *scanner) uvarint() uint32 {
	v, n := binary.Uvarint(s.rest)
	if n <= 0 {
		s.rest, s.truncated = nil, true
		return 0
	}
	s.rest = s.rest[n:]
	return uint32(v)
}

// skip returns the next n bytes, or nil if there are fewer.
func (s *scanner) skip(n int) (skipped []byte) {
	if n > len(s.rest) {
		s.rest, s.truncated = nil, true
		return nil
	}
	skipped, s.rest = s.rest[:n], s.rest[n:]
	return skipped
}
