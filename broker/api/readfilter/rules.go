package readfilter

import (
	"context"

	"millrace/net/fair"
	"millrace/replication"
	"millrace/segment/batch"
)

// Verdict says whether consumers may see a record, or why not. If several reasons apply, the first in this list counts.
type Verdict uint8

const (
	Visible   Verdict = iota
	Mark              // the broker wrote the record for its own use
	Waiting           // consumers get a later copy of the record instead
	Filtered          // the record is not meant for this reader
	Undecided         // the rules cannot tell; Fetch hides the record, and a share group delivers it
	Expired           // the record is too old
	// Postponed means that the rules cannot be applied now. The caller must end its read before the record, and
	// draw no conclusion about it. See Judge.Awaited.
	Postponed
)

func (v Verdict) String() string {
	return [...]string{"visible", "mark", "waiting", "filtered", "undecided", "expired", "postponed"}[v]
}

// Rules decide which records one kind of reader sees. They must be comparable, and a record that they have hidden must stay hidden
// under all equal Rules. Any goroutine may use them.
type Rules interface {
	// Batch judges a batch by its header. If whole is set, v holds for all its records. Otherwise each needs a Judge.
	Batch(b batch.Batch, nowMs int64) (v Verdict, whole bool)
	NewJudge(*replication.Partition, fair.User) Judge
}

// A Judge applies Rules to the records of one read. It belongs to one goroutine, which holds a decompression slot and is no event loop.
type Judge interface {
	// Record judges one record of b. work is its cost, as the number of bytes that take as long to scan.
	Record(b batch.Batch, rec *batch.Record, nowMs int64) (v Verdict, work int)
	// Awaited returns what the last record was postponed for. It returns nil if the next read can judge the record at once.
	Awaited() Awaited
}

// Awaited is an answer without which a record cannot be judged. Any goroutine may use it.
type Awaited interface {
	// Pending reports whether the answer is still missing. It does not block.
	Pending() bool
	// Await reports whether the answer has come before the context has ended. The caller must hold no decompression slot.
	Await(context.Context) bool
}

// ShowAll are the Rules that hide no record.
type ShowAll struct{}

func (ShowAll) Batch(batch.Batch, int64) (Verdict, bool)                { return Visible, true }
func (ShowAll) NewJudge(*replication.Partition, fair.User) Judge        { return ShowAll{} }
func (ShowAll) Record(batch.Batch, *batch.Record, int64) (Verdict, int) { return Visible, 0 }
func (ShowAll) Awaited() Awaited                                        { return nil }
