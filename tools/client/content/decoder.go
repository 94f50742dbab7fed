package content

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"time"
	"unicode/utf8"

	"github.com/twmb/franz-go/pkg/kgo"

	"millrace/broker/feature/schema"
	"millrace/broker/feature/schema/schemas"
	"millrace/net/fair"
)

// maxAbsentIDs is the number of different IDs without a schema after which all keys of 8 bytes count as integers. Otherwise each
// such key could cost a request to the registry.
const maxAbsentIDs = 64

// Decoder decodes the records of one topic for one user.
type Decoder struct {
	finder
	memory  memory
	buffers [2][]byte // by Part
	// absentIDs has the schema IDs that keys of 8 bytes seemed to have, and that the registry does not know.
	absentIDs map[schema.ID]bool
}

// NewDecoder returns a Decoder that the caller must close. It asks the registry nothing until a record names a schema, and nothing after
// ctx has ended. It is ready for the records that have been fetched so far; see Fetched.
func NewDecoder(ctx context.Context, registry schemas.Transport) *Decoder {
	d := &Decoder{memory: memory{hold: fair.NewHold(ctx), user: fair.UserOf(ctx)}, absentIDs: map[schema.ID]bool{}}
	d.finder = finder{ctx: ctx, registry: registry, cache: parsed.ForRequest(ctx, registry), inNode: d.memory.hold != nil}
	d.Fetched()
	return d
}

// Close releases the Decoder's memory.
func (d *Decoder) Close() {
	d.memory.hold.Release()
	d.cache.Close()
}

// Fetched must be called between fetching records and decoding them, because their schemas may be new. In a node, Decode then waits for the
// registry for a few seconds in all.
func (d *Decoder) Fetched() { d.since, d.waitLeft = time.Now(), maxWait }

// Decode returns a part of a record in the most readable form that it finds.
func (d *Decoder) Decode(r *kgo.Record, p Part) Content {
	c := d.orGuess(d.Exactly(r, p), r, p)
	if c.Format == Text && looksLikeJSON(c.Text) && json.Valid(c.Text) {
		c.Format = JSON
	}
	return c
}

// Exactly is Decode without guesses. It returns Binary for all that neither has a usable schema nor belongs to an internal topic, and
// does not read those bytes.
func (d *Decoder) Exactly(r *kgo.Record, p Part) Content { return d.decode(r, p, forListing) }

func (d *Decoder) decode(r *kgo.Record, p Part, purpose purpose) Content {
	raw := p.Of(r)
	if raw == nil {
		return Content{Format: Null}
	}
	if fields := internalFields(r.Topic); fields != nil {
		return decodeInternal(fields, r, p)
	}
	id, data, ok := p.split(r)
	// An integer of 8 bytes from 2^24 to 2^56 looks like a schema ID with 3 bytes of data, and so does a short Avro key.
	doubtful := ok && data.Indexes == nil && mayBeInteger(p, raw)
	if !ok || doubtful && (d.absentIDs[id] || len(d.absentIDs) == maxAbsentIDs) {
		return Content{Format: Binary}
	}
	s, err := d.find(id, purpose)
	if err == nil {
		d.buffers[p], err = d.memory.spend(p, len(raw), func(b *schema.Budget) ([]byte, error) { return s.Decode(d.buffers[p][:0], data, b) })
	}
	switch {
	case err == nil:
		return Content{Format: schemaFormats[s.Type()], Text: d.buffers[p], SchemaID: id, Message: s.Message(data)}
	case doubtful && errors.Is(err, schema.ErrNotFound):
		d.absentIDs[id] = true
		return Content{Format: Binary}
	case doubtful && !IsUndecided(err):
		return Content{Format: Binary}
	}
	return Content{Format: Binary, SchemaID: id, Err: fmt.Errorf("schema %s: %w", id, err)}
}

// IsUndecided reports whether an error of this package says nothing about the record: another attempt or another user may decode it.
func IsUndecided(err error) bool {
	return errors.Is(err, schema.ErrUnavailable) || errors.Is(err, schema.ErrForbidden) || errors.Is(err, fair.ErrNoMemory)
}

// orGuess returns what can be known about a part that decode has left Binary.
func (d *Decoder) orGuess(c Content, r *kgo.Record, p Part) Content {
	raw := p.Of(r)
	switch {
	case c.Format != Binary || c.Err != nil && !c.HasSchemaID():
	case c.HasSchemaID() && !mayBeInteger(p, raw):
		_, data, _ := p.split(r)
		if payload, ok := afterIndexes(data); !d.guessJSON(&c, p, data.Payload) && ok {
			d.guessProtobuf(&c, p, payload)
		}
	case isPrintable(raw):
		c.Format, c.Text = Text, raw
	case mayBeInteger(p, raw):
		d.buffers[p] = appendInteger(d.buffers[p][:0], raw)
		c.Format, c.Text = Integer, d.buffers[p]
	case d.guessProtobuf(&c, p, raw):
	case utf8.Valid(raw) && bytes.IndexByte(raw, 0) < 0:
		c.Format, c.Text = Text, raw
	}
	return c
}

// guessJSON gives c the payload of a record whose schema is not known, if that is JSON.
func (d *Decoder) guessJSON(c *Content, p Part, payload []byte) bool {
	if !looksLikeJSON(payload) || !utf8.Valid(payload) || d.memory.set(use(p), len(payload)) != nil {
		return false
	}
	compact := bytes.NewBuffer(d.buffers[p][:0])
	if json.Compact(compact, payload) != nil {
		return false
	}
	c.Format, c.Text, d.buffers[p] = JSONSchema, compact.Bytes(), compact.Bytes()
	return true
}
