package records

import (
	"bytes"
	"encoding/base64"
	"errors"
	"fmt"
	"math"
	"slices"
	"strconv"
	"time"
	"unicode/utf8"

	"github.com/twmb/franz-go/pkg/kgo"

	"millrace/broker/base/rawjson"
)

// ErrTooManyRecords is the error for a text with more records than the caller allows.
var ErrTooManyRecords = errors.New("too many records")

// Parser reads records in the form that Encoding writes:
//
//	{"key": ..., "value": ..., "headers": [{"key": "name", "value": ...}], "partition": 0, "timestamp": 1700000000000}
//
// A string stands for its content, null for null, and any other value for its JSON text. key_base64 and value_base64 have
// binary data. Only the value is required. topic and offset are ignored, and so are the fields that package content adds.
// An unknown field is an error, because its data would be lost.
// The DeliveryFields become headers; their times are UTC unless they have a zone.
//
// The records point into the text and the Parser, and are valid until its next use. The zero Parser is ready.
type Parser struct {
	// Needed has the features that the delivery fields of the last text need.
	Needed Features
	// KeyAsJSON and ValueAsJSON are for a caller that encodes that part with a schema. A string then keeps its quotes and escapes, and
	// key_decoded or value_decoded replaces the bytes.
	KeyAsJSON, ValueAsJSON bool
	// IgnoredDecoded is set once a key_decoded or a value_decoded has been ignored.
	IgnoredDecoded bool

	in      rawjson.Scanner
	decoded []byte // the strings that differ from their text
	records []kgo.Record
}

// Line replaces the JSON text in r.Value with the record that it describes, and returns the features that its delivery
// fields need. It keeps the partition. Unlike the key and the value, the headers do not point into the text.
func (p *Parser) Line(r *kgo.Record) (Features, error) {
	const expected = `write {"key": ..., "value": ...}, or leave out --format json to send each line as it is`
	p.start(r.Value)
	if p.in.Err != nil {
		return 0, p.err()
	}
	if p.in.AtEnd() {
		return 0, errors.New("the line is empty; " + expected)
	}
	partition := r.Partition
	p.record(r)
	r.Partition = partition
	if p.in.Err != nil {
		return 0, fmt.Errorf("%w; %s", p.err(), expected)
	}
	if !p.in.AtEnd() {
		return 0, errors.New("there is text after the object; put each record on its own line")
	}
	r.Headers = slices.Clone(r.Headers)
	for i := range r.Headers {
		r.Headers[i].Value = bytes.Clone(r.Headers[i].Value)
	}
	return p.Needed, nil
}

// Batch parses {"records": [...]}. Each record begins as a copy of defaults.
func (p *Parser) Batch(text []byte, defaults kgo.Record, limit int) ([]kgo.Record, error) {
	p.start(text)
	for ok := p.in.First('{', '}'); ok; ok = p.in.More('}') {
		if name := p.name(); string(name) != "records" {
			p.fail(`unknown field %.40q; write {"records": [{"value": ...}]}`, name)
		}
		for ok := p.in.First('[', ']'); ok; ok = p.in.More(']') {
			p.add(&defaults, limit)
		}
	}
	p.in.Finish()
	return p.records, p.err()
}

// Lines parses records that are separated by white space. Each begins as a copy of defaults.
func (p *Parser) Lines(text []byte, defaults kgo.Record, limit int) ([]kgo.Record, error) {
	for p.start(text); !p.in.AtEnd(); {
		p.add(&defaults, limit)
	}
	return p.records, p.err()
}

func (p *Parser) start(text []byte) {
	clear(p.records)
	p.in, p.decoded, p.records, p.Needed = rawjson.Scanner{Text: text}, p.decoded[:0], p.records[:0], 0
	if !utf8.Valid(text) {
		p.fail("the text is not UTF-8; put binary data into key_base64 or value_base64")
	}
}

func (p *Parser) add(defaults *kgo.Record, limit int) {
	if len(p.records) == limit {
		p.fail("%w; send at most %d at a time", ErrTooManyRecords, limit)
		return
	}
	p.records = append(p.records, *defaults)
	p.record(&p.records[len(p.records)-1])
	if p.in.Err != nil {
		p.in.Err = fmt.Errorf("record %d: %w", len(p.records), p.err())
	}
}

func (p *Parser) record(r *kgo.Record) {
	var key, value part
	for ok := p.in.First('{', '}'); ok; ok = p.in.More('}') {
		switch name := p.name(); string(name) {
		case "key":
			key.set(p.contentOrJSON(p.KeyAsJSON), false)
		case "key_base64":
			key.set(p.binary(), true)
		case "key_decoded":
			key.decoded = p.value(0)
		case "value":
			value.set(p.contentOrJSON(p.ValueAsJSON), false)
		case "value_base64":
			value.set(p.binary(), true)
		case "value_decoded":
			value.decoded = p.value(0)
		case "headers":
			p.headers(r)
		case "partition":
			if !p.in.Word("null") {
				r.Partition = int32(p.integer("partition", 0, math.MaxInt32))
			}
		case "timestamp":
			if !p.in.Word("null") {
				r.Timestamp = time.UnixMilli(p.integer("timestamp", -1, math.MaxInt64))
			}
		case "topic", "offset", "key_format", "key_schema_id", "key_schema_guid", "key_message", "key_error",
			"value_format", "value_schema_id", "value_schema_guid", "value_message", "value_error":
			p.value(0)
		default:
			p.delivery(r, string(name))
		}
	}
	p.choose(&r.Key, "key", key, p.KeyAsJSON)
	if !p.choose(&r.Value, "value", value, p.ValueAsJSON) {
		p.fail("there is no value")
	}
}

// part is what an object says about the key or the value.
type part struct {
	bytes, decoded  []byte
	given, inBase64 bool
}

func (t *part) set(bytes []byte, inBase64 bool) { t.bytes, t.given, t.inBase64 = bytes, true, inBase64 }

// choose sets a key or a value, and reports whether the object has one.
func (p *Parser) choose(to *[]byte, name string, t part, asJSON bool) bool {
	p.IgnoredDecoded = p.IgnoredDecoded || !asJSON && t.decoded != nil
	switch {
	case asJSON && t.decoded != nil:
		*to = t.decoded
		return true
	case asJSON && t.inBase64 && t.bytes != nil:
		p.fail("%s_base64 cannot be encoded with a schema; give %[1]s or %[1]s_decoded", name)
	case t.given:
		*to = t.bytes
	}
	return t.given
}

func (p *Parser) contentOrJSON(asJSON bool) []byte {
	if asJSON && p.in.Peek() == '"' {
		return p.value(0)
	}
	return p.content()
}

func (p *Parser) delivery(r *kgo.Record, name string) {
	i := slices.IndexFunc(DeliveryFields, func(f DeliveryField) bool { return f.Name == name })
	if i < 0 {
		p.fail("unknown field %.40q", name)
		return
	}
	if text := p.content(); text != nil {
		if err := DeliveryFields[i].Set(r, string(text), time.UTC); err != nil {
			p.fail("invalid %s: %w", name, err)
		}
		p.Needed |= DeliveryFields[i].Feature
	}
}

func (p *Parser) headers(r *kgo.Record) {
	if p.in.Word("null") {
		return
	}
	r.Headers = slices.Clip(r.Headers) // those that the record began with are shared
	for ok := p.in.First('[', ']'); ok; ok = p.in.More(']') {
		var h kgo.RecordHeader
		hasKey := false
		for ok := p.in.First('{', '}'); ok; ok = p.in.More('}') {
			switch name := p.name(); string(name) {
			case "key":
				h.Key, hasKey = string(p.string()), true
			case "value":
				h.Value = p.content()
			case "value_base64":
				h.Value = p.binary()
			default:
				p.fail("unknown field %.40q in a header", name)
			}
		}
		if !hasKey {
			p.fail("a header has no key")
		} else if len(r.Headers) == maxHeaders {
			p.fail("there are more than %d headers", maxHeaders)
		}
		r.Headers = append(r.Headers, h)
	}
}

// name reads the name of a field and the colon.
func (p *Parser) name() []byte {
	name := p.string()
	p.in.Require(':')
	return name
}

func (p *Parser) string() []byte {
	p.in.Require('"')
	rest := p.in.Text[p.in.At:]
	if n := rawjson.PlainPrefix(rest); n < len(rest) && rest[n] == '"' {
		p.in.At += n + 1
		return rest[:n:n]
	}
	start := len(p.decoded)
	decoded, read := rawjson.Unescape(slices.Grow(p.decoded, len(rest)), rest) // one pass, where Quoted would make two
	p.decoded, p.in.At = decoded, p.in.At+read
	if !p.in.Accept('"') {
		p.in.Fail(rawjson.StringEnd)
	}
	return slices.Clip(p.decoded[start:])
}

func (p *Parser) content() []byte {
	switch {
	case p.in.Peek() == '"':
		return p.string()
	case p.in.Word("null"):
		return nil
	}
	return p.value(0)
}

func (p *Parser) binary() []byte {
	if p.in.Word("null") {
		return nil
	}
	text := p.string()
	start := len(p.decoded)
	var err error
	if p.decoded, err = base64.StdEncoding.AppendDecode(p.decoded, text); err != nil {
		p.fail("%w", err)
	}
	if len(p.decoded) == start {
		return []byte{}
	}
	return slices.Clip(p.decoded[start:])
}

func (p *Parser) integer(name string, least, most int64) int64 {
	n, err := strconv.ParseInt(string(p.value(0)), 10, 64)
	if err != nil || n < least || n > most {
		p.fail("the %s must be an integer from %d to %d", name, least, most)
	}
	return n
}

// maxDepth bounds the nesting of a JSON value, and so the stack.
const maxDepth = 500

// value checks any value and returns its text.
func (p *Parser) value(depth int) []byte {
	s := &p.in
	c := s.Peek()
	start := s.At
	switch {
	case depth > maxDepth:
		p.fail("the value is nested more than %d levels deep", maxDepth)
	case c == '"':
		s.Quoted()
	case c == '{':
		for ok := s.First('{', '}'); ok; ok = s.More('}') {
			s.Quoted()
			s.Require(':')
			p.value(depth + 1)
		}
	case c == '[':
		for ok := s.First('[', ']'); ok; ok = s.More(']') {
			p.value(depth + 1)
		}
	default:
		s.Literal()
	}
	return s.Text[start:s.At:s.At]
}

func (p *Parser) fail(format string, args ...any) { p.in.Fail(fmt.Errorf(format, args...)) }

// err returns the first error. It adds the position to a syntax error.
func (p *Parser) err() error {
	switch e, isSyntax := p.in.Err.(rawjson.Expected); {
	case !isSyntax:
		return p.in.Err
	case e == rawjson.StringEnd || e == rawjson.ValidEscape:
		return fmt.Errorf("expected the end of the string or a valid escape at byte %d", p.in.ErrAt+1)
	}
	return fmt.Errorf("%w at byte %d", p.in.Err, p.in.ErrAt+1)
}
