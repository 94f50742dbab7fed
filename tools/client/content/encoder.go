package content

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/twmb/franz-go/pkg/kgo"

	"millrace/broker/base/framing"
	"millrace/broker/feature/schema"
	"millrace/broker/feature/schema/schemas"
	"millrace/tools/client/records"
)

// Choice names the schema with which to encode.
type Choice struct {
	ID      schema.ID // if it is not zero, Subject and Version are ignored
	Subject string
	Version int32  // 0 for the latest
	Message string // of Protobuf; empty for the first
}

// ChoiceHelp lists the forms that ParseChoice takes.
const ChoiceHelp = "latest, an ID, SUBJECT or SUBJECT:VERSION"

// ParseChoice reads one of the forms of ChoiceHelp. "latest" stands for the subject TOPIC-key or TOPIC-value.
func ParseChoice(text, topic string, p Part) (Choice, error) {
	if text == "latest" {
		return Choice{Subject: topic + "-" + p.String()}, nil
	}
	c, number := Choice{Subject: text}, text
	colon := strings.LastIndexByte(text, ':')
	if colon >= 0 {
		number = text[colon+1:]
	}
	n, err := strconv.ParseInt(number, 10, 32)
	switch {
	case text == "" || colon == 0 && (err == nil || number == "latest"), err == nil && n <= 0, errors.Is(err, strconv.ErrRange):
		return Choice{}, fmt.Errorf("%.200q is not %s", text, ChoiceHelp)
	case err == nil && colon < 0:
		c = Choice{ID: schema.ID{Number: int32(n)}}
	case err == nil || number == "latest":
		c.Subject, c.Version = text[:colon], int32(n)
	}
	return c, nil
}

// Encoder encodes the keys or the values of records with one schema.
type Encoder struct {
	decoder *Decoder
	part    Part
	schema  schema.Schema
	id      int32
	message string
}

// NewEncoder finds the chosen schema. The error wraps one of those of cache.Cache.FindIn, or fair.ErrNoMemory.
func (d *Decoder) NewEncoder(p Part, c Choice) (_ *Encoder, err error) {
	if c.ID == (schema.ID{}) {
		if c.ID.Number, err = d.idOfVersion(c.Subject, c.Version); err != nil {
			return nil, fmt.Errorf("subject %.200q: %w", c.Subject, err)
		}
	}
	d.Fetched()
	s, err := d.find(c.ID, forResult)
	if err == nil && c.ID.Number == 0 { // the number goes before the data
		c.ID.Number, err = d.askNumber(func(ctx context.Context) (int32, error) { return d.registry.NumberOf(ctx, c.ID) })
		if err == nil && c.ID.Number <= 0 {
			err = fmt.Errorf("%w: the registry does not tell the number of a GUID; name a subject", schema.ErrUnusable)
		}
	}
	if err == nil && c.Message != "" && s.Type() != schema.Protobuf {
		err = fmt.Errorf("%w: only Protobuf has messages to choose from", schema.ErrUnusable)
	}
	if err != nil {
		return nil, fmt.Errorf("schema %s: %w", c.ID, err)
	}
	return &Encoder{decoder: d, part: p, schema: s, id: c.ID.Number, message: c.Message}, nil
}

func (f *finder) idOfVersion(subject string, version int32) (int32, error) {
	name := "latest"
	if version != 0 {
		name = strconv.Itoa(int(version))
	}
	return f.askNumber(func(ctx context.Context) (int32, error) {
		var v schemas.Version
		err := f.registry.Call(ctx, http.MethodGet, schemas.SubjectPath(subject)+"/versions/"+name, nil, &v)
		return v.ID, err
	})
}

// askNumber asks the registry for a schema's number. Its errors are those of cache.Cache.FindIn.
func (f *finder) askNumber(ask func(context.Context) (int32, error)) (int32, error) {
	ctx, cancel := context.WithTimeout(f.ctx, 2*maxWait)
	defer cancel()
	number, err := ask(ctx)
	refusal, refused := errors.AsType[*schemas.Error](err)
	switch {
	case err == nil:
		return number, nil
	case refused && refusal.Status() == http.StatusForbidden:
		return 0, schema.ErrForbidden
	case refused && (refusal.Code == schemas.Disabled || refusal.Status() == http.StatusNotFound || refusal.Status() == http.StatusUnprocessableEntity):
		return 0, fmt.Errorf("%w: %s", schema.ErrNotFound, strings.TrimSuffix(refusal.Message, "."))
	}
	return 0, fmt.Errorf("%w: %v", schema.ErrUnavailable, err)
}

// ID returns the number of the schema.
func (e *Encoder) ID() int32 { return e.id }

// Encode appends the schema's ID and the encoding of a JSON value. The error is a *schema.DataError, which names the field,
// schema.ErrTooCostly or fair.ErrNoMemory.
func (e *Encoder) Encode(dst, value []byte) ([]byte, error) {
	dst = framing.AppendID(dst, e.id)
	return e.decoder.memory.spend(e.part, len(value), func(b *schema.Budget) ([]byte, error) { return e.schema.Encode(dst, value, e.message, b) })
}

// Replace replaces the JSON in the Encoder's part of a record with its encoding, which it appends to dst. A null part stays null, and a
// key that is not JSON stands for a string. Replace removes a header that names another schema, without changing the array of r.Headers.
func (e *Encoder) Replace(dst []byte, r *kgo.Record) ([]byte, error) {
	value := e.part.Of(r)
	if value == nil {
		return dst, nil
	}
	if e.part == Key && utf8.Valid(value) && !json.Valid(value) {
		value = records.AppendString(nil, string(value))
	}
	out, err := e.Encode(dst, value)
	if err != nil {
		return dst, fmt.Errorf("the %s does not fit schema ID %d: %w", e.part, e.id, err)
	}
	encoded := slices.Clip(out[len(dst):])
	if e.part == Key {
		r.Key = encoded
	} else {
		r.Value = encoded
	}
	isID := func(h kgo.RecordHeader) bool { return h.Key == e.part.Header() }
	if slices.ContainsFunc(r.Headers, isID) {
		r.Headers = slices.DeleteFunc(slices.Clone(r.Headers), isID)
	}
	return out, nil
}
