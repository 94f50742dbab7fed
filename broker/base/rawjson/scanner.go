package rawjson

import (
	"strconv"
	"unicode/utf16"
	"unicode/utf8"
)

// Scanner reads Text. After an error it is at the end of the text, so that every loop ends.
type Scanner struct {
	Text []byte
	At   int
	// CheckUTF8 refuses a string that is not UTF-8, and CheckSurrogates the escape of half a surrogate pair.
	CheckUTF8, CheckSurrogates bool
	SkippedSpace               bool

	Err   error // the first error: an Expected, or the argument of Fail
	ErrAt int
}

// Expected is a syntax error. It is the punctuation that is missing at Scanner.ErrAt, or one of the constants.
type Expected byte

// The things other than punctuation that can be missing.
const (
	Value       Expected = iota
	FirstDigit           // after a minus sign
	Digit                // of a fraction or an exponent
	StringEnd            // at a control character, or at the end of the text
	ValidEscape          // at the backslash
	UTF8                 // at the start of the string, or after the previous escape
	End                  // of the text
)

var expectedNames = [...]string{
	Value: "a value", FirstDigit: "a digit", Digit: "a digit", StringEnd: "the end of the string", ValidEscape: "a valid escape",
	UTF8: "UTF-8", End: "the end of the text",
}

func (e Expected) Error() string {
	if e <= End {
		return "expected " + expectedNames[e]
	}
	return "expected " + strconv.QuoteRune(rune(e))
}

// Fail ends the scan with an error at the current position, unless it has failed before.
func (s *Scanner) Fail(err error) {
	if s.Err == nil {
		s.Err, s.ErrAt = err, s.At
	}
	s.At = len(s.Text)
}

// Peek skips white space and returns the next byte, or 0 at the end.
func (s *Scanner) Peek() byte {
	for ; s.At < len(s.Text); s.At++ {
		if c := s.Text[s.At]; c > ' ' || c != ' ' && c != '\n' && c != '\t' && c != '\r' {
			return c
		}
		s.SkippedSpace = true
	}
	return 0
}

// AtEnd reports whether only white space is left.
func (s *Scanner) AtEnd() bool { return s.Peek() == 0 && s.At == len(s.Text) }

// Finish requires the end of the text, and reports whether the scan has succeeded.
func (s *Scanner) Finish() bool {
	if !s.AtEnd() {
		s.Fail(End)
	}
	return s.Err == nil
}

// Accept skips c if it is the very next byte.
func (s *Scanner) Accept(c byte) bool {
	if s.At < len(s.Text) && s.Text[s.At] == c {
		s.At++
		return true
	}
	return false
}

// Require skips white space and the punctuation c.
func (s *Scanner) Require(c byte) {
	if s.Peek() == c {
		s.At++
	} else {
		s.Fail(Expected(c))
	}
}

// First begins an object or an array and reports whether it has an element.
func (s *Scanner) First(opening, closing byte) bool {
	s.Require(opening)
	s.Peek()
	return !s.Accept(closing) && s.Err == nil
}

// More reports whether another element follows. If not, it ends the object or the array.
func (s *Scanner) More(closing byte) bool {
	if s.Peek() == ',' {
		s.At++
		return true
	}
	s.Require(closing)
	return false
}

// Word skips a word such as null if it is next.
func (s *Scanner) Word(w string) bool {
	if s.Peek() != w[0] || len(s.Text)-s.At < len(w) || string(s.Text[s.At:s.At+len(w)]) != w {
		return false
	}
	s.At += len(w)
	return true
}

// Literal skips a number, true, false or null. It reports whether that is a number with a fraction or an exponent.
func (s *Scanner) Literal() (isFloat bool) {
	switch c := s.Peek(); {
	case c == '-' || c-'0' <= 9:
		return s.number()
	case c == 't' && s.Word("true"), c == 'f' && s.Word("false"), s.Word("null"):
	default:
		s.Fail(Value)
	}
	return false
}

func (s *Scanner) number() (isFloat bool) {
	s.Accept('-')
	if !s.Accept('0') {
		s.digits(FirstDigit)
	}
	integerEnd := s.At
	if s.Accept('.') {
		s.digits(Digit)
	}
	if s.Accept('e') || s.Accept('E') {
		_ = s.Accept('+') || s.Accept('-')
		s.digits(Digit)
	}
	return s.At > integerEnd && s.Err == nil
}

func (s *Scanner) digits(ifNone Expected) {
	start := s.At
	for s.At < len(s.Text) && s.Text[s.At]-'0' <= 9 {
		s.At++
	}
	if s.At == start {
		s.Fail(ifNone)
	}
}

// IsNumber reports whether text is a number, without white space.
func IsNumber(text []byte) bool {
	s := Scanner{Text: text}
	s.number()
	return s.Err == nil && s.At == len(text)
}

// Quoted reads a string. It returns the text between the quotes, and whether that needs Unescape.
func (s *Scanner) Quoted() (text []byte, escaped bool) {
	if !s.Accept('"') { // usually saves a call
		s.Require('"')
	}
	for start := s.At; s.Err == nil; escaped = true {
		end := s.At + PlainPrefix(s.Text[s.At:])
		if s.CheckUTF8 && !utf8.Valid(s.Text[s.At:end]) {
			s.Fail(UTF8)
			break
		}
		s.At = end
		if s.Accept('"') {
			return s.Text[start:end], escaped
		}
		switch r, size := DecodeEscape(s.Text[end:]); {
		case end == len(s.Text) || s.Text[end] != '\\':
			s.Fail(StringEnd)
		case size == 0 || s.CheckSurrogates && utf16.IsSurrogate(r):
			s.Fail(ValidEscape)
		default:
			s.At += size
		}
	}
	return nil, false
}
