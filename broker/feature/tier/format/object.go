package format

import (
	"encoding/binary"
	"slices"
	"sort"

	"millrace/segment"
	"millrace/segment/batch"
)

// ChunkBytes is the most batches that a chunk should have, unless it has only one. It is the default size of a fetch.
const ChunkBytes = 1 << 20

const (
	abortedBytes = 24
	entryBytes   = 20
	// maxObjectBytes is above the size of any object, which ends with at most one large batch.
	maxObjectBytes = 1 << 30
)

// Extent describes the offsets [Base, Next).
type Extent struct {
	Base         int64 `json:"base"`
	Next         int64 `json:"next"`
	Bytes        int64 `json:"bytes"`
	MaxTimestamp int64 `json:"max_timestamp"` // -1: none
}

// Object describes a log object. Its Bytes include the footer.
type Object struct {
	Name string `json:"name"`
	Extent
	FooterBytes int64 `json:"footer_bytes,omitempty"`
	// TimeMs is what retention counts from: MaxTimestamp, or the time of the upload if that is missing or later.
	TimeMs int64 `json:"time_ms"`
}

// Chunk locates a chunk in its object.
type Chunk struct {
	Position int64
	Extent
}

// Builder makes a log object.
type Builder struct {
	sealer Sealer
	object Object
	data   []byte
	chunks []Chunk
}

// NewBuilder begins an object for the offsets from base on. It is expected to have about size bytes.
func NewBuilder(s Sealer, base int64, size int) *Builder {
	return &Builder{sealer: s, data: make([]byte, 0, size), object: Object{Name: s.name, Extent: Extent{Base: base, Next: base, MaxTimestamp: -1}}}
}

// Next returns the offset after the last batch, and Size the bytes so far.
func (b *Builder) Next() int64 { return b.object.Next }
func (b *Builder) Size() int   { return len(b.data) }

// Add adds a chunk with the whole batches of a read of a log, after checking them. It does not release the ranges.
func (b *Builder) Add(ranges []segment.Range, aborted []segment.AbortedTxn) error {
	position, read, whole := len(b.data), 0, 0
	for _, r := range ranges {
		read += r.Len
	}
	b.data = slices.Grow(b.data, read+len(aborted)*abortedBytes+4+Overhead)
	c := Chunk{int64(position), Extent{Base: b.object.Next, MaxTimestamp: -1}}
	_, err := segment.EachBatch(b.data[position:], ranges, c.Base, func(x batch.Batch) error {
		whole, c.Next = whole+len(x), x.NextOffset()
		if x.Count() > 0 {
			c.MaxTimestamp = max(c.MaxTimestamp, x.MaxTimestamp())
		}
		return nil
	})
	if err != nil || whole == 0 {
		return err
	}
	b.data = b.data[:position+whole]
	for _, t := range aborted {
		b.data = appendInt64s(b.data, t.ProducerID, t.FirstOffset, t.LastOffset)
	}
	b.data = b.sealer.Seal(binary.BigEndian.AppendUint32(b.data, uint32(len(aborted))), position)
	c.Bytes = int64(len(b.data) - position)
	b.chunks, b.object.Next, b.object.MaxTimestamp = append(b.chunks, c), c.Next, max(b.object.MaxTimestamp, c.MaxTimestamp)
	return nil
}

// Finish returns the object, which must have a chunk.
func (b *Builder) Finish(nowMs int64) (Object, []byte) {
	o, position := b.object, len(b.data)
	if len(b.chunks) > 1 {
		for _, c := range b.chunks {
			b.data = appendInt64s(binary.BigEndian.AppendUint32(b.data, uint32(c.Bytes)), c.Next, c.MaxTimestamp)
		}
		b.data = b.sealer.Seal(b.data, position)
	}
	o.Bytes, o.FooterBytes, o.TimeMs = int64(len(b.data)), int64(len(b.data)-position), nowMs
	if o.MaxTimestamp >= 0 {
		o.TimeMs = min(o.MaxTimestamp, nowMs)
	}
	return o, b.data
}

func appendInt64s(dst []byte, values ...int64) []byte {
	for _, v := range values {
		dst = binary.BigEndian.AppendUint64(dst, uint64(v))
	}
	return dst
}

func int64At(b []byte, position int) int64 { return int64(binary.BigEndian.Uint64(b[position:])) }

// OpenFooter returns the chunks of an object, given its last FooterBytes, which it overwrites. The error matches ErrCorrupt.
func (s Sealer) OpenFooter(o Object, unit []byte) (chunks []Chunk, _ error) {
	if o.FooterBytes == 0 {
		return []Chunk{{Extent: o.Extent}}, nil
	}
	content, err := s.Open(unit, o.Bytes-o.FooterBytes)
	if err != nil {
		return nil, err
	}
	position, base := int64(0), o.Base
	for ; len(content) >= entryBytes && int64At(content, 4) > base; content = content[entryBytes:] {
		c := Chunk{position, Extent{base, int64At(content, 4), int64(binary.BigEndian.Uint32(content)), int64At(content, 12)}}
		chunks, position, base = append(chunks, c), position+c.Bytes, c.Next
	}
	if len(content) > 0 || position != o.Bytes-o.FooterBytes || base != o.Next {
		return nil, s.corrupt(o.Bytes - o.FooterBytes)
	}
	return chunks, nil
}

// Records is the content of a chunk.
type Records struct {
	Batches []byte
	Aborted []segment.AbortedTxn
	marks   []mark // so that a search passes few batches
}

// mark is the position of a batch, and the offset after the batch before it.
type mark struct {
	offset   int64
	position int
}

const markEvery = 8 << 10

// OpenChunk checks a chunk and each of its batches. The result refers to unit. The error matches ErrCorrupt.
func (s Sealer) OpenChunk(c Chunk, unit []byte) (*Records, error) {
	content, err := s.Open(unit, c.Position)
	if err != nil {
		return nil, err
	}
	end := len(content) - 4
	if end < 0 || int64(binary.BigEndian.Uint32(content[end:]))*abortedBytes > int64(end) {
		return nil, s.corrupt(c.Position)
	}
	r := &Records{Batches: content[:end-int(binary.BigEndian.Uint32(content[end:]))*abortedBytes]}
	for at := len(r.Batches); at < end; at += abortedBytes {
		r.Aborted = append(r.Aborted, segment.AbortedTxn{ProducerID: int64At(content, at), FirstOffset: int64At(content, at+8), LastOffset: int64At(content, at+16)})
	}
	next := c.Base
	for at := 0; at < len(r.Batches); {
		b, size, err := batch.Next(r.Batches[at:])
		if err != nil || !b.ValidCRC() || b.NextOffset() <= next {
			return nil, s.corrupt(c.Position + int64(at))
		}
		if at == 0 || at-r.marks[len(r.marks)-1].position >= markEvery {
			r.marks = append(r.marks, mark{next, at})
		}
		at, next = at+size, b.NextOffset()
	}
	if next != c.Next || len(r.marks) == 0 {
		return nil, s.corrupt(c.Position)
	}
	return r, nil
}

// Select returns the whole batches from the one that has offset on, and the offset after them. They begin below upTo and have
// at most maxBytes, but with minOne the first one may be larger.
func (r *Records) Select(offset, upTo int64, maxBytes int, minOne bool) (batches []byte, next int64) {
	i := sort.Search(len(r.marks), func(i int) bool { return r.marks[i].offset > offset })
	from := r.marks[max(i-1, 0)].position
	for from < len(r.Batches) && batch.Batch(r.Batches[from:]).NextOffset() <= offset {
		from += batch.Batch(r.Batches[from:]).Size()
	}
	to, next := from, offset
	for to < len(r.Batches) {
		b := batch.Batch(r.Batches[to:])
		if b.BaseOffset() >= upTo || to-from+b.Size() > maxBytes && (to > from || !minOne) {
			break
		}
		to, next = to+b.Size(), b.NextOffset()
	}
	return r.Batches[from:to:to], next
}

// Reseal turns the whole content of an object into that of another name or key, in place.
func Reseal(o Object, data []byte, from, to Sealer) (Object, error) {
	if int64(len(data)) != o.Bytes {
		return o, from.corrupt(int64(len(data)))
	}
	footer := Chunk{o.Bytes - o.FooterBytes, Extent{Bytes: o.FooterBytes}}
	units, err := from.OpenFooter(o, slices.Clone(data[footer.Position:]))
	if o.FooterBytes > 0 {
		units = append(units, footer)
	}
	for i := 0; i < len(units) && err == nil; i++ {
		start, end := units[i].Position, units[i].Position+units[i].Bytes
		if _, err = from.Open(data[start:end], start); err == nil {
			to.Seal(data[:end-Overhead], int(start))
		}
	}
	o.Name = to.name
	return o, err
}
