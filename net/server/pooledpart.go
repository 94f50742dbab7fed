package server

import "github.com/valyala/bytebufferpool"

// pooled is a Ref that returns a buffer to its pool.
type pooled struct{ *bytebufferpool.ByteBuffer }

// Release implements Ref.
func (b pooled) Release() { bytebufferpool.Put(b.ByteBuffer) }

// PooledPart returns a Part for b.B[from:]. It must be the last part that refers to b, because sending it returns b to
// its pool.
func PooledPart(b *bytebufferpool.ByteBuffer, from int) Part {
	return Part{Bytes: b.B[from:], Ref: pooled{b}}
}
