// Package namelist divides the names that a listing has returned into requests. Other users choose how many names there are
// and how long they are, so one request for all of them could exceed a broker's limits.
package namelist

import "iter"

const (
	maxNames = 1000
	maxBytes = 256 << 10
)

// Chunks yields consecutive parts of names, each small enough for one request.
func Chunks(names []string) iter.Seq[[]string] {
	return func(yield func([]string) bool) {
		for rest := names; len(rest) > 0; {
			n, bytes := 1, len(rest[0])
			for ; n < min(len(rest), maxNames) && bytes+len(rest[n]) <= maxBytes; n++ {
				bytes += len(rest[n])
			}
			if !yield(rest[:n:n]) {
				return
			}
			rest = rest[n:]
		}
	}
}
