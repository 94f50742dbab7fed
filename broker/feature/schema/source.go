package schema

import (
	"context"
	"encoding/hex"
	"errors"
	"strings"
	"time"

	"millrace/broker/base/framing"
)

// The errors of a Source. They may be wrapped.
var (
	// ErrNotFound means that the registry has no such schema, or that there is no registry.
	ErrNotFound = errors.New("no such schema")
	// ErrUnusable means that the registry has the schema, but that it or one of its references cannot be parsed.
	ErrUnusable = errors.New("the schema cannot be used")
	// ErrForbidden means that the user may not read the schema. A broker's own Source never returns it.
	ErrForbidden = errors.New("not allowed to read the schema")
	// ErrUnavailable means that the answer is not known now. A filter must wait then, and must not skip the record.
	ErrUnavailable = errors.New("the schema registry is not available")
)

// Source finds schemas by their IDs. Any goroutine may call it.
//
// A schema may be registered at any time, so an old answer of the registry does not prove that one is missing. The argument since
// is a time, from time.Now, at which the record with the ID existed already. ErrNotFound holds for some moment after that.
type Source interface {
	// Find waits for the registry for a few seconds at most.
	Find(ctx context.Context, id ID, since time.Time) (Schema, error)
	// TryFind does not block. If it lacks the answer, it starts to look for it, and returns ErrUnavailable. The caller tries again
	// later, with the same since.
	TryFind(id ID, since time.Time) (Schema, error)
}

// ParseGUID reverses ID.String for a GUID.
func ParseGUID(text string) (ID, bool) {
	b, err := hex.DecodeString(strings.ReplaceAll(text, "-", ""))
	if err != nil || len(b) != 16 {
		return ID{}, false
	}
	return ID{GUID: [16]byte(b)}, true
}

// Decoders implements framing.Decoders.
type Decoders struct{ Source Source }

func (d Decoders) Find(ctx context.Context, id ID, since time.Time) (framing.Decoder, bool) {
	return decoderOf(d.Source.Find(ctx, id, since))
}

func (d Decoders) TryFind(id ID, since time.Time) (framing.Decoder, bool) {
	return decoderOf(d.Source.TryFind(id, since))
}

// decoderOf also reports whether a result of a Source decides how a record is read.
func decoderOf(s Schema, err error) (_ framing.Decoder, known bool) {
	return s, err == nil || errors.Is(err, ErrNotFound) || errors.Is(err, ErrUnusable)
}
