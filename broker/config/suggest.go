package config

import "strings"

// maxTypos is the largest edit distance at which a config name is still suggested.
const maxTypos = 3

// didYouMean returns the end of an error message that suggests the row nearest to name, or "" if none is near.
func didYouMean(name string, rows []*Option) string {
	if near := nearestName(name, rows); near != "" {
		return "; did you mean " + near + "?"
	}
	return ""
}

// nearestName returns the name in rows that is nearest to name, or "" if none is near. Case is ignored, and an
// underscore counts as a dot.
func nearestName(name string, rows []*Option) (nearest string) {
	name = strings.ReplaceAll(strings.ToLower(name), "_", ".")
	limit := min(maxTypos, len(name)/3)
	for _, o := range rows {
		// The length check also bounds the work that a client can cause with a long name.
		if max(len(name)-len(o.Name), len(o.Name)-len(name)) > limit {
			continue
		}
		if d := editDistance(name, o.Name); d <= limit {
			nearest, limit = o.Name, d-1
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
