package avro

import (
	"fmt"
	"strconv"
	"strings"

	"millrace/broker/base/rawjson"
)

// appendJSON appends a part of a schema as Java prints it.
func appendJSON(dst []byte, v *value) []byte {
	switch v.shape {
	case shapeString:
		return rawjson.AppendJavaString(dst, v.text)
	case shapeNumber:
		return appendJavaNumber(dst, v.text)
	case shapeArray:
		dst = append(dst, '[')
		for i := range v.items {
			dst = appendJSON(appendComma(dst, i), &v.items[i])
		}
		return append(dst, ']')
	case shapeObject:
		dst = append(dst, '{')
		for i, member := range distinct(v.items) {
			dst = appendJSON(append(rawjson.AppendJavaString(appendComma(dst, i), member.key), ':'), &member)
		}
		return append(dst, '}')
	}
	return append(dst, v.text...)
}

// appendComma appends what comes before the item with the index.
func appendComma(dst []byte, index int) []byte {
	if index > 0 {
		return append(dst, ',')
	}
	return dst
}

// distinct returns the members with each key once, in its first place and with its last value.
func distinct(members []value) []value {
	if len(members) < 2 {
		return members
	}
	result, places := make([]value, 0, len(members)), map[string]int{}
	for _, member := range members {
		if i, seen := places[member.key]; seen {
			result[i] = member
			continue
		}
		places[member.key] = len(result)
		result = append(result, member)
	}
	return result
}

// appendJavaNumber prints a number like Java's Double.toString. It leaves alone integers, and extreme exponents, which are slow to parse.
func appendJavaNumber(dst []byte, text string) []byte {
	i := strings.IndexAny(text, "eE")
	if i < 0 && !strings.Contains(text, ".") || i >= 0 && len(strings.TrimLeft(text[i+1:], "+-")) > 2 {
		return append(dst, text...)
	}
	f, err := strconv.ParseFloat(text, 64)
	if err != nil {
		return append(dst, text...)
	}
	digits, exponent, _ := strings.Cut(strconv.FormatFloat(f, 'e', -1, 64), "e")
	power, _ := strconv.Atoi(exponent)
	if power >= -3 && power < 7 {
		digits, power = strconv.FormatFloat(f, 'f', -1, 64), 0
	}
	dst = append(dst, digits...)
	if !strings.Contains(digits, ".") {
		dst = append(dst, ".0"...)
	}
	if power != 0 {
		dst = fmt.Appendf(dst, "E%d", power)
	}
	return dst
}
