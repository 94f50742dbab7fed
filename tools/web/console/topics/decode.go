package topics

import (
	"errors"
	"net/http"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"millrace/broker/feature/schema"
	"millrace/tools/client/content"
	"millrace/tools/client/display"
	"millrace/tools/client/registry"
	"millrace/tools/web/console/ui"
)

// decodeTime bounds the decoding of the records of one page, including the wait for the registry.
const decodeTime = 8 * time.Second

// newDecoder returns a Decoder with the caller's rights, which must be closed. It opens a client when it first needs a schema.
func newDecoder(r *ui.Request) *content.Decoder {
	return content.NewDecoder(r.Context(), registry.OnDemand(r.Caller().NewClient))
}

// explainSchema returns nil unless an error is about the access to the registry.
func explainSchema(err error) *ui.Problem {
	switch {
	case errors.Is(err, schema.ErrUnavailable):
		return &ui.Problem{Status: http.StatusServiceUnavailable, Title: "The schema registry is not available", Text: ui.Sentence(err)}
	case errors.Is(err, schema.ErrForbidden):
		return &ui.Problem{Status: http.StatusForbidden, Title: "Permission denied", Text: ui.Sentence(err)}
	}
	return nil
}

// encoding says how a key or a value has been read. It is empty for text, plain JSON and other bytes.
type encoding struct {
	Short, Label string // the format, and that with the schema
	SchemaURL    string
	Reason       string // why the schema has not been applied
}

var formatNames = map[content.Format]string{
	content.Avro: "Avro", content.Protobuf: "Protobuf", content.JSONSchema: "JSON Schema", content.Internal: "Internal",
	content.Integer: "Integer", content.ProtobufFields: "Protobuf fields",
}

func encodingOf(c content.Content) encoding {
	e := encoding{Short: formatNames[c.Format], Label: formatNames[c.Format]}
	if c.Message != "" {
		e.Label += " " + shorten([]byte(c.Message), valueLineBytes)
	}
	if c.HasSchemaID() && e.Label == "" {
		e.Label = "Schema ID " + c.SchemaID.String()
	} else if c.HasSchemaID() {
		e.Label += ", schema ID " + c.SchemaID.String()
	}
	if c.HasSchemaID() && !errors.Is(c.Err, schema.ErrNotFound) {
		e.SchemaURL = "/schemas/id/" + c.SchemaID.String()
	}
	if c.Err != nil {
		e.Reason = shorten([]byte(ui.Sentence(c.Err)), 2*valueLineBytes)
	}
	return e
}

// decodedPart is a key or a value. Its text is valid until the next record is decoded.
type decodedPart struct {
	text []byte // JSON if the part has been decoded, and otherwise its bytes
	encoding
}

type decodedRecord struct {
	*kgo.Record
	key, value decodedPart
	valueBytes int
}

// viewer prepares the records of one page for a template.
type viewer struct {
	decoder  *content.Decoder
	deadline time.Time
	search   string        // to highlight
	columns  *fieldColumns // may be nil
}

// newViewer must be called after the records have been fetched.
func newViewer(d *content.Decoder) *viewer {
	d.Fetched()
	return &viewer{decoder: d, deadline: time.Now().Add(decodeTime)}
}

// decode takes the size of the value, which exceeds len(r.Value) if a broker has listed only its beginning.
func (v *viewer) decode(r *kgo.Record, valueBytes int) decodedRecord {
	return decodedRecord{r, v.decodePart(r, content.Key, len(r.Key)), v.decodePart(r, content.Value, valueBytes), valueBytes}
}

func (v *viewer) decodePart(r *kgo.Record, p content.Part, size int) decodedPart {
	raw := p.Of(r)
	switch {
	case size > len(raw) && formatsOf(prefix(raw, max(len(raw)-1, 0)))[0] == asHex: // the last character may be incomplete
		return decodedPart{raw, encoding{Reason: "Only the beginning of the value is listed, and that cannot be decoded."}}
	case size > len(raw):
		return decodedPart{text: raw}
	case time.Now().After(v.deadline):
		return decodedPart{raw, encoding{Reason: "The records before this one took too long to decode. Open this one."}}
	}
	c := v.decoder.Decode(r, p)
	if c.Format.IsDecoded() {
		return decodedPart{c.Text, encodingOf(c)}
	}
	return decodedPart{raw, encodingOf(c)}
}

// shorten returns about limit bytes of data as visible text.
func shorten(data []byte, limit int) string {
	shown := prefix(data, limit)
	if len(shown) < len(data) {
		return display.Visible(string(shown)) + "…"
	}
	return display.Visible(string(shown))
}
