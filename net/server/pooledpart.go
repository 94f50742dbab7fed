package server

import "github.com/valyala/bytebufferpool"

// pooled is a Ref that returns a buffer to its pool.
type pooled struct{ *bytebufferpool.ByteBuffer }

// Release implements Ref.
func (b pooled) Release() { bytebufferpool.Put(b.ByteBuffer) }

// PooledPart returns a Part for b.B[from:], and takes ownership of b, which returns to its pool when the part has been
// sent. If several parts of a response refer to b, only the last one may come from PooledPart.
//
// The output budget is charged for the unused capacity of b too. So if the part is all of b.B and b is mostly unused, the
// bytes are copied to a smaller buffer, and b returns to its pool at once.
func PooledPart(b *bytebufferpool.ByteBuffer, from int) Part {
	wholeResponse := from == 0 && len(b.B) > 0
	mostlyUnused := cap(b.B) > max(2*len(b.B), initialBufferBytes) // b has grown for an earlier, larger response
	if wholeResponse && mostlyUnused {
		defer bytebufferpool.Put(b)
		small := getBuffer(len(b.B))
		return Part{Bytes: small.b[:copy(small.b, b.B)], Ref: small}
	}
	return Part{Bytes: b.B[from:], Ref: pooled{b}}
}
