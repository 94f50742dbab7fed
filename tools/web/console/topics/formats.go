package topics

import (
	"bytes"
	"cmp"
	"encoding/base64"
	"encoding/binary"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"

	"millrace/broker/base/framing"
	"millrace/tools/client/content"
	"millrace/tools/client/display"
)

// The formats in which a key or a value can be entered.
const (
	inText      = "text"
	inEscaped   = "escaped"
	inJSON      = "json"
	inHex       = "hex"
	inBase64    = "base64"
	inInt32     = "int32"
	inInt64     = "int64"
	inTombstone = "tombstone"
	inSubject   = "subject"  // JSON, to be encoded with the latest schema of the topic's subject
	inSchema    = "schema"   // JSON, to be encoded like the original
	inOriginal  = "original" // no text; the original's bytes
)

// formatFields names the field that has the format of each part.
var formatFields = [...]string{content.Key: "key_format", content.Value: "format"}

// KeyFormats returns the options for the format of the key.
func (f produceForm) KeyFormats() []string {
	return append(f.formats(content.Key), inInt32+"=Integer of 32 bits", inInt64+"=Integer of 64 bits")
}

// ValueFormats returns the options for the format of the value.
func (f produceForm) ValueFormats() []string {
	return append(f.formats(content.Value), inTombstone+"=Tombstone (no value)")
}

func (f produceForm) formats(p content.Part) []string {
	all := []string{inText + "=Text", inJSON + "=JSON (checked before it is sent)"}
	if !f.lacksSubject[p] {
		all = append(all, inSubject+"=JSON, encoded with the latest schema of "+f.subject(p))
	}
	if o := f.Original; o != nil {
		if c := o.parts[p].content; c.HasSchemaID() {
			all = append(all, fmt.Sprintf("%s=JSON, encoded like the original (%s)", inSchema, encodingOf(c).Label))
		}
		all = append(all, inOriginal+"=The original, unchanged")
	}
	return append(all, inEscaped+`=Text with escapes such as \r and \x00`, inHex+"=Hex", inBase64+"=Base64")
}

func (f produceForm) subject(p content.Part) string { return f.topic.Name + "-" + p.String() }

// setPart gives a record that has its headers the key or the value of the form. It keeps the header with the part's schema ID
// consistent with that.
func (f produceForm) setPart(r *kgo.Record, p content.Part, d *content.Decoder) (err error) {
	format, text := cmp.Or(f.Form.Get(formatFields[p]), inText), withLineFeeds(f.Form.Get(p.String()))
	var old originalPart
	if f.Original != nil {
		old = f.Original.parts[p]
	}
	var data []byte
	switch {
	case f.Original != nil && (format == inOriginal || format == old.format && text == old.text):
		data = p.Of(f.Original.Record)
		if old.idHeader != nil {
			setHeader(r, p, old.idHeader)
		}
	case format == inSubject && p == content.Key && text == "": // no key
		setHeader(r, p, nil)
	case format == inSubject:
		data, err = encode(d, p, content.Choice{Subject: f.subject(p), Message: strings.TrimSpace(f.Form.Get(p.String() + "_message"))}, text)
		setHeader(r, p, nil)
	case format == inSchema && old.content.HasSchemaID():
		data, err = encode(d, p, content.Choice{ID: old.content.SchemaID, Message: old.content.Message}, text)
		var header []byte
		data, header = old.placeID(data)
		setHeader(r, p, header)
	default:
		if old.crlf && (format == inText || format == inJSON) {
			text = strings.ReplaceAll(text, "\n", "\r\n")
		}
		data, err = parseText(p, format, text)
		if old.idHeader != nil && format != old.format && format != inHex && format != inBase64 {
			setHeader(r, p, nil)
		}
	}
	if p == content.Key {
		r.Key = data
	} else {
		r.Value = data
	}
	return err
}

func encode(d *content.Decoder, p content.Part, c content.Choice, text string) ([]byte, error) {
	if err := checkJSON(text); err != nil {
		return nil, err
	}
	e, err := d.NewEncoder(p, c)
	if err != nil {
		return nil, err
	}
	data, err := e.Encode(nil, []byte(text))
	if err != nil {
		return nil, fmt.Errorf("this does not fit schema ID %d: %w", e.ID(), err)
	}
	return data, nil
}

// placeID takes data that begins with a schema ID, and moves the ID into a header if the original has it there.
func (o originalPart) placeID(data []byte) (_, header []byte) {
	_, encoded, _ := framing.Split(data, nil)
	_, was, inHeader := framing.Split(nil, o.idHeader)
	payload, sameIndexes := bytes.CutPrefix(encoded.Payload, was.Indexes)
	if !inHeader || !sameIndexes || o.content.Format == content.Protobuf && len(was.Indexes) == 0 {
		return data, nil
	}
	return payload, o.idHeader
}

// setHeader makes value the part's last schema ID header, which is the one that counts. nil removes all of those headers.
func setHeader(r *kgo.Record, p content.Part, value []byte) {
	if value != nil && bytes.Equal(p.HeaderOf(r), value) {
		return
	}
	r.Headers = slices.DeleteFunc(r.Headers, func(h kgo.RecordHeader) bool { return h.Key == p.Header() })
	if value != nil {
		r.Headers = append(r.Headers, kgo.RecordHeader{Key: p.Header(), Value: value})
	}
}

// parseText returns nil for a tombstone, and for a key that is an empty text.
func parseText(p content.Part, format, text string) (data []byte, err error) {
	digits := strings.Join(strings.Fields(text), "")
	switch format {
	case inTombstone:
		return nil, nil
	case inText:
		if p == content.Key && text == "" {
			return nil, nil
		}
		data = []byte(text)
	case inJSON:
		return []byte(text), checkJSON(text)
	case inEscaped:
		data, err = display.Unescape(text)
	case inHex:
		data, err = hex.DecodeString(digits)
	case inBase64:
		data, err = base64.StdEncoding.DecodeString(digits)
	case inInt32:
		data, err = parseInteger(digits, 4)
	case inInt64:
		data, err = parseInteger(digits, 8)
	default:
		return nil, errors.New("choose a format")
	}
	if err != nil {
		return nil, fmt.Errorf("this is not valid %s: %w", format, err)
	}
	return append([]byte{}, data...), nil
}

// parseInteger returns the bytes of Kafka's IntegerSerializer or LongSerializer.
func parseInteger(text string, size int) ([]byte, error) {
	n, err := strconv.ParseInt(text, 10, 8*size)
	return binary.BigEndian.AppendUint64(nil, uint64(n))[8-size:], errors.Unwrap(err)
}

func checkJSON(text string) error {
	err := json.Unmarshal([]byte(text), new(json.RawMessage))
	if syntax, ok := errors.AsType[*json.SyntaxError](err); ok {
		return fmt.Errorf("this is not valid json in line %d: %w", 1+strings.Count(text[:max(syntax.Offset-1, 0)], "\n"), err)
	}
	return err
}
