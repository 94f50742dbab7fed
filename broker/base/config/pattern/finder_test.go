package pattern

import (
	"regexp"
	"strings"
	"testing"
)

func TestFindAgreesWithPackageRegexp(t *testing.T) {
	var f Finder
	for _, text := range []string{"", "b", "^b", "b$", "^$", `\bé+c`, "a(b|c){2,}", "(?m)^c"} {
		p, err := Compile(text)
		if err != nil {
			t.Fatal(err)
		}
		for _, s := range []string{"", "b", "abc", "ab", "aééc", "a\nc"} {
			if found, _ := f.Find(p, s, 1000); found != regexp.MustCompile(text).MatchString(s) {
				t.Errorf("%q in %q: got %v", text, s, found)
			}
		}
	}
}

func TestFindStopsAfterItsSteps(t *testing.T) {
	p, err := Compile("a*b")
	if err != nil {
		t.Fatal(err)
	}
	if _, steps := new(Finder).Find(p, strings.Repeat("a", 1000), 100); steps <= 100 || steps > 110 {
		t.Errorf("took %d steps", steps)
	}
}
