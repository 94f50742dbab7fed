package share

import (
	"cmp"
	"slices"

	"github.com/valyala/bytebufferpool"

	"millrace/broker/api/share/window"
	"millrace/broker/base/extension/sessionless"
	"millrace/segment/batch"
)

var responseBuffers bytebufferpool.Pool

// response holds the batches that are sent for one partition.
type response struct {
	// unpacked means that the client gets only its acquired records, uncompressed. Such a client has little memory for
	// decompression, and could otherwise not read a small record of a large batch.
	unpacked bool

	buf    *bytebufferpool.ByteBuffer // nil until the first batch
	pieces []piece
	raw    [][]byte // the records of the next piece
}

// piece is one batch in the buffer. The levels of one stored batch are acquired one by one, so it may have several.
type piece struct {
	baseOffset int64
	from, to   int
	whole      bool // it has all records of the stored batch
}

func (r *response) size() int {
	if r.buf == nil {
		return 0
	}
	return len(r.buf.B)
}

// begin returns the position of the next piece.
func (r *response) begin() int {
	if r.buf == nil {
		r.buf = responseBuffers.Get()
	}
	return len(r.buf.B)
}

func (r *response) addWhole(b batch.Batch) {
	from := r.begin()
	r.buf.B = append(r.buf.B, b...)
	if b.HasHidden() {
		batch.Batch(r.buf.B[from:]).ClearHidden()
	}
	r.pieces = append(r.pieces, piece{b.BaseOffset(), from, len(r.buf.B), true})
}

// addRecords adds the acquired records of b, and returns the records after b. They are not compressed again. If the stored
// batch is smaller it is sent instead, since clients ignore the records that they have not acquired. An unpacked response
// does so only for a record that is too large to be copied.
func (r *response) addRecords(b batch.Batch, records []record, acquired []window.Delivery) []record {
	size := batch.HeaderSize
	for ; len(records) > 0 && records[0].offset <= b.LastOffset(); records = records[1:] {
		rec := &records[0]
		for len(acquired) > 0 && acquired[0].Last < rec.offset {
			acquired = acquired[1:]
		}
		if len(acquired) > 0 && acquired[0].First <= rec.offset && rec.offset >= b.BaseOffset() {
			r.raw, size = append(r.raw, rec.raw), size+len(rec.raw)
		}
	}
	if size >= len(b) && (!r.unpacked || size > batch.HeaderSize+sessionless.MaxRecordBytes) {
		r.addWhole(b)
	} else {
		r.addSubset(b)
	}
	clear(r.raw)
	r.raw = r.raw[:0]
	return records
}

// addSubset adds a piece with the header of b and the records in r.raw.
func (r *response) addSubset(b batch.Batch) {
	from := r.begin()
	r.buf.B = batch.AppendSubset(r.buf.B, b, r.raw)
	r.pieces = append(r.pieces, piece{b.BaseOffset(), from, len(r.buf.B), false})
}

// finish returns the batches in the order of their offsets, each once, as clients require.
func (r *response) finish() (batches []byte, free func()) {
	if r.buf == nil {
		return nil, nil
	}
	buf := r.buf
	for i := 1; i < len(r.pieces); i++ {
		if r.pieces[i].baseOffset <= r.pieces[i-1].baseOffset {
			buf = r.merged()
			responseBuffers.Put(r.buf)
			break
		}
	}
	r.buf, r.pieces = nil, r.pieces[:0]
	if cap(buf.B) > 2*len(buf.B) { // a response is charged for its length, so a small one must not keep a large buffer
		defer responseBuffers.Put(buf)
		return slices.Clone(buf.B), func() {}
	}
	return buf.B, func() { responseBuffers.Put(buf) }
}

// merged returns a new buffer in which the pieces are sorted, and those of one stored batch are joined.
func (r *response) merged() *bytebufferpool.ByteBuffer {
	slices.SortFunc(r.pieces, func(a, b piece) int { return cmp.Compare(a.baseOffset, b.baseOffset) })
	var out response
	for rest := r.pieces; len(rest) > 0; {
		n := 1
		for n < len(rest) && rest[n].baseOffset == rest[0].baseOffset {
			n++
		}
		same := rest[:n]
		rest = rest[n:]
		if i := slices.IndexFunc(same, func(p piece) bool { return p.whole }); i >= 0 || n == 1 {
			out.addWhole(r.batch(same[max(i, 0)]))
			continue
		}
		out.raw = r.sortedRecords(out.raw[:0], same)
		out.addSubset(r.batch(same[0]))
	}
	return out.buf
}

func (r *response) batch(p piece) batch.Batch { return r.buf.B[p.from:p.to] }

// sortedRecords appends the records of pieces of one stored batch to dst, none of which is whole.
func (r *response) sortedRecords(dst [][]byte, pieces []piece) [][]byte {
	var records []record
	for _, p := range pieces {
		it, _ := batch.Records(r.batch(p), 0) // addSubset has built it from decoded records
		for it.Next() {
			records = append(records, record{int64(it.Record().OffsetDelta), it.Raw()})
		}
		it.Close()
	}
	slices.SortFunc(records, func(a, b record) int { return cmp.Compare(a.offset, b.offset) })
	// A record is acquired twice if its lock has ended during the fetch.
	for _, rec := range slices.CompactFunc(records, func(a, b record) bool { return a.offset == b.offset }) {
		dst = append(dst, rec.raw)
	}
	return dst
}
