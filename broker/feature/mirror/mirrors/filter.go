package mirrors

import (
	"slices"
	"strings"
)

// Filter selects names by patterns, in which * stands for any text. The zero value selects every name.
type Filter struct {
	Include []string `json:"include,omitempty"`
	Exclude []string `json:"exclude,omitempty"`
}

// IsZero reports whether f has no pattern.
func (f Filter) IsZero() bool { return len(f.Include)+len(f.Exclude) == 0 }

// Matches reports whether f selects a name.
func (f Filter) Matches(name string) bool {
	matches := func(pattern string) bool { return match(pattern, name) }
	return (len(f.Include) == 0 || slices.ContainsFunc(f.Include, matches)) && !slices.ContainsFunc(f.Exclude, matches)
}

// Literals returns the selected names that f spells out.
func (f Filter) Literals() (names []string) {
	for _, pattern := range f.Include {
		if !strings.Contains(pattern, "*") && f.Matches(pattern) && !slices.Contains(names, pattern) {
			names = append(names, pattern)
		}
	}
	return names
}

func match(pattern, name string) bool {
	part, pattern, more := strings.Cut(pattern, "*")
	if !more {
		return name == part
	}
	name, ok := strings.CutPrefix(name, part)
	for ok {
		part, pattern, more = strings.Cut(pattern, "*")
		if !more {
			return strings.HasSuffix(name, part)
		}
		_, name, ok = strings.Cut(name, part)
	}
	return false
}
