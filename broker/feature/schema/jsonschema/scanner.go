package jsonschema

import (
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"
	"unicode/utf8"
	"unsafe"

	"millrace/broker/base/rawjson"
	"millrace/broker/feature/schema"
)

const tokenSteps = 10

// scanner reads JSON into its document, and reuses its memory.
type scanner struct {
	document
	in     rawjson.Scanner
	budget *schema.Budget
	// syntaxOnly keeps no tokens, and accepts duplicate keys and any exponent.
	syntaxOnly bool
	culprit    int32 // the token with the problem, if the text is valid JSON so far; else 0
}

// scan reports whether text is one JSON value.
func (s *scanner) scan(text string, syntaxOnly bool, budget *schema.Budget) bool {
	*s = scanner{document: document{text, s.tokens[:0], s.keys[:0], s.unescaped[:0]}, budget: budget, syntaxOnly: syntaxOnly}
	s.in.Text = unsafe.Slice(unsafe.StringData(text), len(text)) // it is only read
	if len(text) > math.MaxInt32 {
		s.in.Fail(errors.New("the text is too long"))
	}
	if s.spend(len(text)) {
		s.in.CheckUTF8 = !utf8.ValidString(text) // one check is faster than one for each string
		s.value(0)
	}
	return s.in.Finish()
}

// spend reports whether the scan goes on.
func (s *scanner) spend(steps int) bool {
	if s.in.Err == nil && !s.budget.Spend(steps) {
		s.in.Fail(schema.ErrTooCostly)
	}
	return s.in.Err == nil
}

// problems has the messages that differ from those of the errors.
var problems = map[error]string{
	schema.ErrTooCostly:   "",
	rawjson.End:           "there is more text after the value",
	rawjson.UTF8:          "the string is not UTF-8",
	rawjson.FirstDigit:    "expected a value",
	rawjson.Expected('"'): "expected a key in double quotes",
	rawjson.Expected(':'): "expected a colon",
	rawjson.Expected('}'): "expected a comma or }",
	rawjson.Expected(']'): "expected a comma or ]",
}

// problem says where and why scan has failed. The message is empty if the budget was used up.
func (s *scanner) problem() (offset int, message string) {
	message, found := problems[s.in.Err]
	if !found {
		message = s.in.Err.Error()
	}
	offset = s.in.ErrAt
	if s.in.Err == rawjson.ValidEscape {
		offset++ // past the backslash
	}
	if _, isSyntax := s.in.Err.(rawjson.Expected); isSyntax && offset == len(s.text) {
		message += ", but the text ends"
	}
	return offset, message
}

func (s *scanner) value(depth int) {
	if !s.spend(tokenSteps) {
		return
	}
	c := s.in.Peek()
	index := int32(len(s.tokens))
	s.tokens = append(s.tokens, token{position: int32(s.in.At), from: int32(s.in.At)})
	switch t := &s.tokens[index]; c {
	case '"':
		s.quoted(t)
	case '{':
		s.container(index, objectKind, '{', '}', depth)
		if s.in.Err == nil && !s.syntaxOnly {
			s.sortKeys(index)
		}
	case '[':
		s.container(index, arrayKind, '[', ']', depth)
	case 't', 'f':
		s.literal(t, booleanKind)
	case 'n':
		s.literal(t, nullKind)
	default:
		s.literal(t, integerKind)
	}
	if s.syntaxOnly {
		s.tokens = s.tokens[:index]
	} else if s.in.Err == nil {
		s.tokens[index].next = int32(len(s.tokens))
	}
}

func (s *scanner) container(index int32, kind kinds, opening, closing byte, depth int) {
	if depth == schema.MaxDepth {
		s.in.Fail(fmt.Errorf("the nesting is deeper than %d levels", schema.MaxDepth))
	}
	s.tokens[index].kind = kind
	for ok := s.in.First(opening, closing); ok; ok = s.in.More(closing) {
		if kind == objectKind {
			if s.in.Peek() != '"' {
				s.in.Fail(rawjson.Expected('"'))
			}
			s.value(0)
			s.in.Require(':')
		}
		s.value(depth + 1)
		s.tokens[index].size++
	}
}

func (s *scanner) sortKeys(index int32) {
	object, from, steps := value{&s.document, index}, len(s.keys), 0
	s.tokens[index].from = int32(from)
	for i, key := 0, object.first(); i < object.size(); i, key = i+1, key.following().following() {
		s.keys = append(s.keys, key.index)
		steps += 2 * searchSteps(key.scalar(), object.size())
	}
	if !s.spend(steps) {
		return
	}
	keys := s.keys[from:]
	name := func(key int32) string { return value{&s.document, key}.scalar() }
	slices.SortFunc(keys, func(a, b int32) int { return strings.Compare(name(a), name(b)) })
	for i := 1; i < len(keys); i++ {
		if name(keys[i-1]) == name(keys[i]) {
			s.culprit = max(keys[i-1], keys[i])
			s.in.At = int(s.tokens[s.culprit].position)
			s.in.Fail(errors.New("the key occurs twice"))
			return
		}
	}
}

// literal reads a word or a number. It corrects the kind of a number that is not an integer.
func (s *scanner) literal(t *token, kind kinds) {
	isFloat := s.in.Literal()
	t.kind, t.size = kind, int32(s.in.At)-t.from
	if !isFloat || s.syntaxOnly {
		return
	}
	text, exponent := s.text[t.from:s.in.At], ""
	if i := max(strings.IndexByte(text, 'e'), strings.IndexByte(text, 'E')); i >= 0 {
		exponent = strings.TrimLeft(text[i+1:], "+-")
	}
	if len(strings.TrimLeft(exponent, "0")) > maxExponentDigits {
		s.culprit, s.in.At = int32(len(s.tokens)-1), s.in.At-len(exponent)
		s.in.Fail(fmt.Errorf("the exponent has more than %d digits", maxExponentDigits))
	} else if !parseNumber(text).isInteger() {
		t.kind = fractionKind
	}
}

func (s *scanner) quoted(t *token) {
	text, escaped := s.in.Quoted()
	t.kind, t.from, t.size = stringKind, t.position+1, int32(len(text))
	if escaped && !s.syntaxOnly {
		t.escaped, t.from = true, int32(len(s.unescaped))
		s.unescaped, _ = rawjson.Unescape(s.unescaped, text)
		t.size = int32(len(s.unescaped)) - t.from
	}
}

// appendCompact appends the text that was scanned, without white space.
func (s *scanner) appendCompact(dst []byte) []byte {
	if !s.in.SkippedSpace {
		return append(dst, s.text...)
	}
	for i, quoted := 0, false; i < len(s.text); i++ {
		switch c := s.text[i]; {
		case c == '\\':
			i++
			dst = append(dst, c, s.text[i])
		case quoted || c > ' ':
			quoted = quoted != (c == '"')
			dst = append(dst, c)
		}
	}
	return dst
}
