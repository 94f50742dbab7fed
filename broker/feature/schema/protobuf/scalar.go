package protobuf

import (
	"encoding/base64"
	"encoding/json"
	"math"
	"strconv"
	"strings"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/reflect/protoreflect"

	"millrace/broker/base/rawjson"
)

// truncate drops the bits of a value from the wire that the field's type lacks.
func truncate(kind protoreflect.Kind, v uint64) uint64 {
	switch kind {
	case protoreflect.BoolKind:
		return min(v, 1)
	case protoreflect.Int32Kind, protoreflect.Sfixed32Kind, protoreflect.EnumKind:
		return uint64(int32(v))
	case protoreflect.Uint32Kind, protoreflect.Sint32Kind:
		return uint64(uint32(v))
	}
	return v
}

// appendScalar appends a value from the wire as JSON. A string must be valid UTF-8.
func appendScalar(out []byte, f *field, v uint64, bytes []byte) []byte {
	switch v = truncate(f.kind, v); f.kind {
	case protoreflect.StringKind:
		return rawjson.AppendString(out, bytes)
	case protoreflect.BytesKind:
		return appendBase64(out, bytes)
	case protoreflect.BoolKind:
		return strconv.AppendBool(out, v != 0)
	case protoreflect.Uint32Kind, protoreflect.Uint64Kind, protoreflect.Fixed32Kind, protoreflect.Fixed64Kind:
		return strconv.AppendUint(out, v, 10)
	case protoreflect.Sint32Kind, protoreflect.Sint64Kind:
		return strconv.AppendInt(out, protowire.DecodeZigZag(v), 10)
	case protoreflect.FloatKind:
		return rawjson.AppendFloat(out, float64(math.Float32frombits(uint32(v))), 32)
	case protoreflect.DoubleKind:
		return rawjson.AppendFloat(out, math.Float64frombits(v), 64)
	case protoreflect.EnumKind:
		if f.enum.isNull && v == 0 {
			return append(out, "null"...)
		}
		if name, ok := f.enum.names[int32(v)]; ok {
			return append(append(append(out, '"'), name...), '"')
		}
	}
	return strconv.AppendInt(out, int64(v), 10)
}

func appendBase64(out, bytes []byte) []byte {
	return append(base64.StdEncoding.AppendEncode(append(out, '"'), bytes), '"')
}

// parseNumber converts a JSON value to the value of a numeric field on the wire.
func parseNumber(f *field, value any) (uint64, error) {
	var text string
	switch v := value.(type) {
	case json.Number:
		text = string(v)
	case string:
		text = v
		if f.enum != nil {
			if number, ok := f.enum.numbers[v]; ok {
				return uint64(number), nil
			}
		}
	case bool:
		if f.kind == protoreflect.BoolKind {
			return protowire.EncodeBool(v), nil
		}
	case nil:
		if f.enum != nil && f.enum.isNull {
			return 0, nil
		}
	}
	if v, ok := parseDigits(f.kind, text); ok {
		return v, nil
	}
	if f.enum != nil {
		return 0, unexpected(value, "a value of "+f.enum.name)
	}
	return 0, unexpected(value, "a value of type "+f.kind.String())
}

func parseDigits(kind protoreflect.Kind, text string) (uint64, bool) {
	switch kind {
	case protoreflect.BoolKind:
		return 0, false
	case protoreflect.FloatKind:
		v, err := strconv.ParseFloat(text, 32)
		return uint64(math.Float32bits(float32(v))), err == nil
	case protoreflect.DoubleKind:
		v, err := strconv.ParseFloat(text, 64)
		return math.Float64bits(v), err == nil
	}
	if strings.ContainsAny(text, ".eE") { // such as 1e3 or 2.0
		v, err := strconv.ParseFloat(text, 64)
		if err != nil || v != math.Trunc(v) || math.Abs(v) >= 1<<53 {
			return 0, false
		}
		text = strconv.FormatInt(int64(v), 10)
	}
	signed, err := strconv.ParseInt(text, 10, 64)
	is32 := err == nil && signed == int64(int32(signed))
	switch kind {
	case protoreflect.Uint64Kind, protoreflect.Fixed64Kind:
		v, err := strconv.ParseUint(text, 10, 64)
		return v, err == nil
	case protoreflect.Uint32Kind, protoreflect.Fixed32Kind:
		return uint64(signed), err == nil && signed == int64(uint32(signed))
	case protoreflect.Int64Kind, protoreflect.Sfixed64Kind:
		return uint64(signed), err == nil
	case protoreflect.Sint64Kind:
		return protowire.EncodeZigZag(signed), err == nil
	case protoreflect.Sint32Kind:
		return protowire.EncodeZigZag(signed), is32
	}
	return uint64(signed), is32
}

// parseBase64 accepts both alphabets, with or without padding.
func parseBase64(value any) ([]byte, error) {
	text, ok := value.(string)
	encoding := base64.RawStdEncoding
	if strings.ContainsAny(text, "-_") {
		encoding = base64.RawURLEncoding
	}
	bytes, err := encoding.DecodeString(strings.TrimRight(text, "="))
	if !ok || err != nil {
		return nil, unexpected(value, "bytes in base64")
	}
	return bytes, nil
}

func unexpected(value any, want string) error {
	switch v := value.(type) {
	case nil:
		return dataError("expected %s, not null", want)
	case string:
		return dataError("expected %s, not %.60q", want, v)
	case []any:
		return dataError("expected %s, not an array", want)
	case map[string]any:
		return dataError("expected %s, not an object", want)
	}
	return dataError("expected %s, not %.60v", want, value)
}
