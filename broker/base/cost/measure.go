package cost

import (
	"errors"

	"github.com/twmb/franz-go/pkg/kbin"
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
	s := scanner{Reader: kbin.Reader{Src: body}, flexible: l.flexible, maxItems: maxItems, Size: Size{Bytes: len(body)}}
	s.scan(l.layout)
	if !s.Ok() {
		return Size{}, errTruncated
	}
	return s.Size, nil
}

// scanner passes over an encoded request. After the end of the input it reads zeros.
type scanner struct {
	Size
	kbin.Reader
	flexible bool
	maxItems int
}

func (s *scanner) stopped() bool { return !s.Ok() || s.Items > s.maxItems }

// scan passes over one value. It returns the length of a name, and 0 for any other value.
func (s *scanner) scan(l *layout) (nameBytes int) {
	switch l.shape {
	case fixedShape:
		s.Span(l.size)
	case nameShape:
		nameBytes = s.length(2)
		s.Span(nameBytes)
		s.LongestName = max(s.LongestName, nameBytes)
		s.NameUse += nameBytes
	case textShape:
		s.Span(s.length(2))
	case bytesShape:
		s.Span(s.length(4))
	case arrayShape:
		s.scanArray(l.elem)
	case structShape:
		s.scanStruct(l)
	case nullableShape:
		if s.Int8() != -1 {
			s.scan(l.elem)
		}
	}
	return nameBytes
}

func (s *scanner) scanArray(elem *layout) {
	n := s.length(4)
	if n > len(s.Src) {
		s.Span(n) // fails, because each element takes at least a byte
	}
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
	for n := s.Uvarint(); n > 0 && !s.stopped(); n-- {
		s.Items += itemsPerTag
		s.Uvarint()
		s.Span(int(s.Uvarint()))
	}
}

// length reads a length that has size bytes unless the version is flexible. Null counts as 0.
func (s *scanner) length(size int) int {
	switch {
	case s.flexible:
		return max(int(int32(s.Uvarint())-1), 0)
	case size == 2:
		return max(int(s.Int16()), 0)
	}
	return max(int(s.Int32()), 0)
}
