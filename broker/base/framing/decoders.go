package framing

import (
	"context"
	"time"
)

// Decoders finds the Decoder of an ID. Any goroutine may call it.
//
// since is a time, from time.Now, at which the record with the ID existed already. A nil Decoder with known set means that the ID had
// no usable one at some moment after that.
type Decoders interface {
	// Find waits for a few seconds at most.
	Find(ctx context.Context, id ID, since time.Time) (_ Decoder, known bool)
	// TryFind does not block. If it lacks the answer, it starts to look for it. The caller tries again later, with the same since.
	TryFind(id ID, since time.Time) (_ Decoder, known bool)
}

// A Decoder appends data as compact JSON. It fails if the data is malformed or the budget is used up.
type Decoder interface {
	Decode(dst []byte, d Data, b *Budget) ([]byte, error)
}

// Budget bounds the work on records. A step takes about 5 ns, as in package selector. Each byte of output or of working memory takes
// about one, before it is allocated, so a budget bounds memory too.
type Budget struct {
	Steps int
	// MemoryBytes, if not 0, bounds the memory of each validation, for a caller that has less memory than steps.
	MemoryBytes int
}

// StepsPerByte is more than an ordinary value takes.
const StepsPerByte = 256

// Spend counts n steps, and reports whether they were left.
func (b *Budget) Spend(n int) bool {
	if b.Steps >= 0 {
		b.Steps -= n
	}
	return b.Steps >= 0
}
