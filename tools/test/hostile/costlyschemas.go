package hostile

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"strings"

	"millrace/broker/feature/schema"
)

// joined formats the numbers from 1 to n. The format may use the number before as its second argument.
func joined(n int, format, separator string) string {
	parts := make([]string, n)
	for i := range parts {
		parts[i] = fmt.Sprintf(format, i+1, i)
	}
	return strings.Join(parts, separator)
}

func zeros(n int) string { return "[" + strings.Repeat("0,", n-1) + "0]" }

// largeAvro is close to the limit of a schema's size.
func largeAvro(name string) schema.Definition {
	return schema.Definition{Text: `{"type":"record","name":"` + name + `","fields":[` + joined(15_000, `{"name":"f%[1]d","type":"null"}`, ",") + `]}`}
}

// costlyToCompare are schemas that take long to parse, and to compare with one that has another text in place of fresh.
func costlyToCompare() map[string]schema.Definition {
	return map[string]schema.Definition{
		"avro-fields": {Text: `{"type":"record","name":"R","doc":"` + fresh + `","fields":[` + joined(15_000, `{"name":"f%[1]d","type":"null"}`, ",") + `]}`},
		"avro-union":  {Text: `[{"type":"enum","name":"E","doc":"` + fresh + `","symbols":["A"]},` + joined(11_000, `{"type":"fixed","name":"F%[1]d","size":1}`, ",") + `]`},
		"protobuf-messages": {Type: schema.Protobuf,
			Text: `syntax = "proto3"; option java_package = "` + fresh + `"; message M0 {}` + joined(9000, `message M%[1]d { M%[2]d a = 1; M%[2]d b = 2; }`, "")},
		"json-alternatives": {Type: schema.JSON,
			Text: `{"title":"` + fresh + `","oneOf":[` + joined(5000, `{"type":"object","required":["a"],"properties":{"a":{"const":%[1]d}}}`, ",") + `]}`},
		"json-patterns": {Type: schema.JSON,
			Text: `{"title":"` + fresh + `","properties":{` + joined(50, `"p%[1]d":{"pattern":"(a|b%[1]d){200}"}`, ",") + `}}`},
	}
}

// A costlyPayload takes far more work than its size suggests.
type costlyPayload struct {
	name    string
	schema  schema.Definition
	payload []byte
}

// costlyBytes is the size of most long payloads. Their batches still fit into a small decompression slot.
const costlyBytes = 7 << 20

func costlyPayloads() []costlyPayload {
	// Each record type has two fields of the one before, so that no bytes at all stand for 2^60 values.
	doubling := `{"type":"record","name":"R0","fields":[]}`
	for i := range 60 {
		doubling = fmt.Sprintf(`{"type":"record","name":"R%d","fields":[{"name":"a","type":%s},{"name":"b","type":"R%d"}]}`, i+1, doubling, i)
	}
	doublingJSON := `{"$ref":"#/definitions/d60","definitions":{"d0":{"minLength":1},` +
		joined(60, `"d%[1]d":{"allOf":[{"$ref":"#/definitions/d%[2]d"},{"$ref":"#/definitions/d%[2]d"}]}`, ",") + `}}`
	nestedMarks := `{"$schema":"https://json-schema.org/draft/2020-12/schema","unevaluatedItems":true,"$ref":"#/$defs/d900","$defs":{` +
		joined(900, `"d%[1]d":{"anyOf":[{"$ref":"#/$defs/d%[2]d"}]}`, ",") + `,"d0":{}}}`
	avro := func(text string) schema.Definition { return schema.Definition{Text: text} }
	json := func(text string) schema.Definition { return schema.Definition{Type: schema.JSON, Text: text} }
	protobuf := schema.Definition{Type: schema.Protobuf, Text: `syntax = "proto3"; message M { repeated M m = 5001;` + joined(5000, "int32 f%[1]d = %[1]d;", "") + "}"}
	emptyMessage := append(binary.AppendUvarint(nil, 5001<<3|2), 0)
	longText := []byte(`"` + strings.Repeat("a", costlyBytes) + `"`)
	return []costlyPayload{
		{"Avro records that double", avro(doubling), make([]byte, costlyBytes)},
		{"an Avro array of nulls", avro(`{"type":"array","items":"null"}`), bytes.Repeat(binary.AppendVarint(nil, 1<<30), costlyBytes/5)},
		{"Protobuf messages with many absent fields", protobuf, append([]byte{0}, bytes.Repeat(emptyMessage, costlyBytes/len(emptyMessage))...)},
		{"JSON for references that double", json(doublingJSON), longText},
		{"JSON for a slow pattern", json(`{"pattern":"(a|aa){200}b"}`), longText},
		{"JSON of 3 million values", json(`{"type":"array"}`), []byte(zeros(3_000_000))},
		{"JSON of 30 million values", json(`{"type":"object"}`), []byte(zeros(30_000_000))},
		{"JSON with nested marks", json(nestedMarks), []byte(zeros(300_000))},
		{"a Protobuf string of escapes", schema.Definition{Type: schema.Protobuf, Text: `syntax = "proto3"; message M { string s = 1; }`},
			append(binary.AppendUvarint([]byte{0, 1<<3 | 2}, 60<<20), make([]byte, 60<<20)...)},
		{"JSON with unique items", json(`{"uniqueItems":true}`), []byte("[" + joined(200_000, `{"a":[%[1]d]}`, ",") + "]")},
	}
}
