package admin

import "iter"

const (
	maxChunkNames = 1000
	maxChunkBytes = 256 << 10
)

// nameChunks yields consecutive parts of names, each small enough for one request. Other users choose how many names
// a listing has and how long they are, so one request for all of them could exceed a broker's limits.
func nameChunks(names []string) iter.Seq[[]string] {
	return func(yield func([]string) bool) {
		for rest := names; len(rest) > 0; {
			n, bytes := 1, len(rest[0])
			for ; n < min(len(rest), maxChunkNames) && bytes+len(rest[n]) <= maxChunkBytes; n++ {
				bytes += len(rest[n])
			}
			if !yield(rest[:n:n]) {
				return
			}
			rest = rest[n:]
		}
	}
}
