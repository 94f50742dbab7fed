package selector

import (
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"
)

type tokenKind uint8

const (
	tokenEnd tokenKind = iota
	tokenNumber
	tokenString
	tokenQuotedName
	tokenName
	tokenField
	tokenSymbol // punctuation, or a keyword in upper case
)

type token struct {
	kind   tokenKind
	text   string
	offset int
}

var keywords = []string{"AND", "BETWEEN", "ESCAPE", "FALSE", "IN", "IS", "KEY", "LIKE", "NOT", "NULL", "OR", "TIMESTAMP", "TRUE"}

// symbols are tried in order.
var symbols = []string{"<>", "!=", "<=", ">=", "-", "+", "*", "/", "%", "=", "<", ">", "(", ")", ","}

// lex returns the tokens of text, of which the last is a tokenEnd. It fails at parentheses that are nested too deeply,
// because only they make the grammar recurse.
func lex(text string) ([]token, *Error) {
	if len(text) > MaxBytes {
		return nil, errorAt(text, MaxBytes, "the selector is longer than %d bytes", MaxBytes)
	}
	var tokens []token
	depth := 0
	for rest := text; ; {
		rest = strings.TrimLeft(rest, " \t\n\f\r")
		offset := len(text) - len(rest)
		if rest == "" {
			return append(tokens, token{offset: offset}), nil
		}
		kind, size := scanToken(rest)
		if size == 0 {
			return nil, invalidToken(text, offset)
		}
		if kind == tokenName && isPath(rest, size) {
			path, expected := scanPath(rest)
			kind, size = tokenField, len(path.text)
			if expected != "" {
				return nil, errorAt(text, offset+size, "expected %s", expected)
			}
		}
		t := token{kind, rest[:size], offset}
		switch {
		case kind == tokenName:
			t = asKeyword(t)
		case t.text == "(":
			depth++
		case t.text == ")":
			depth--
		}
		if depth > MaxDepth {
			return nil, errorAt(text, offset, "more than %d nested parentheses", MaxDepth)
		}
		tokens, rest = append(tokens, t), rest[size:]
	}
}

// asKeyword turns a name into a symbol if it is a keyword.
func asKeyword(t token) token {
	// The lengths differ if a letter outside ASCII has an upper case within it.
	if upper := strings.ToUpper(t.text); len(upper) == len(t.text) && slices.Contains(keywords, upper) {
		t.kind, t.text = tokenSymbol, upper
	}
	return t
}

// scanToken returns the kind and the size of the token at the start of s, which is not empty. The size is 0 if there is none.
func scanToken(s string) (tokenKind, int) {
	switch {
	case s[0] == '\'':
		return tokenString, scanQuoted(s)
	case s[0] == '"':
		return tokenQuotedName, scanQuoted(s)
	case beginsNumber(s):
		size, _ := scanNumber(s)
		return tokenNumber, size
	}
	for _, symbol := range symbols {
		if strings.HasPrefix(s, symbol) {
			return tokenSymbol, len(symbol)
		}
	}
	return tokenName, scanName(s)
}

func scanName(s string) int {
	return len(s) - len(strings.TrimLeftFunc(s, func(r rune) bool { return unicode.IsLetter(r) || r == '_' || r == '$' || '0' <= r && r <= '9' }))
}

// scanQuoted returns the size of a text in quotes, in which a doubled quote stands for one.
func scanQuoted(s string) (size int) {
	for size < len(s) && s[size] == s[0] {
		n := strings.IndexByte(s[size+1:], s[0])
		if n < 0 {
			break
		}
		size += n + 2
	}
	return size
}

func scanDigits(s string) (n int) {
	for n < len(s) && s[n]-'0' <= 9 {
		n++
	}
	return n
}

func beginsNumber(s string) bool { return scanDigits(strings.TrimPrefix(s, ".")) > 0 }

func scanNumber(s string) (size, exponentDigits int) {
	size = scanDigits(s)
	if strings.HasPrefix(s[size:], ".") {
		size += 1 + scanDigits(s[size+1:])
	}
	if size == len(s) || s[size]|0x20 != 'e' {
		return size, 0
	}
	exponent := size + 1
	if exponent < len(s) && (s[exponent] == '-' || s[exponent] == '+') {
		exponent++
	}
	if n := scanDigits(s[exponent:]); n > 0 {
		return exponent + n, n
	}
	return size, 0
}

func invalidToken(text string, offset int) *Error {
	_, size := utf8.DecodeRuneInString(text[offset:])
	character := text[offset : offset+size]
	if character == `'` || character == `"` {
		return errorAt(text, offset, "expected a closing %s for this one", character)
	}
	if beginsStep(character) {
		return errorAt(text, offset, `unexpected character %q; write a field like value.a.b, and a header like "a.b"`, character)
	}
	return errorAt(text, offset, "unexpected character %q; a header name that contains it needs double quotes", character)
}

// unquote returns the contents of a tokenString or a tokenQuotedName.
func unquote(token string) string {
	quote := token[:1]
	return strings.ReplaceAll(token[1:len(token)-1], quote+quote, quote)
}
