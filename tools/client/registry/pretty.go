package registry

import (
	"bytes"
	"encoding/json"
	"strings"

	"millrace/broker/feature/schema"
)

// maxInlineBytes is the length of the longest object or array that Pretty keeps on one line.
const maxInlineBytes = 100

// Pretty returns the text of a schema with line breaks and indentation, and with the same meaning. If that would be longer than
// limit, it returns the text as it is.
//
// An object or array without an object inside stays on one line if it is short, so that a field is one line of a diff. json.Indent
// cannot do that, and its output grows with the square of the depth.
func Pretty(d schema.Definition, limit int) string {
	var compact bytes.Buffer
	if d.Language() == schema.Protobuf || json.Compact(&compact, []byte(d.Text)) != nil {
		return d.Text
	}
	var out strings.Builder
	text, depth, inlineEnd := compact.String(), 0, 0
	newLine := func() { out.WriteString("\n" + strings.Repeat("  ", depth)) }
	for i := 0; i < len(text) && out.Len() < limit; {
		token := firstToken(text[i:])
		opens := token == "{" || token == "["
		if opens && i >= inlineEnd {
			inlineEnd = i + inlineLength(text[i:])
		}
		breaks := i >= inlineEnd
		if breaks && (token == "}" || token == "]") {
			depth--
			newLine()
		}
		out.WriteString(token)
		switch {
		case breaks && opens:
			depth++
			newLine()
		case breaks && token == ",":
			newLine()
		case token == "," || token == ":":
			out.WriteByte(' ')
		}
		i += len(token)
	}
	if out.Len() >= limit {
		return d.Text
	}
	return out.String() + "\n"
}

// firstToken returns the string or the byte with which the rest of a valid JSON text begins.
func firstToken(text string) string {
	end := 0
	if text[0] == '"' {
		for end = 1; text[end] != '"'; end++ {
			if text[end] == '\\' {
				end++
			}
		}
	}
	return text[:end+1]
}

// inlineLength returns the length of the object or array with which text begins, or 0 if it needs several lines.
func inlineLength(text string) int {
	for i, depth := 1, 1; i < maxInlineBytes; {
		token := firstToken(text[i:])
		i += len(token)
		switch token {
		case "{":
			return 0
		case "[":
			depth++
		case "}", "]":
			depth--
		}
		if depth == 0 {
			return i
		}
	}
	return 0
}
