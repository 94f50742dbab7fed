package coll

import (
	"fmt"
	"strings"
)

// SplitTrimmed returns the parts of text that are not blank, without the spaces around them.
func SplitTrimmed(text, separator string) (parts []string) {
	for part := range strings.SplitSeq(text, separator) {
		if part = strings.TrimSpace(part); part != "" {
			parts = append(parts, part)
		}
	}
	return parts
}

// JoinFirst joins the first n names, and counts the others.
func JoinFirst(names []string, separator string, n int) string {
	if len(names) <= n {
		return strings.Join(names, separator)
	}
	return fmt.Sprintf("%s and %d more", strings.Join(names[:n], separator), len(names)-n)
}
