package protobuf

import (
	"strings"

	"millrace/broker/feature/schema"
)

// The limits of a file, beside those of package schema.
const (
	maxTokens        = 250_000
	maxWordBytes     = 255
	maxFullNameBytes = 512
	longLineBytes    = 500
)

// source is a text whose nesting and size are within the limits.
type source struct {
	text   string
	tokens int
	// breaks are the offsets in text at which the compiler gets an extra line break. It finds a column by reading the line from its
	// start, which would take quadratic time in a file of one line.
	breaks []int
}

// scan checks the limits that must hold before the parser runs. It leaves syntax errors to the parser.
func scan(text string) (*source, error) {
	s := &source{text: strings.TrimPrefix(text, "\ufeff")}
	text = s.text
	depth, dots, lineStart := 0, 0, 0
	for i := 0; i < len(text); {
		c, start := text[i], i
		i++
		switch {
		case c == '\n':
			lineStart = i
			continue
		case c <= ' ':
			continue
		case strings.HasPrefix(text[start:], "//"):
			i = indexFrom(text, i, "\n")
		case strings.HasPrefix(text[start:], "/*"):
			i = indexFrom(text, i+1, "*/") + 2
		case c == '"' || c == '\'':
			i = endOfString(text, i, c)
		case isWordByte(c):
			for i < len(text) && isWordByte(text[i]) {
				i++
			}
			if i-start > maxWordBytes {
				return nil, s.place(start, invalid("a name or a number has more than %d characters", maxWordBytes))
			}
		case c == '.':
			dots++ // each part of an option's name is a level of nesting
		case c == ':':
			dots = 0
		case c == '{' || c == '[' || c == '<' || c == '(':
			depth++
		case c == '}' || c == ']' || c == '>' || c == ')':
			depth = max(depth-1, 0)
		}
		if c == ';' || c == ',' || c == '{' || c == '}' || c == ']' {
			dots = 0
			if i-lineStart > longLineBytes {
				s.breaks, lineStart = append(s.breaks, i), i
			}
		}
		s.tokens++
		switch {
		case depth > schema.MaxDepth || dots > schema.MaxDepth:
			return nil, s.place(start, invalid("the schema is nested more than %d levels deep", schema.MaxDepth))
		case s.tokens > maxTokens:
			return nil, s.place(start, invalid("the schema has more than %d tokens", maxTokens))
		}
	}
	return s, nil
}

func isWordByte(c byte) bool {
	return c == '_' || '0' <= c && c <= '9' || 'a' <= c|0x20 && c|0x20 <= 'z'
}

// indexFrom returns the offset of the next end in text, or the length of text.
func indexFrom(text string, from int, end string) int {
	if n := strings.Index(text[from:], end); n >= 0 {
		return from + n
	}
	return len(text)
}

func endOfString(text string, i int, quote byte) int {
	for ; i < len(text) && text[i] != quote && text[i] != '\n'; i++ {
		if text[i] == '\\' {
			i++
		}
	}
	return i + 1
}

// withBreaks returns the text for the compiler.
func (s *source) withBreaks() string {
	lines, from := make([]string, 0, len(s.breaks)+1), 0
	for _, at := range s.breaks {
		lines, from = append(lines, s.text[from:at]), at
	}
	return strings.Join(append(lines, s.text[from:]), "\n")
}

// withoutBreaks converts an offset in the result of withBreaks to one in the text.
func (s *source) withoutBreaks(offset int) int {
	for _, at := range s.breaks {
		if at < offset {
			offset--
		}
	}
	return offset
}

// place gives an error the position of an offset in the text.
func (s *source) place(offset int, err *schema.SyntaxError) *schema.SyntaxError {
	return schema.ErrorAt(s.text, min(offset, len(s.text)), err.Message)
}
