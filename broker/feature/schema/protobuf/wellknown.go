package protobuf

import (
	"encoding/json"
	"fmt"
	"maps"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"google.golang.org/protobuf/reflect/protoreflect"

	"millrace/broker/base/rawjson"
	"millrace/broker/feature/schema"
)

// form says how a message looks in JSON.
type form uint8

const (
	ordinary      form = iota
	wrapperForm        // the value of its one field
	containerForm      // Struct and ListValue: likewise, but the ordinary form would be ambiguous
	valueForm
	timestampForm
	durationForm
	fieldMaskForm
	anyForm
	decimalForm
)

// The ranges that the JSON mapping allows.
const (
	minTimestampSeconds = -62135596800 // the year 1
	maxTimestampSeconds = 253402300799 // the year 9999
	maxDurationSeconds  = 315576000000
)

// standardForms has the messages of the package google.protobuf that are not ordinary.
var standardForms = map[protoreflect.Name]form{
	"DoubleValue": wrapperForm, "FloatValue": wrapperForm, "BoolValue": wrapperForm, "StringValue": wrapperForm, "BytesValue": wrapperForm,
	"Int64Value": wrapperForm, "UInt64Value": wrapperForm, "Int32Value": wrapperForm, "UInt32Value": wrapperForm,
	"Struct": containerForm, "ListValue": containerForm, "Value": valueForm,
	"Timestamp": timestampForm, "Duration": durationForm, "FieldMask": fieldMaskForm, "Any": anyForm,
}

func formOf(d protoreflect.MessageDescriptor) form {
	if isDecimal(d) {
		return decimalForm
	}
	if d.FullName().Parent() != "google.protobuf" || standardFile(d.ParentFile().Path()) == nil {
		return ordinary
	}
	return standardForms[d.Name()]
}

// wellKnown writes a message in its special form, or as an object if that form cannot hold it.
func (d *decoder) wellKnown(m *message, found []occurrence, depth int) error {
	first, second := cut(found, 0)
	switch {
	case hasUnknown(found) && (m.form == containerForm || m.form == valueForm):
		return dataError("the %s has an unknown field", m.name)
	case hasUnknown(found):
	case m.form == wrapperForm || m.form == containerForm:
		return d.field(&m.fields[0], first, depth)
	case m.form == valueForm:
		return d.jsonValue(m, found, depth)
	case m.form == fieldMaskForm:
		if d.fieldMask(first) {
			return nil
		}
	case m.form == decimalForm:
		if d.decimal(found) {
			return nil
		}
	case m.form == anyForm:
		if done, err := d.expandAny(first, second, depth); done {
			return err
		}
	default:
		seconds, _ := last(first)
		nanos, _ := last(second)
		if d.time(m.form, int64(seconds), int32(nanos)) {
			return nil
		}
	}
	d.out = append(d.out, '{')
	return d.members(m, found, depth)
}

// jsonValue writes a Value. One without a kind is null, and a number that JSON lacks is a string, as for a double.
func (d *decoder) jsonValue(m *message, found []occurrence, depth int) error {
	if len(found) == 0 || m.fields[found[0].index].enum != nil {
		d.out = append(d.out, "null"...)
		return nil
	}
	return d.value(&m.fields[found[0].index], found, depth)
}

func (d *decoder) time(form form, seconds int64, nanos int32) bool {
	out, unit := append(d.out, '"'), byte('s')
	switch {
	case nanos <= -1e9 || nanos >= 1e9:
		return false
	case form == timestampForm:
		if seconds < minTimestampSeconds || seconds > maxTimestampSeconds || nanos < 0 {
			return false
		}
		out, unit = time.Unix(seconds, 0).UTC().AppendFormat(out, time.RFC3339), 'Z'
		out = out[:len(out)-1]
	case seconds < -maxDurationSeconds || seconds > maxDurationSeconds || seconds < 0 && nanos > 0 || seconds > 0 && nanos < 0:
		return false
	case seconds < 0 || nanos < 0:
		out, nanos = strconv.AppendInt(append(out, '-'), -seconds, 10), -nanos
	default:
		out = strconv.AppendInt(out, seconds, 10)
	}
	if nanos != 0 {
		out = strconv.AppendInt(out, 1e9+int64(nanos), 10)
		out[len(out)-10] = '.'
		for ; nanos%1000 == 0; nanos /= 1000 {
			out = out[:len(out)-3]
		}
	}
	d.out = append(out, unit, '"')
	return true
}

func (d *decoder) fieldMask(own []occurrence) bool {
	paths := make([]string, len(own))
	for i := range own {
		if !d.spend(4 * len(own[i].bytes)) { // for the copies
			return false
		}
		path := string(own[i].bytes)
		paths[i] = camelCase(path)
		if !protoreflect.FullName(path).IsValid() || snakeCase(paths[i]) != path {
			return false
		}
	}
	d.out = rawjson.AppendString(d.out, []byte(strings.Join(paths, ",")))
	return true
}

func snakeCase(name string) string {
	var out []byte
	for _, c := range []byte(name) {
		if 'A' <= c && c <= 'Z' {
			out, c = append(out, '_'), c+'a'-'A'
		}
		out = append(out, c)
	}
	return string(out)
}

func (p *parsed) messageAt(url string) *message {
	return p.messages[url[strings.LastIndexByte(url, '/')+1:]]
}

// expandAny writes the message in an Any. It is not done if the schema lacks the type, or if the bytes are not of that type.
func (d *decoder) expandAny(urls, values []occurrence, depth int) (done bool, err error) {
	_, url := last(urls)
	if !d.fits(url, true) {
		return false, schema.ErrTooCostly
	}
	m := d.schema.messageAt(string(url))
	if m == nil || !utf8.Valid(url) {
		return false, nil
	}
	start, base := len(d.out), len(d.stack)
	d.out = append(rawjson.AppendString(append(d.out, `{"@type":`...), url), ',')
	found, err := d.collect(m, values[max(len(values)-1, 0):], depth+1)
	switch {
	case err != nil:
	case m.form == ordinary:
		err = d.members(m, found, depth+1)
	default:
		d.out = append(d.out, `"value":`...)
		err = d.wellKnown(m, found, depth+1)
		d.out = append(d.out, '}')
	}
	d.pop(base)
	if err == nil {
		return true, nil
	}
	if !d.spend(1000) { // for the error and its path
		return true, schema.ErrTooCostly
	}
	d.out, d.charged = d.out[:start], start
	return false, nil
}

// ordinaryForm converts the JSON value of a well-known type to the object that an ordinary message with its fields would have.
func (e *encoder) ordinaryForm(m *message, value any, depth int) (any, error) {
	object, isObject := value.(map[string]any)
	text, isString := value.(string)
	switch {
	case m.form == valueForm:
		return map[string]any{kindOfValue(value): value}, nil
	case m.form == containerForm && value != nil || m.form == wrapperForm && value != nil && !isObject:
		return map[string]any{m.fields[0].name: value}, nil
	case m.form == decimalForm && !isObject:
		return e.decimal(value)
	case m.form == anyForm && object["@type"] != nil:
		return e.packAny(object, depth)
	case isObject || m.form != timestampForm && m.form != durationForm && m.form != fieldMaskForm:
		return value, nil
	case m.form == timestampForm:
		t, err := time.Parse(time.RFC3339Nano, text)
		if err != nil || t.Unix() < minTimestampSeconds || t.Unix() > maxTimestampSeconds {
			return nil, unexpected(value, `a time such as "2026-01-31T12:00:00Z"`)
		}
		return secondsAndNanos(t.Unix(), int64(t.Nanosecond())), nil
	case m.form == durationForm:
		return parseDuration(value)
	case !isString:
		return nil, unexpected(value, "a string of paths with commas between them")
	}
	var paths []any
	for path := range strings.FieldsFuncSeq(text, func(r rune) bool { return r == ',' }) {
		paths = append(paths, snakeCase(path))
	}
	return map[string]any{"paths": paths}, nil
}

func kindOfValue(value any) string {
	switch value.(type) {
	case json.Number:
		return "number_value"
	case string:
		return "string_value"
	case bool:
		return "bool_value"
	case map[string]any:
		return "struct_value"
	case []any:
		return "list_value"
	}
	return "null_value"
}

func secondsAndNanos(seconds, nanos int64) map[string]any {
	return map[string]any{"seconds": strconv.FormatInt(seconds, 10), "nanos": strconv.FormatInt(nanos, 10)}
}

func parseDuration(value any) (any, error) {
	text, _ := value.(string)
	text, hasUnit := strings.CutSuffix(text, "s")
	text, negative := strings.CutPrefix(text, "-")
	whole, fraction, _ := strings.Cut(text, ".")
	seconds, wholeErr := strconv.ParseUint(whole, 10, 64)
	nanos, fractionErr := strconv.ParseUint(fmt.Sprintf("%.9s", fraction+"000000000"), 10, 64)
	if !hasUnit || wholeErr != nil || fractionErr != nil || len(fraction) > 9 || seconds > maxDurationSeconds {
		return nil, unexpected(value, `a duration such as "1.5s"`)
	}
	if negative {
		return secondsAndNanos(-int64(seconds), -int64(nanos)), nil
	}
	return secondsAndNanos(int64(seconds), int64(nanos)), nil
}

func (e *encoder) packAny(object map[string]any, depth int) (any, error) {
	url, _ := object["@type"].(string)
	m := e.schema.messageAt(url)
	if m == nil {
		return nil, within("@type", unexpected(object["@type"], "the URL of a message of the schema or its imports"))
	}
	object = maps.Clone(object)
	delete(object, "@type")
	var content any = object
	if value, ok := object["value"]; m.form != ordinary || ok && m.name == "google.protobuf.Empty" {
		if !ok || len(object) > 1 {
			return nil, dataError(`an Any with a %s must have only the keys "@type" and "value"`, m.name)
		}
		content = value
	}
	inner := encoder{schema: e.schema, budget: e.budget}
	err := inner.message(m, content, depth+1)
	return map[string]any{"type_url": url, "value": inner.out}, err
}
