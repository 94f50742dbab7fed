package wire

import (
	"errors"
	"slices"
)

const (
	// ProduceOverheadBytes is what a Produce request with one batch may need in addition to that batch.
	ProduceOverheadBytes = 4 << 10
	// batchHeaderBytes is the size of a record batch without its records.
	batchHeaderBytes = 61
)

// ProduceShortener cuts a Produce request that is too large for a node's memory while it arrives, so that the producer can be
// answered. A closed connection would only make it send the request again. Of each batch that does not fit, the header remains.
type ProduceShortener struct {
	Limit int // a batch is kept if it ends within this many bytes

	kept, dropped      int
	version            int16
	at, drop           int // the frame is final before at; the next drop bytes from there are removed
	topics, partitions int // not yet begun
	tags               int // sections of tagged fields at at
}

// MaxBytes bounds the shortened frame. It leaves room for the headers of many partitions after Limit.
func (s *ProduceShortener) MaxBytes() int { return s.Limit + s.Limit/32 + ProduceOverheadBytes }

// Dropped returns the number of bytes that were removed. s may be nil.
func (s *ProduceShortener) Dropped() int {
	if s == nil {
		return 0
	}
	return s.dropped
}

// Shorten takes its previous result, followed by the bytes that have arrived since. It works in place.
func (s *ProduceShortener) Shorten(frame []byte) (kept []byte, err error) {
	kept = frame[:s.kept]
	for rest := frame[s.kept:]; len(rest) > 0; {
		// Each cut moves all that follows it, so the pieces are small where every batch is cut.
		n := min(len(rest), max(s.Limit-len(kept), ProduceOverheadBytes))
		if kept, err = s.cut(append(kept, rest[:n]...)); err != nil {
			return nil, err
		}
		rest = rest[n:]
	}
	s.kept, s.dropped = len(kept), s.dropped+len(frame)-len(kept)
	return kept, nil
}

func (s *ProduceShortener) cut(frame []byte) ([]byte, error) {
	for s.at <= len(frame) {
		n := min(s.drop, len(frame)-s.at)
		frame, s.drop = slices.Delete(frame, s.at, s.at+n), s.drop-n
		if s.drop > 0 || s.at > 0 && s.topics+s.partitions == 0 {
			break
		}
		next := *s // an element that is incomplete is parsed again
		shorter, err := next.element(frame)
		if err != nil && len(frame)-s.at > ProduceOverheadBytes {
			return nil, err
		} else if err != nil {
			break
		}
		*s, frame = next, shorter
	}
	if len(frame) >= s.MaxBytes() {
		return nil, errors.New("the request is too large even without its records")
	}
	return frame, nil
}

// element passes the start of the request, of a topic or of a partition.
func (s *ProduceShortener) element(frame []byte) ([]byte, error) {
	d := decoder{b: frame[s.at:]}
	if s.at == 0 {
		var h RequestHeader
		h, d.b, d.err = ParseRequestHeader(frame)
		s.version = h.APIVersion
	}
	flexible := Flexible(KeyProduce, s.version)
	length := func() int { // unlike decoder.length, it may exceed what has arrived
		if flexible {
			return max(int(d.uvarint())-1, 0)
		}
		return max(int(d.int32()), 0)
	}
	for ; flexible && s.tags > 0; s.tags-- {
		d.skipTags(flexible)
	}
	switch {
	case s.at == 0:
		d.nullableString(flexible) // transactional ID
		d.int16()                  // acks
		d.int32()                  // timeout
		s.topics = length()
		s.at = len(frame) - len(d.b)
		return frame, d.err
	case s.partitions == 0:
		d.topic(s.version, flexible)
		s.topics, s.partitions = s.topics-1, length()
		s.at = len(frame) - len(d.b)
	default:
		d.int32() // index
		from := len(frame) - len(d.b)
		size := length()
		to := len(frame) - len(d.b)
		s.partitions, s.tags, s.at = s.partitions-1, 1, to+size
		if d.err == nil && size > batchHeaderBytes && s.at > s.Limit {
			field := appendCount(nil, batchHeaderBytes, flexible)
			frame = slices.Replace(frame, from, to, field...)
			s.at, s.drop = from+len(field)+batchHeaderBytes, size-batchHeaderBytes
		}
	}
	if s.partitions == 0 {
		s.tags++ // those of the topic
	}
	return frame, d.err
}
