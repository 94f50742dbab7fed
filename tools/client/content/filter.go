package content

import (
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"millrace/broker/feature/queue/selector"
	"millrace/broker/feature/schema"
	"millrace/segment/batch"
)

// Filter selects the records that have a text and that match a selector. It implements records.Filter. For records without a schema it
// allocates nothing.
type Filter struct {
	decoder *Decoder
	search  *search            // may be nil
	where   *selector.Selector // likewise
	headers []byte             // of the last record, in the form of a batch
	ofGroup bool
}

// NewGroupFilter returns a Filter that selects what a share group would deliver, which includes records that cannot be decoded.
func (d *Decoder) NewGroupFilter(where *selector.Selector) *Filter {
	return &Filter{decoder: d, where: where, ofGroup: true}
}

// NewFilter returns a Filter. An empty text and a nil selector match every record.
//
// The text may be in the key, the value or a header, either decoded or in their bytes. Case does not matter, and in JSON neither do
// escapes or the white space between tokens.
func (d *Decoder) NewFilter(text string, where *selector.Selector) *Filter {
	f := &Filter{decoder: d, where: where}
	if text != "" {
		f.search = newSearch(text)
	}
	return f
}

// Match reports whether a record is selected. fetched is a time after which it was not written. In a search, the fields of a record that
// cannot be decoded are NULL. A record for which the selector takes too many steps is selected.
//
// An error means that the answer is not known; see IsUndecided. It comes after a few seconds at most, and the caller may try again.
func (f *Filter) Match(r *kgo.Record, fetched time.Time) (bool, error) {
	if fetched.After(f.decoder.since) {
		f.decoder.since = fetched
	}
	var parts decodedParts
	if f.where != nil {
		if ok, err := f.selects(r, &parts); !ok {
			return false, err
		}
	}
	if f.search == nil {
		return true, nil
	}
	return f.hasText(r, &parts)
}

// decodedParts has the parts of one record that have been decoded.
type decodedParts [2]Content

// decode decodes a part, unless that has been done.
func (f *Filter) decode(r *kgo.Record, p Part, parts *decodedParts) (*Content, error) {
	c := &parts[p]
	if c.Format == "" {
		*c = f.decoder.decode(r, p, forResult)
	}
	if c.Err != nil && IsUndecided(c.Err) {
		return c, fmt.Errorf("cannot filter the %s at offset %d of %s-%d: %w", p, r.Offset, r.Topic, r.Partition, c.Err)
	}
	return c, nil
}

func (f *Filter) selects(r *kgo.Record, parts *decodedParts) (bool, error) {
	var texts [2][]byte
	for p, used := range [...]bool{Key: f.where.UsesKey(), Value: f.where.UsesValue()} {
		if !used {
			continue
		}
		switch c, err := f.decode(r, Part(p), parts); {
		case err != nil:
			return false, err
		case c.Format.IsDecoded():
			texts[p] = c.Text
		case c.Err == nil:
			texts[p] = Part(p).Of(r)
		default:
			texts[p] = selector.Unreadable
		}
	}
	f.headers = f.headers[:0]
	for _, h := range r.Headers {
		f.headers = batch.AppendHeader(f.headers, h.Key, h.Value)
	}
	if err := f.decoder.memory.set(ofHeaders, cap(f.headers)); err != nil {
		return false, err
	}
	record := batch.Record{Key: r.Key, Value: r.Value, HeaderCount: int32(len(r.Headers)), RawHeaders: f.headers}
	decoded := selector.Decoded{Key: texts[Key], Value: texts[Value], Lenient: !f.ofGroup}
	outcome, _ := f.where.EvaluateWith(&record, decoded, r.Timestamp.UnixMilli(), 1)
	return outcome != selector.NoMatch, nil
}

func (f *Filter) hasText(r *kgo.Record, parts *decodedParts) (bool, error) {
	for _, h := range r.Headers {
		f.headers = append(f.headers[:0], h.Key...)
		if ok, err := f.contains(f.headers, h.Value); ok || err != nil {
			return ok, err
		}
	}
	for _, p := range [...]Part{Value, Key} {
		c, err := f.decode(r, p, parts)
		raw := p.Of(r)
		// A user who may read a topic may read the schema of its keys, so a key that names another one is an integer.
		if err != nil && !(mayBeInteger(p, raw) && errors.Is(err, schema.ErrForbidden)) {
			return false, err
		}
		if c.Format == Binary && mayBeInteger(p, raw) {
			*c = f.decoder.orGuess(*c, r, p)
		}
		if ok, err := f.contains(c.Text, raw); ok || err != nil {
			return ok, err
		}
	}
	return false, nil
}

// contains reports whether either text has what is searched for.
func (f *Filter) contains(a, b []byte) (bool, error) {
	if err := f.decoder.memory.set(ofSearch, maxFoldedBytes(max(len(a), len(b)))); err != nil {
		return false, err
	}
	return f.search.in(a) || f.search.in(b), nil
}
