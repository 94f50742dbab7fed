package jsonschema

import (
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"unicode/utf16"
	"unicode/utf8"

	"millrace/broker/feature/schema"
)

const tokenSteps = 10

// scanner reads JSON into its document, and reuses its memory.
type scanner struct {
	document
	budget *schema.Budget
	// syntaxOnly keeps no tokens, and accepts duplicate keys and any exponent.
	syntaxOnly bool
	offset     int
	hasSpace   bool
	problem    string // at offset; empty if the budget was used up
	culprit    int32  // the token with the problem, if the text is valid JSON so far; else 0
}

// scan reports whether text is one JSON value.
func (s *scanner) scan(text string, syntaxOnly bool, budget *schema.Budget) bool {
	*s = scanner{document: document{text, s.tokens[:0], s.keys[:0], s.unescaped[:0]}, budget: budget, syntaxOnly: syntaxOnly}
	if len(text) > math.MaxInt32 {
		return s.fail("the text is too long")
	}
	if !budget.Spend(len(text)) || !s.value(0) {
		return false
	}
	s.peek()
	return s.offset == len(text) || s.fail("there is more text after the value")
}

func (s *scanner) fail(problem string) bool {
	s.problem = problem
	return false
}

func (s *scanner) expected(what string) bool {
	if s.offset == len(s.text) {
		return s.fail("expected " + what + ", but the text ends")
	}
	return s.fail("expected " + what)
}

// peek skips white space, and returns the next byte, or 0 at the end.
func (s *scanner) peek() byte {
	for ; s.offset < len(s.text); s.offset++ {
		if c := s.text[s.offset]; !isSpace(c) {
			return c
		}
		s.hasSpace = true
	}
	return 0
}

func isSpace(c byte) bool { return c <= ' ' && (c == ' ' || c == '\n' || c == '\t' || c == '\r') }

// skip moves past the next byte if it is c.
func (s *scanner) skip(c byte) bool {
	if s.offset == len(s.text) || s.text[s.offset] != c {
		return false
	}
	s.offset++
	return true
}

func (s *scanner) value(depth int) (ok bool) {
	if !s.budget.Spend(tokenSteps) {
		return false
	}
	c := s.peek()
	index := int32(len(s.tokens))
	s.tokens = append(s.tokens, token{position: int32(s.offset), from: int32(s.offset)})
	switch t := &s.tokens[index]; c {
	case '"':
		ok = s.quoted(t)
	case '{':
		ok = s.container(index, objectKind, '}', depth) && (s.syntaxOnly || s.sortKeys(index))
	case '[':
		ok = s.container(index, arrayKind, ']', depth)
	case 't':
		ok = s.literal(t, booleanKind, "true")
	case 'f':
		ok = s.literal(t, booleanKind, "false")
	case 'n':
		ok = s.literal(t, nullKind, "null")
	default:
		ok = s.number(t)
	}
	if s.syntaxOnly {
		s.tokens, s.unescaped = s.tokens[:index], s.unescaped[:0]
	} else if ok {
		s.tokens[index].next = int32(len(s.tokens))
	}
	return ok
}

func (s *scanner) container(index int32, kind kinds, end byte, depth int) bool {
	if depth == schema.MaxDepth {
		return s.fail(fmt.Sprintf("the nesting is deeper than %d levels", schema.MaxDepth))
	}
	s.tokens[index].kind = kind
	s.offset++
	if s.peek() == end {
		return s.skip(end)
	}
	for {
		if kind == objectKind && !s.key() || !s.value(depth+1) {
			return false
		}
		s.tokens[index].size++
		if s.peek() != ',' {
			return s.skip(end) || s.expected("a comma or "+string(end))
		}
		s.offset++
	}
}

func (s *scanner) key() bool {
	if s.peek() != '"' {
		return s.expected("a key in double quotes")
	}
	return s.value(0) && (s.peek() == ':' && s.skip(':') || s.expected("a colon"))
}

func (s *scanner) sortKeys(index int32) bool {
	object, from, steps := value{&s.document, index}, len(s.keys), 0
	s.tokens[index].from = int32(from)
	for i, key := 0, object.first(); i < object.size(); i, key = i+1, key.following().following() {
		s.keys = append(s.keys, key.index)
		steps += 2 * searchSteps(key.scalar(), object.size())
	}
	if !s.budget.Spend(steps) {
		return false
	}
	keys := s.keys[from:]
	name := func(key int32) string { return value{&s.document, key}.scalar() }
	slices.SortFunc(keys, func(a, b int32) int { return strings.Compare(name(a), name(b)) })
	for i := 1; i < len(keys); i++ {
		if name(keys[i-1]) == name(keys[i]) {
			s.culprit = max(keys[i-1], keys[i])
			s.offset = int(s.tokens[s.culprit].position)
			return s.fail("the key occurs twice")
		}
	}
	return true
}

func (s *scanner) literal(t *token, kind kinds, text string) bool {
	if !strings.HasPrefix(s.text[s.offset:], text) {
		return s.expected("a value")
	}
	t.kind, t.size = kind, int32(len(text))
	s.offset += len(text)
	return true
}

func (s *scanner) digits() bool {
	from := s.offset
	for s.offset < len(s.text) && s.text[s.offset]-'0' <= 9 {
		s.offset++
	}
	return s.offset > from
}

func (s *scanner) number(t *token) bool {
	s.skip('-')
	if !s.skip('0') && !s.digits() {
		return s.expected("a value")
	}
	integerEnd := s.offset
	if s.skip('.') && !s.digits() {
		return s.expected("a digit")
	}
	if s.skip('e') || s.skip('E') {
		if !s.skip('+') {
			s.skip('-')
		}
		from := s.offset
		if !s.digits() {
			return s.expected("a digit")
		}
		if !s.syntaxOnly && len(strings.TrimLeft(s.text[from:s.offset], "0")) > maxExponentDigits {
			s.culprit, s.offset = int32(len(s.tokens)-1), from
			return s.fail(fmt.Sprintf("the exponent has more than %d digits", maxExponentDigits))
		}
	}
	t.kind, t.size = integerKind, int32(s.offset)-t.from
	if s.offset > integerEnd && !s.syntaxOnly && !parseNumber(s.text[t.from:s.offset]).isInteger() {
		t.kind = fractionKind
	}
	return true
}

func (s *scanner) quoted(t *token) bool {
	s.offset++
	t.kind, t.from = stringKind, int32(s.offset)
	for {
		text, from, end := s.text, s.offset, s.offset
		var all byte
		for ; end < len(text) && text[end] >= ' ' && text[end] != '"' && text[end] != '\\'; end++ {
			all |= text[end]
		}
		if all >= utf8.RuneSelf && !utf8.ValidString(text[from:end]) {
			return s.fail("the string is not UTF-8")
		}
		s.offset = end
		escape := s.skip('\\')
		if escape && !t.escaped {
			t.escaped, t.from = true, int32(len(s.unescaped))
		}
		t.size = int32(end - from)
		if t.escaped {
			s.unescaped = append(s.unescaped, text[from:end]...)
			t.size = int32(len(s.unescaped)) - t.from
		}
		if !escape {
			return s.skip('"') || s.expected("the end of the string")
		}
		if !s.escape() {
			return s.expected("a valid escape")
		}
	}
}

// escape reads what follows a backslash. Half a surrogate pair becomes U+FFFD.
func (s *scanner) escape() bool {
	if s.offset == len(s.text) {
		return false
	}
	if i := strings.IndexByte(escapeLetters, s.text[s.offset]); i >= 0 {
		s.unescaped = append(s.unescaped, escapedBytes[i])
		s.offset++
		return true
	}
	r, size := unicodeEscape(s.text[s.offset-1:])
	if size == 0 {
		return false
	}
	s.unescaped = utf8.AppendRune(s.unescaped, r)
	s.offset += size - 1
	return true
}

// unicodeEscape reads \uXXXX, or a surrogate pair of them. The size is 0 if text begins with neither.
func unicodeEscape(text string) (r rune, size int) {
	unit := func(text string) rune {
		if len(text) < 6 || text[:2] != `\u` {
			return -1
		}
		n, err := strconv.ParseUint(text[2:6], 16, 16)
		if err != nil {
			return -1
		}
		return rune(n)
	}
	if r = unit(text); r < 0 {
		return 0, 0
	}
	if pair := utf16.DecodeRune(r, unit(text[6:])); pair != utf8.RuneError {
		return pair, 12
	}
	return r, 6
}

// appendCompact appends the text that was scanned, without white space.
func (s *scanner) appendCompact(dst []byte) []byte {
	if !s.hasSpace {
		return append(dst, s.text...)
	}
	for i, quoted := 0, false; i < len(s.text); i++ {
		switch c := s.text[i]; {
		case c == '\\':
			i++
			dst = append(dst, c, s.text[i])
		case quoted || !isSpace(c):
			quoted = quoted != (c == '"')
			dst = append(dst, c)
		}
	}
	return dst
}
