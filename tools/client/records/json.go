package records

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/twmb/franz-go/pkg/kgo"

	"millrace/broker/base/rawjson"
)

// Encoding says how a key, a value or the value of a header is written in JSON. Bytes that are not text are always in
// the field whose name ends in _base64.
type Encoding int

const (
	AsText   Encoding = iota // a string
	AsJSON                   // an object or an array as it is, without white space; anything else as AsText
	AsBase64                 // always the _base64 field
)

// AppendJSON appends a record as a line.
func AppendJSON(b []byte, r *kgo.Record) []byte { return append(AsText.Append(b, r), '\n') }

// Append appends a record as an object without line breaks. It does not use encoding/json for text, which would allocate
// for each record.
func (e Encoding) Append(b []byte, r *kgo.Record) []byte {
	b = append(append(b, `{"topic":"`...), r.Topic...) // a topic name needs no escapes
	b = strconv.AppendInt(append(b, `","partition":`...), int64(r.Partition), 10)
	b = strconv.AppendInt(append(b, `,"offset":`...), r.Offset, 10)
	b = strconv.AppendInt(append(b, `,"timestamp":`...), r.Timestamp.UnixMilli(), 10)
	return append(e.AppendContent(b, r), '}')
}

// AppendContent appends the key, the value and the headers of a record to an object that has other fields already.
func (e Encoding) AppendContent(b []byte, r *kgo.Record) []byte {
	b = e.appendField(b, `,"key`, r.Key)
	b = e.appendField(b, `,"value`, r.Value)
	if len(r.Headers) > 0 {
		b = append(b, `,"headers":[`...)
		for _, h := range r.Headers {
			b = AppendString(append(b, `{"key":`...), h.Key)
			b = append(e.appendField(b, `,"value`, h.Value), "},"...)
		}
		b[len(b)-1] = ']'
	}
	return b
}

// appendField appends opening, which is a field up to the end of its name, and the rest of the field.
func (e Encoding) appendField(b []byte, opening string, content []byte) []byte {
	b = append(b, opening...)
	switch {
	case content == nil:
		return append(b, `":null`...)
	case e == AsBase64 || !isText(content):
		return append(base64.StdEncoding.AppendEncode(append(b, `_base64":"`...), content), '"')
	}
	b = append(b, `":`...)
	if e == AsJSON && len(content) > 0 && (content[0] == '{' || content[0] == '[') {
		if compact := bytes.NewBuffer(b); json.Compact(compact, content) == nil {
			return compact.Bytes()
		}
	}
	return rawjson.AppendString(b, content)
}

// isText is false for UTF-8 with very many control characters, because each takes six bytes in a JSON string.
func isText(content []byte) bool {
	const maxControls = 16 << 10
	controls := 0
	if len(content) > maxControls {
		for _, c := range content {
			if c < ' ' && c != '\n' && c != '\t' && c != '\r' {
				controls++
			}
		}
	}
	return controls <= maxControls && utf8.Valid(content)
}

// AppendString appends text as a JSON string. It replaces what is not UTF-8.
func AppendString(b []byte, text string) []byte {
	return rawjson.AppendString(b, strings.ToValidUTF8(text, string(utf8.RuneError)))
}
