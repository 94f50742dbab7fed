// Package trace defines the requests that find records by key or header, and that report what has become of a record.
// Package lookup answers them.
package trace

import "millrace/broker/base/extension"

// The limits of a request.
const (
	MaxRecords = 100
	MaxHeaders = 8
	MaxGroups  = 100
	// PreviewBytes is how much of its key, of its value, and of all its headers together a Record holds.
	PreviewBytes = 4096
)

// Newest as FindQuery.Before starts at the end of the partition. Done as an answer's Next means that nothing is left.
const (
	Newest int64 = 1<<63 - 1
	Done   int64 = -1
)

// Header is a record header.
type Header struct {
	Key   string `json:"key"`
	Value []byte `json:"value_base64"`
}

// State says whether consumers get a record. If several reasons against apply, the first in this list counts.
type State string

const (
	Aborted     State = "aborted"     // its transaction was aborted
	Uncommitted State = "uncommitted" // it is transactional, and at or above the last stable offset
	Mark        State = "mark"        // the broker wrote it to keep track of a delayed message
	Delayed     State = "delayed"     // consumers get a copy instead, once it is due
	Expired     State = "expired"
	Visible     State = "visible"
)

// Record is a stored record.
type Record struct {
	Partition   int32    `json:"partition"`
	Offset      int64    `json:"offset"`
	TimestampMs int64    `json:"timestamp"`
	State       State    `json:"state"`
	Key         []byte   `json:"key_base64"`
	Value       []byte   `json:"value_base64"`
	Headers     []Header `json:"headers,omitempty"`
	ValueBytes  int      `json:"value_bytes"`         // the full size
	Truncated   bool     `json:"truncated,omitempty"` // the key, the value or the headers exceed PreviewBytes
	// Original is the offset of the delayed message that the broker has written this record for.
	Original *int64 `json:"original_offset,omitempty"`
}

// FindCall goes to the leader of a partition.
var FindCall = extension.Call[FindQuery, FindAnswer]{Type: 104, Needs: extension.ReadTopic}

// FindQuery asks a partition for its newest records below an offset that have the key, unless it is nil, and all the headers.
type FindQuery struct {
	Partition int32    `json:"partition"`
	Key       []byte   `json:"key"`
	Headers   []Header `json:"headers,omitempty"`
	Before    int64    `json:"before"`
	Limit     int      `json:"limit"`
}

// FindAnswer answers a FindQuery. If the leader has run out of time, it has fewer records than the limit and is not Done.
type FindAnswer struct {
	Records      []Record `json:"records"` // by descending offset
	Next         int64    `json:"next"`    // Before of the next query, or Done
	Indexed      bool     `json:"indexed"`
	ScannedBytes int64    `json:"scanned_bytes"`
}

// RecordCall goes to the leader of a partition.
var RecordCall = extension.Call[RecordQuery, RecordAnswer]{Type: 105, Needs: extension.ReadTopic}

// RecordQuery asks a partition about one record.
type RecordQuery struct {
	Partition int32 `json:"partition"`
	Offset    int64 `json:"offset"`
	// Before continues the search for the latest mark of a delayed message.
	Before int64 `json:"before"`
	// ShareGroups are the groups whose state of the record is wanted.
	ShareGroups []string `json:"share_groups,omitempty"`
}

// RecordAnswer answers a RecordQuery.
type RecordAnswer struct {
	Record *Record      `json:"record"` // nil if retention has deleted it
	Delay  *Delay       `json:"delay"`
	Next   int64        `json:"next"` // Before of the next query if Delay.State is Unknown, or Done
	Groups []GroupState `json:"groups"`
}

// Unknown is the state of a Delay or a GroupState that could not be found out.
const Unknown = "unknown"

// The states of a Delay.
const (
	Waiting   = "waiting" // a recurring message waits until it is cancelled
	Released  = "released"
	Cancelled = "cancelled"
)

// Delay is what has become of a delayed message.
type Delay struct {
	State    string `json:"state"`
	Original int64  `json:"original_offset"`
	DueMs    int64  `json:"due_ms"` // of the next occurrence if the message waits
	Cron     string `json:"cron,omitempty"`
	// Copy is the offset of the released copy. For a recurring message it is that of the latest occurrence, if known.
	Copy *int64 `json:"released_offset,omitempty"`
	AtMs int64  `json:"at_ms,omitempty"` // when it was released or cancelled
}

// The states of a record in a group.
const (
	// In groups that commit offsets.
	Committed    = "committed" // the committed offset is past the record
	NotCommitted = "not_committed"

	// In share groups.
	Undelivered  = "undelivered"
	Available    = "available" // it was delivered before and can be acquired again
	Acquired     = "acquired"
	Backoff      = "backoff"   // it waits for a retry
	Blocked      = "blocked"   // it waits for an earlier record with its key
	Archiving    = "archiving" // its dead letter is being written
	Accepted     = "accepted"
	GivenUp      = "given_up" // without a dead letter that has its content
	Deleted      = "deleted"  // before the group had finished it
	TimedOut     = "expired"
	Purged       = "purged"
	PassedOver   = "passed_over" // the offset held nothing for consumers
	Finished     = "finished"    // the group no longer knows the outcome
	Filtered     = "filtered"    // by share.filter
	DeadLettered = "dead_lettered"
)

// GroupState is the state of a record in a group.
type GroupState struct {
	Group string `json:"group"`
	Type  string `json:"type"`
	State string `json:"state"`
	// Reason is rejected, delivery_limit, dead_letter_loop, unreadable or expired, for GivenUp and DeadLettered.
	Reason string `json:"reason,omitempty"`
	// Position is the committed offset, or the start offset of a share group.
	Position   *int64 `json:"position,omitempty"`
	Deliveries int    `json:"delivery_count,omitempty"`
	UntilMs    int64  `json:"until_ms,omitempty"` // the end of the lock or the back-off
	// DeadLetterTopic is set if the group has one that the caller may describe.
	DeadLetterTopic string      `json:"dead_letter_topic,omitempty"`
	DeadLetter      *DeadLetter `json:"dead_letter,omitempty"`
	Note            string      `json:"note,omitempty"` // what is unknown, and why
}

// DeadLetter says where and why a record was dead-lettered.
type DeadLetter struct {
	Topic       string `json:"topic"`
	Partition   int32  `json:"partition"`
	Offset      int64  `json:"offset"`
	TimestampMs int64  `json:"timestamp"`
	Reason      string `json:"reason"`
}
