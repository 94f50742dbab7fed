package pattern

import (
	"context"
	"errors"
	"regexp"
	"strings"
	"testing"

	"millrace/net/fair"
)

func TestCostlyPatternsAreRefusedWithTheirLimit(t *testing.T) {
	for want, text := range map[string]string{
		"8192 bytes":            strings.Repeat("a", MaxBytes+1),
		"10000 instructions":    "(?:" + strings.Repeat("ab", 1500) + "){1000}",
		"16 Unicode classes":    strings.Repeat(`\pL`, 2000),
		"2 ranges beyond ASCII": "(?si)" + strings.Repeat("[B-\U0001e942]", 2) + `[B-\x{1e942}]`,
	} {
		_, err := Compile(text)
		if !errors.As(err, new(LimitError)) || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want the limit of %s", err, want)
		}
	}
}

func TestSearchEndsAtItsLimitAndWithItsClient(t *testing.T) {
	ctx, leave := context.WithCancel(t.Context())
	s, err := Begin(ctx, fair.Node, "a*")
	if err != nil || !s.Match("aa") {
		t.Fatal(err)
	}
	leave()
	if s.Match("aa") || !errors.Is(s.End(), context.Canceled) {
		t.Error("the search went on without its client")
	}
	s, err = Begin(t.Context(), fair.Node, "(?:.*a){1000}")
	if err != nil {
		t.Fatal(err)
	}
	s.machine.stepsLeft = 1_000_000
	if s.Match(strings.Repeat("a", 1<<20)) || s.machine.stepsLeft < -MaxInstructions || !errors.As(s.End(), new(LimitError)) {
		t.Errorf("the search has %d steps left and no error", s.machine.stepsLeft)
	}
}

func FuzzMatchAgreesWithRegexp(f *testing.F) {
	for _, text := range []string{
		"", "t|t[13]", `^a.*\b-\d{2,3}$`, `(?i)ORDERS(\.v\d)?`, `\Qa.b`, `(a*)*b?`, `[^a]+`, `(?s).\B.`, `(?m)a$\n^b`, `\pL{2}`, `a{0}`, `(|a){2,}`, `[^\x00-\x{10FFFF}]`,
	} {
		for _, name := range []string{"", "t", "t3", "t33", "ab-12", "orders.v1", "a.b", "aaa", "é\xff", "a\nb", "éa"} {
			f.Add(text, name)
		}
	}
	f.Fuzz(func(t *testing.T, text, name string) {
		p, err := Compile(text)
		if err != nil {
			return
		}
		tree, _ := parse(text)
		if got, bound := len(p.prog.Inst), instructions(tree)+2; got > bound { // with the instructions that fail and accept
			t.Errorf("%q has %d instructions, more than the bound of %d", text, got, bound)
		}
		re := regexp.MustCompile(text)
		re.Longest()
		at := re.FindStringIndex(name)
		if got, want := newMachine(p.prog, MaxSearchSteps).match(name), at != nil && at[1]-at[0] == len(name); got != want {
			t.Errorf("%q on %q: got %v, want %v", text, name, got, want)
		}
	})
}
