package jsonschema

import (
	"fmt"
	"regexp/syntax"
	"slices"
	"strings"
	"unicode/utf8"

	"millrace/broker/base/config/pattern"
	"millrace/broker/base/rawjson"
)

// maxPatternBytes bounds the memory of all compiled patterns of a schema.
const maxPatternBytes = 8 << 20

// expression is a regular expression of a schema. A string matches if it passes all tests.
type expression struct {
	text        string
	tests       []patternTest
	unsupported bool // it is valid in some dialect, but cannot be run
}

type patternTest struct {
	pattern *pattern.Pattern
	want    bool
	// The string must also have this many characters, unless most is 0.
	least, most int
}

// malformed lists the errors that a pattern has in every dialect. Others may be features that RE2 lacks.
var malformed = []syntax.ErrorCode{
	syntax.ErrMissingBracket, syntax.ErrMissingParen, syntax.ErrUnexpectedParen, syntax.ErrTrailingBackslash, syntax.ErrMissingRepeatArgument,
}

// expression compiles the string at.
func (c *compiler) expression(at value) *expression {
	text := c.text(at)
	if e := c.expressions[text]; e != nil {
		return e
	}
	e := &expression{text: text}
	c.expressions[text] = e
	for part, want := range lookaheads(replaceUnicodeEscapes(text)) {
		if !c.spend(at, pattern.ParseSteps(part)) {
			break
		}
		test := patternTest{want: want}
		part, test.least, test.most = cutLengths(part)
		p, err := pattern.CompileLongRepeats(part)
		if err != nil {
			e.unsupported = true
			if slices.Contains(malformed, syntax.ErrorCode(err.Error())) {
				c.fail(at, "invalid pattern: %v", err)
			}
			break
		}
		test.pattern = p
		e.tests = append(e.tests, test)
		if c.patternBytes += p.MemoryBytes(); c.patternBytes > maxPatternBytes {
			c.fail(at, "the patterns take more than %d bytes together when they are compiled", maxPatternBytes)
		}
	}
	return e
}

// cutLengths turns ^[a-z]{1,65535}$ into ^[a-z]*$ and its lengths, so that the size of the program does not depend on them. It
// returns any other pattern as it is.
func cutLengths(text string) (rest string, least, most int) {
	inner, anchored := strings.CutPrefix(text, "^")
	inner, ends := strings.CutSuffix(inner, "}$")
	brace := strings.LastIndexByte(inner, '{')
	if !anchored || !ends || brace < 0 || !isOneCharacter(inner[:brace]) {
		return text, 0, 0
	}
	least, most, ok := pattern.ParseCounts(inner[brace+1:])
	if !ok || most <= 0 {
		return text, 0, 0
	}
	return "^" + inner[:brace] + "*$", least, most
}

// isOneCharacter reports whether a pattern is a dot or one class.
func isOneCharacter(text string) bool {
	if len(text) == 2 && text[0] == '\\' {
		return strings.Contains("dDsSwW", text[1:])
	}
	if !strings.HasPrefix(text, "[") {
		return text == "."
	}
	end := 1
	for ; end < len(text) && text[end] != ']'; end++ {
		if text[end] == '\\' {
			end++
		}
	}
	return end == len(text)-1 && text != "[]" && text != "[^]"
}

func (t patternTest) allowsLength(text string) bool {
	if t.most == 0 {
		return true
	}
	n := utf8.RuneCountInString(text)
	return t.least <= n && n <= t.most
}

// replaceUnicodeEscapes writes \uXXXX as RE2 does.
func replaceUnicodeEscapes(pattern string) string {
	var out []byte
	for text := []byte(pattern); len(text) > 0; {
		r, size := rawjson.DecodeEscape(text)
		switch {
		case size > 0 && text[1] == 'u':
			out = fmt.Appendf(out, `\x{%x}`, r)
		case text[0] == '\\' && len(text) > 1:
			out, size = append(out, text[:2]...), 2
		default:
			out, size = append(out, text[0]), 1
		}
		text = text[size:]
	}
	return string(out)
}

// lookaheads splits ^(?=a)(?!b)c into patterns without lookaheads, each with whether it must match: ^(?:a), not ^(?:b), and ^c.
func lookaheads(text string) func(yield func(string, bool) bool) {
	return func(yield func(string, bool) bool) {
		rest, anchored := strings.CutPrefix(text, "^")
		if !anchored || indexOutsideGroups(rest, '|') >= 0 {
			yield(text, true)
			return
		}
		for strings.HasPrefix(rest, "(?=") || strings.HasPrefix(rest, "(?!") {
			end := 3 + indexOutsideGroups(rest[3:], ')')
			if end < 3 || end+1 < len(rest) && strings.IndexByte("*+?{", rest[end+1]) >= 0 {
				break
			}
			if !yield("^(?:"+rest[3:end+1], rest[2] == '=') {
				return
			}
			rest = rest[end+1:]
		}
		yield("^"+rest, true)
	}
}

// indexOutsideGroups returns the index of the first c that is not escaped, in a class or in parentheses, or -1.
func indexOutsideGroups(text string, c byte) int {
	depth, inClass := 0, false
	for i := 0; i < len(text); i++ {
		switch b := text[i]; {
		case b == '\\':
			i++
		case inClass || b == '[':
			inClass = b != ']'
		case b == c && depth == 0:
			return i
		case b == '(':
			depth++
		case b == ')':
			depth--
		}
	}
	return -1
}

// prefix returns a text with which every match begins. It may be shorter than necessary.
func (e *expression) prefix() string {
	rest, anchored := strings.CutPrefix(e.text, "^")
	if !anchored || strings.Contains(rest, "|") {
		return ""
	}
	end := strings.IndexFunc(rest, func(r rune) bool { return r > '~' || strings.ContainsRune(`\.+*?()[]{}^$`, r) })
	switch {
	case end < 0:
		return rest
	case end > 0 && strings.IndexByte(`*?{+\(`, rest[end]) >= 0: // the last character may be optional
		end--
	}
	return rest[:end]
}

// excludes reports whether it is certain that no string matches both expressions.
func (e *expression) excludes(other *expression) bool {
	a, b := e.prefix(), other.prefix()
	return !strings.HasPrefix(a, b) && !strings.HasPrefix(b, a)
}
