package admin

import (
	"errors"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
)

const (
	maxChunkNames = 1000
	maxChunkBytes = 256 << 10
)

// firstChunk returns a beginning of names that is small enough for one request. Other users choose how many names
// a listing has and how long they are, so one request for all of them could exceed a broker's limits.
func firstChunk[T any](names []T, nameOf func(T) string) []T {
	n, bytes := 1, len(nameOf(names[0]))
	for ; n < min(len(names), maxChunkNames) && bytes+len(nameOf(names[n])) <= maxChunkBytes; n++ {
		bytes += len(nameOf(names[n]))
	}
	return names[:n:n]
}

func itself(name string) string { return name }

// askInParts calls ask for each chunk of items. Other users also choose the size of the answers, so it asks for each half of a
// chunk that is too large or denied. It passes a single such item to failed, and goes on with the others.
func askInParts[T any](items []T, nameOf func(T) string, ask func([]T) error, failed func(T, error)) error {
	for len(items) > 0 {
		some := firstChunk(items, nameOf)
		items = items[len(some):]
		switch err := ask(some); {
		case err == nil:
		case !tooLarge(err) && !errors.Is(err, kerr.GroupAuthorizationFailed):
			return err
		case len(some) == 1:
			failed(some[0], err)
		default:
			for half := range slices.Chunk(some, (len(some)+1)/2) {
				if err := askInParts(half, nameOf, ask, failed); err != nil {
					return err
				}
			}
		}
	}
	return nil
}

// tooLarge reports whether the broker or the client has refused a response for its size. franz-go does not export its error.
func tooLarge(err error) bool {
	return errors.Is(err, kerr.MessageTooLarge) || errors.Is(err, kerr.PolicyViolation) || errors.Is(err, kerr.InvalidRequest) ||
		err != nil && strings.Contains(err.Error(), "invalid large response size")
}
