package config

import (
	"iter"
	"strings"
)

// maxTypos is the largest edit distance at which a config name is still suggested.
const maxTypos = 3

// didYouMean returns the end of an error message that suggests the row nearest to name, or "" if none is near.
func didYouMean(name string, rows []*Option) string {
	if near := nearestName(name, rows); near != "" {
		return "; did you mean " + near + "?"
	}
	return ""
}

func nearestName(name string, rows []*Option) string {
	return Nearest(name, func(yield func(string) bool) {
		for _, o := range rows {
			if !yield(o.Name) {
				return
			}
		}
	})
}

// Nearest returns the first of the candidates that are nearest to name, or "" if none is near. Case is ignored, and an
// underscore counts as a dot.
func Nearest(name string, candidates iter.Seq[string]) (nearest string) {
	normalize := func(s string) string { return strings.ReplaceAll(strings.ToLower(s), "_", ".") }
	name = normalize(name)
	limit := min(maxTypos, len(name)/3)
	for c := range candidates {
		// The length check also bounds the work that a client can cause with a long name.
		if max(len(name)-len(c), len(c)-len(name)) > limit {
			continue
		}
		if d := editDistance(name, normalize(c)); d <= limit {
			nearest, limit = c, d-1
		}
	}
	return nearest
}

// editDistance returns the Levenshtein distance between a and b, in bytes.
func editDistance(a, b string) int {
	row := make([]int, len(b)+1)
	for j := range row {
		row[j] = j
	}
	for i := range len(a) {
		diagonal := row[0]
		row[0] = i + 1
		for j := range len(b) {
			replace := diagonal
			if a[i] != b[j] {
				replace++
			}
			diagonal = row[j+1]
			row[j+1] = min(replace, row[j]+1, row[j+1]+1)
		}
	}
	return row[len(b)]
}
