package api

import (
	"fmt"
	"strings"
	"testing"
)

func TestAMistakeInAQueryIsRefusedInsteadOfIgnored(t *testing.T) {
	read := func(query string) error {
		p := parseParameters(query, "limit order key partition")
		p.integer("limit", 5, 1, 10)
		p.choice("order", "oldest", "newest")
		p.text("key")
		p.partitions()
		return p.invalid
	}
	longest := "key=" + strings.Repeat("k", maxNameBytes)
	for _, query := range []string{"", "limit=1&order=newest", "limit=10&key=", "partition=0&partition=2147483647", longest} {
		if err := read(query); err != nil {
			t.Errorf("%.40s: %v", query, err)
		}
	}
	for _, query := range []string{
		"lim=1", "limit=", "limit=0", "limit=11", "limit=1&limit=1", "order=", "order=new", "key=%ff", "key=%z", longest + "k",
		"partition=-1", "partition=4294967296",
	} {
		if read(query) == nil {
			t.Errorf("%.40s is accepted", query)
		}
	}
}

func TestTheListsOfADescriptionArePaged(t *testing.T) {
	for query, want := range map[string]string{"": "[1 2 3]", "limit=2": "[1 2]", "skip=2&limit=2": "[3]", "skip=9": "[]", "skip=-1": ""} {
		p := parseParameters(query, "skip limit")
		if got := pageOf(&p, []int{1, 2, 3}); (p.invalid != nil) != (want == "") || want != "" && fmt.Sprint(got) != want {
			t.Errorf("%q gives %v, %v", query, got, p.invalid)
		}
	}
}
