package selector

import (
	"bytes"
	"unicode/utf8"
)

// pattern is the right side of LIKE.
type pattern []element

// element is the wildcard % or _, or else a literal.
type element struct {
	wildcard rune
	literal  []byte
}

// pattern compiles a tokenString. escapeClause is the zero token if there is no ESCAPE.
func (c *compiler) pattern(source, escapeClause token) pattern {
	text, escape := unquote(source.text), rune(-1)
	if len(text) > MaxPatternBytes || !utf8.ValidString(text) {
		c.fail(source.offset, "expected a pattern of at most %d bytes of UTF-8", MaxPatternBytes)
	}
	if escapeClause.kind == tokenString {
		if runes := []rune(unquote(escapeClause.text)); len(runes) == 1 {
			escape = runes[0]
		} else {
			c.fail(escapeClause.offset, "expected one escape character")
		}
	}
	var p pattern
	escaped := false
	for _, r := range text {
		wildcard := r == '%' || r == '_'
		if escaped && !wildcard && r != escape {
			break
		}
		switch {
		case !escaped && r == escape:
			escaped = true
		case !escaped && wildcard:
			p = append(p, element{wildcard: r})
		default:
			if len(p) == 0 || p[len(p)-1].wildcard != 0 {
				p = append(p, element{})
			}
			p[len(p)-1].literal = utf8.AppendRune(p[len(p)-1].literal, r)
			escaped = false
		}
	}
	if escaped {
		c.fail(source.offset, "expected %%, _ or %c after the escape character in this pattern", escape)
	}
	return p
}

// match reports whether the pattern matches all of text. After a mismatch it returns only to the latest %: whatever a longer
// match of an earlier % would allow, the latest one allows too. So the time is at most len(text) times the pattern's length.
// It gives up when f has no steps left.
func (p pattern) match(text []byte, f *fields) bool {
	var retry pattern // what follows the latest %
	var retryText []byte
	for f.spend(1) {
		switch {
		case len(p) == 0:
			if len(text) == 0 {
				return true
			}
		case p[0].wildcard == '%':
			if p = p[1:]; len(p) == 0 {
				return true
			}
			retry, retryText = p, text
			continue
		case p[0].wildcard == '_':
			if len(text) > 0 {
				p, text = p[1:], trimCharacter(text)
				continue
			}
		case f.spend(len(p[0].literal)/comparedBytesPerStep) && bytes.HasPrefix(text, p[0].literal):
			p, text = p[1:], text[len(p[0].literal):]
			continue
		}
		if len(retryText) == 0 {
			return false
		}
		retryText = trimCharacter(retryText)
		skip := bytes.Index(retryText, retry[0].literal) // 0 for a wildcard
		if skip < 0 {
			f.spend(len(retryText) / searchedBytesPerStep)
			return false
		}
		f.spend(1 + skip/searchedBytesPerStep)
		retryText = retryText[skip:]
		p, text = retry, retryText
	}
	return false
}

// trimCharacter removes the first UTF-8 character, or one invalid byte.
func trimCharacter(text []byte) []byte {
	_, size := utf8.DecodeRune(text)
	return text[size:]
}
