package outcome

// Outcome says why a record was finished. The values are stored, so new ones go at the end.
type Outcome int8

// The outcomes.
const (
	Accepted     Outcome = iota
	Rejected             // by a member
	LimitReached         // its last delivery has failed
	Loop                 // its dead letter would have returned to a topic that the record has been in
	Unreadable           // it could not be read for its dead letter
	Deleted              // by retention or DeleteRecords, before the group had finished it
	// DeletedOrAccepted is Deleted in a group that consumes by priority, for an offset that only some levels had finished.
	// The level of a deleted record is unknown.
	DeletedOrAccepted
	Expired
	Purged
	PurgedOrAccepted // like DeletedOrAccepted
	Filtered
	PassedOver // the offset holds nothing for consumers, such as an aborted record or the original of a delayed message
	// Count is the number of outcomes.
	Count
)

// class selects one of the lists of a History.
type class int8

const (
	lost class = iota
	deadLettered
	discarded // dropped on purpose
	passed
	classes
)

var outcomes = [Count]struct {
	name  string
	class class
}{
	Accepted:          {"accepted", passed},
	Rejected:          {"rejected", lost},
	LimitReached:      {"delivery_limit", lost},
	Loop:              {"dead_letter_loop", lost},
	Unreadable:        {"unreadable", lost},
	Deleted:           {"deleted", lost},
	DeletedOrAccepted: {"deleted", lost},
	Expired:           {"expired", discarded},
	Purged:            {"purged", discarded},
	PurgedOrAccepted:  {"purged", discarded},
	Filtered:          {"filtered", passed},
	PassedOver:        {"passed_over", passed},
}

// String returns the name of the outcome in logs, metrics and traces.
func (o Outcome) String() string { return outcomes[o].name }

// Lost reports whether a record with this outcome and no dead letter is lost unintentionally.
func (o Outcome) Lost() bool { return outcomes[o].class == lost }

// Discarded reports whether the outcome drops a record on purpose.
func (o Outcome) Discarded() bool { return outcomes[o].class == discarded }

func (o Outcome) deleted() bool {
	return o == Deleted || o == DeletedOrAccepted || o == Purged || o == PurgedOrAccepted
}

// Range is the outcome of the offsets from First to Last.
type Range struct {
	First, Last int64
	Outcome     Outcome
	// DeadLetter means that the records have dead letters. With Deleted or Unreadable, those lack the records' content.
	DeadLetter bool
}

// Len returns the number of offsets.
func (r Range) Len() int64 { return r.Last - r.First + 1 }

// Kept reports whether the records have dead letters with everything that the group copies.
func (r Range) Kept() bool { return r.DeadLetter && !r.Outcome.deleted() && r.Outcome != Unreadable }

func (r Range) class() class {
	if r.Kept() && r.Outcome.Lost() {
		return deadLettered
	}
	return outcomes[r.Outcome].class
}

// joins reports whether next continues r.
func (r Range) joins(next Range) bool {
	return r.Last+1 == next.First && r.Outcome == next.Outcome && r.DeadLetter == next.DeadLetter
}

// Append appends r to ranges, or extends the last of them with it.
func Append(ranges []Range, r Range) []Range {
	if n := len(ranges); n > 0 && ranges[n-1].joins(r) {
		ranges[n-1].Last = r.Last
		return ranges
	}
	return append(ranges, r)
}
