package cli

import (
	"fmt"
	"regexp"
	"strings"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kgo"

	"millrace/broker/feature/schema"
	"millrace/tools/client/content"
	"millrace/tools/client/records"
)

// maxDecodingNotes bounds the notes about records that cannot be decoded.
const maxDecodingNotes = 10

// aboutBytes matches a template with a length or an encoding, which makes sense only for the bytes themselves.
var aboutBytes = regexp.MustCompile(`%[KV]|%[kv]\{`)

// readable decodes keys and values for output that is not JSON.
type readable struct {
	s       *session
	decoder *content.Decoder // nil for bytes
	// guesses is for a terminal. A program that reads the output would get other bytes for only some of its records.
	guesses bool
	noted   map[schema.ID]bool
}

// recordFormat returns a function that appends a record's text. Without a decoder, that has the record's bytes.
func (s *session) recordFormat(format string, decoder *content.Decoder) (func([]byte, *kgo.Record) []byte, error) {
	d := &readable{s: s, decoder: decoder, guesses: isTerminal(s.out), noted: map[schema.ID]bool{}}
	switch {
	case format == "value":
		return func(b []byte, r *kgo.Record) []byte { return append(append(b, d.text(r, content.Value)...), '\n') }, nil
	case format == "json" && decoder == nil:
		return records.AppendJSON, nil
	case format == "json":
		return func(b []byte, r *kgo.Record) []byte { return append(decoder.AppendJSON(b, records.AsText, r), '\n') }, nil
	case !strings.Contains(format, "%"):
		return nil, unknown("format", format, []string{"value", "json"}, `use value, json or a template such as '%k=%v\n'`)
	}
	template, err := kgo.NewRecordFormatter(format)
	if err != nil {
		return nil, fmt.Errorf("invalid --format: %w; see `millrace consume --help`", err)
	}
	if decoder == nil || aboutBytes.MatchString(format) {
		return template.AppendRecord, nil
	}
	hasKey, hasValue, shown := strings.Contains(format, "%k"), strings.Contains(format, "%v"), new(kgo.Record)
	return func(b []byte, r *kgo.Record) []byte {
		*shown = *r
		if hasKey {
			shown.Key = d.text(r, content.Key)
		}
		if hasValue {
			shown.Value = d.text(r, content.Value)
		}
		return template.AppendRecord(b, shown)
	}, nil
}

func (d *readable) text(r *kgo.Record, p content.Part) []byte {
	var c content.Content
	switch {
	case d.decoder == nil:
		return p.Of(r)
	case d.guesses:
		c = d.decoder.Decode(r, p)
	default:
		c = d.decoder.Exactly(r, p)
	}
	if c.Err != nil && !d.noted[c.SchemaID] && len(d.noted) < maxDecodingNotes {
		d.noted[c.SchemaID] = true
		d.s.notef("The %s at offset %d of %s-%d is not decoded: %v. --json gives the reason for each record.", p, r.Offset, r.Topic, r.Partition, c.Err)
	}
	if c.Format.IsDecoded() {
		return c.Text
	}
	return p.Of(r)
}

// addDecodingFlags adds the flags of the verbs that print records.
func addDecodingFlags(cmd *cobra.Command) {
	cmd.Flags().Bool("raw", false, "print the bytes of keys and values without decoding them")
	addRegistryFlag(cmd)
}

// previews decodes the records of a listing, for a table or for JSON.
type previews struct {
	readable
	listing *content.Listing
}

// previews must be called after the records have been fetched. Outside a node, its decoder holds nothing to release.
func (s *session) previews() (*previews, error) {
	registry, err := s.registry()
	if err != nil {
		return nil, err
	}
	p := &previews{readable{s: s, guesses: isTerminal(s.out), noted: map[schema.ID]bool{}}, &content.Listing{Encoding: records.AsText}}
	if !s.raw {
		p.decoder = content.NewDecoder(s.ctx, registry)
	}
	if s.json {
		p.listing.Decoder = p.decoder
	}
	return p, nil
}

func (p *previews) excerpt(v content.Preview, part content.Part) string {
	if !v.IsWhole(part) {
		return excerpt(part.Of(v.Record))
	}
	return excerpt(p.text(v.Record, part))
}
