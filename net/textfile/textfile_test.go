package textfile

import (
	"fmt"
	"strings"
	"testing"
)

func TestDecodeRemovesWhatIsHarmlessAndNamesTheLineOfTheRest(t *testing.T) {
	for in, want := range map[string]string{
		"\ufeffa\r\n\ufeff\ufeffb\rc\n": "a\nb\nc\n",
		"# f\xfcr\nä":                   "# f\xfcr\nä",
		"\xff\xfea\x00":                 "line 1 is in UTF-16",
		"\xfe\xff\x5b\xc6":              "line 1 is in UTF-16",
		"a\r\nb\x00=\x00":               "line 2 is in UTF-16",
		"a\r# end\ufeffb":               "line 2 has the invisible character U+FEFF",
		"# a\u2028b":                    "line 1 has the invisible character U+2028",
	} {
		if got, err := Decode(in); err == nil && got != want || err != nil && !strings.HasPrefix(err.Error(), want) {
			t.Errorf("%q: got %q, %v, want %q", in, got, err, want)
		}
	}
}

func TestInvisibleAndForeignCharactersAreFound(t *testing.T) {
	for in, want := range map[string]string{
		"a b\t.c": "<nil>", "a\u00a0": "invisible character U+00A0", "\u200ba": "invisible", "a\u00ad": "invisible", "a\u3164": "invisible",
		"a\x1b": "invisible", "f\xfcr": "not in UTF-8", "\u0430": "U+0430, which is not ASCII",
	} {
		if got := fmt.Sprint(CheckASCII(in)); !strings.Contains(got, want) {
			t.Errorf("%q: got %s, want %s", in, got, want)
		}
	}
	if err := CheckVisible("CN=Jörg 山田"); err != nil {
		t.Error(err)
	}
}

func FuzzDecode(f *testing.F) {
	f.Add("\ufeffa\r\r\n\ufeffb\xff")
	f.Fuzz(func(t *testing.T, content string) {
		text, _ := Decode(content)
		if again, err := Decode(text); err != nil || again != text || strings.ContainsAny(text, "\r\x00\ufeff") {
			t.Errorf("%q became %q, and then %q, %v", content, text, again, err)
		}
	})
}
