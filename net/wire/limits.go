package wire

import "fmt"

// The limits of Produce and Fetch requests. Those for names apply to all APIs.
const (
	// MaxItems bounds the elements of all arrays together. It has room for 100,000 partitions, each of another topic.
	MaxItems = 250_000
	// MaxNameBytes is the longest string that Kafka accepts.
	MaxNameBytes = 1<<15 - 1
	// MaxNameUseBytes bounds the sum of each name's length times the items that it applies to. It has room for 100,000
	// partitions with the longest topic name, a group ID and a member ID.
	MaxNameUseBytes = 64 << 20
)

// The names of the limits in a LimitError.
const (
	ItemsLimit        = "items"
	NameBytesLimit    = "name_bytes"
	NameUseBytesLimit = "name_use_bytes"
)

// LimitError is the error of a decoder for a request that exceeds a limit.
type LimitError struct {
	Limit string
	Max   int
}

func (e *LimitError) Error() string {
	return fmt.Sprintf("the request exceeds the limit %s=%d", e.Limit, e.Max)
}
