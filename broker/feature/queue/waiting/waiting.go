// Package waiting defines the requests that list and cancel the delayed messages of a partition, and the one that purges it.
package waiting

// Limits of a request.
const (
	MaxListed    = 1000
	MaxCancelled = 1000
	// PreviewBytes is how much of a key, a value and all headers together a Message holds.
	PreviewBytes = 1024
)

// Message is a delayed message that has been neither released nor cancelled.
type Message struct {
	Partition  int32    `json:"partition"`
	Offset     int64    `json:"offset"` // at which it was produced; identifies the message in its partition
	DueMs      int64    `json:"due_ms"`
	Cron       string   `json:"cron,omitempty"`
	Key        []byte   `json:"key_base64"`
	Value      []byte   `json:"value_base64"`
	Headers    []Header `json:"headers,omitempty"`
	KeyBytes   int      `json:"key_bytes"` // the full sizes
	ValueBytes int      `json:"value_bytes"`
}

// Header is a header of a Message.
type Header struct {
	Key   string `json:"key"`
	Value []byte `json:"value_base64"`
}

// ListQuery asks a partition for its first Limit messages whose due time and offset are not below DueMs and Offset.
type ListQuery struct {
	Partition int32 `json:"partition"`
	DueMs     int64 `json:"due_ms"`
	Offset    int64 `json:"offset"`
	Limit     int   `json:"limit"`
}

// ListAnswer answers a ListQuery.
type ListAnswer struct {
	Waiting  int64     `json:"waiting"` // all of the partition's messages
	Messages []Message `json:"messages"`
}

// CancelQuery names messages of a partition by their offsets. Its answer is one Outcome for each.
type CancelQuery struct {
	Partition int32   `json:"partition"`
	Offsets   []int64 `json:"offsets"`
}

// State is what has become of a message that was to be cancelled.
type State string

const (
	// Cancelled means that the message will not be released (again, if it recurs), because of this or an earlier request.
	Cancelled State = "cancelled"
	// Released means that the release came first.
	Released State = "released"
	// NotWaiting means that no such message waits, and that no recent mark says why. The record may not be delayed, or be
	// in a transaction that has not committed.
	NotWaiting State = "not_waiting"
)

// Outcome is the result of cancelling one message.
type Outcome struct {
	Partition      int32 `json:"partition"`
	Offset         int64 `json:"offset"`
	State          State `json:"state"`
	ReleasedOffset int64 `json:"released_offset,omitempty"` // of the released copy
}

// PurgeQuery names the partition that is to drop all records, including its waiting messages.
type PurgeQuery struct {
	Partition int32 `json:"partition"`
	// TopicID keeps a repeated request from purging a new topic with the same name.
	TopicID []byte `json:"topic_id"`
}

// PurgeAnswer says that all in-sync replicas have dropped the records below StartOffset.
type PurgeAnswer struct {
	Partition   int32 `json:"partition"`
	StartOffset int64 `json:"start_offset"`
}
