package content

import (
	"errors"

	"github.com/twmb/franz-go/pkg/kgo"

	"millrace/broker/feature/queue/waiting"
	"millrace/tools/client/records"
)

// minPreviewBytes is the least that any listing has of a longer key.
const minPreviewBytes = waiting.PreviewBytes

// maxListingBytes bounds the decoded text of a Listing in a node, apart from its last key or value.
const maxListingBytes = 4 << 20

var (
	errIncomplete  = errors.New("only its beginning is listed")
	errListingFull = errors.New("the records before it were too costly to decode; ask for fewer")
)

// Preview is a record of a listing, which may have only the beginning of its key or value.
type Preview struct {
	*kgo.Record
	ValueBytes int  // of the whole value
	Truncated  bool // the key, the value or the headers
}

// IsWhole reports whether a part is known to be complete. The beginning of a Protobuf message may decode to a wrong one.
func (v Preview) IsWhole(p Part) bool {
	if p == Key {
		return !v.Truncated || len(v.Key) < minPreviewBytes
	}
	return len(v.Value) >= v.ValueBytes
}

// Listing writes the JSON of one response with previews.
type Listing struct {
	records.Encoding
	Decoder *Decoder // nil for only the bytes

	decodedBytes int
}

// AppendDecoded appends the fields that Decoder.AppendJSON adds to an object.
func (l *Listing) AppendDecoded(b []byte, v Preview) []byte {
	d := l.Decoder
	if d == nil {
		return b
	}
	for _, p := range Parts {
		var c Content
		switch {
		case !v.IsWhole(p):
			c = undecoded(v.Record, p, errIncomplete)
		case d.ctx.Err() != nil || d.memory.hold != nil && l.decodedBytes > maxListingBytes:
			c = undecoded(v.Record, p, errListingFull)
		default:
			c = d.orGuess(d.Exactly(v.Record, p), v.Record, p)
		}
		before := len(b)
		b = appendFields(b, p, c)
		l.decodedBytes += len(b) - before
	}
	return b
}

// undecoded gives the reason only to a part that names a schema.
func undecoded(r *kgo.Record, p Part, reason error) Content {
	if id, _, ok := p.split(r); ok {
		return Content{Format: Binary, SchemaID: id, Err: reason}
	}
	return Content{Format: Binary}
}
