package rawjson

import (
	"bytes"
	"encoding/json"
	"reflect"
	"testing"
	"unicode/utf8"
)

// decode builds what encoding/json builds with UseNumber. spare is the capacity that Unescape gets.
func decode(s *Scanner, spare int) any {
	quoted := func() string {
		text, escaped := s.Quoted()
		if escaped {
			text, _ = Unescape(make([]byte, 0, spare), text)
		}
		return string(text)
	}
	switch s.Peek() {
	case '"':
		return quoted()
	case '{':
		members := map[string]any{}
		for ok := s.First('{', '}'); ok; ok = s.More('}') {
			name := quoted()
			s.Require(':')
			members[name] = decode(s, spare)
		}
		return members
	case '[':
		items := []any{}
		for ok := s.First('[', ']'); ok; ok = s.More(']') {
			items = append(items, decode(s, spare))
		}
		return items
	}
	start := s.At
	s.Literal()
	if IsNumber(s.Text[start:s.At]) {
		return json.Number(s.Text[start:s.At])
	}
	return map[string]any{"true": true, "false": false}[string(s.Text[start:s.At])]
}

var malformed = map[string]struct {
	err Expected
	at  int
}{
	``: {Value, 0}, `[1,]`: {Value, 3}, `tru`: {Value, 0}, `-x`: {FirstDigit, 1}, `1.e1`: {Digit, 2}, `1e+`: {Digit, 3},
	`01`: {End, 1}, "1 \x00": {End, 2}, `{,}`: {'"', 1}, `{"a" 1}`: {':', 5}, `[1 2]`: {']', 3}, `{"a":1]`: {'}', 6},
	`"a`: {StringEnd, 2}, "\"\n\"": {StringEnd, 1}, `"\`: {ValidEscape, 1}, `"\u12g4"`: {ValidEscape, 1},
	`"a\ud83d\u0041"`: {ValidEscape, 2}, "\"\\na\xff\"": {UTF8, 3},
}

func TestAnErrorSaysWhatIsMissingAndWhere(t *testing.T) {
	for text, want := range malformed {
		s := Scanner{Text: []byte(text), CheckUTF8: true, CheckSurrogates: true}
		decode(&s, 0)
		if s.Finish() || s.Err != want.err || s.ErrAt != want.at {
			t.Errorf("%q: got %v at %d, want %v at %d", text, s.Err, s.ErrAt, want.err, want.at)
		}
	}
}

func FuzzAgreesWithTheStandardLibrary(f *testing.F) {
	for text := range malformed {
		f.Add([]byte(text), byte(0))
	}
	for spare := range byte(50) {
		f.Add([]byte(` {"a\tb": [-0.5E+3, true, false, null, {}, []], "": "a \"long\" text\\\/\b é \u00e9\ud83d\ude00\ude00"}`), spare)
	}
	f.Fuzz(func(t *testing.T, text []byte, spare byte) {
		text = text[:min(len(text), 10_000)] // the depth that encoding/json allows
		s := Scanner{Text: text}
		got := decode(&s, int(spare))
		if s.Finish() != json.Valid(text) {
			t.Fatalf("%q: encoding/json disagrees with the error %v", text, s.Err)
		}
		if !utf8.Valid(text) {
			return // encoding/json replaces such bytes
		}
		var want any
		d := json.NewDecoder(bytes.NewReader(text))
		d.UseNumber()
		if s.Err == nil && (d.Decode(&want) != nil || !reflect.DeepEqual(got, want)) {
			t.Errorf("%q: got %#v, want %#v", text, got, want)
		}
		for _, quoted := range [][]byte{AppendString(nil, text), AppendJavaString(nil, text)} {
			if json.Unmarshal(quoted, &want) != nil || want != string(text) {
				t.Errorf("%q is written as %s", text, quoted)
			}
		}
	})
}
