package cluster

import "millrace/tools/test/rig/plant"

// A plantedBug replaces some text in one source file. The change exists only in the run's own build of the program.
type plantedBug struct {
	workload             string // the one that can find the bug
	file, correct, wrong string
}

var plantedBugs = map[string]plantedBug{
	// Fetch does not list the aborted transactions.
	"aborts-visible": {exactlyOnce, "broker/api/data/fetchreply.go", "range e.aborted {", "range e.aborted[:0] {"},
	// The coordinator applies a delayed EndTxn to the producer's next transaction, as in the old protocol.
	"late-end-accepted": {exactlyOnce, "broker/api/txn/metadata.go", "bumps := version >= bumpingVersion\n",
		"bumps := version >= bumpingVersion\nif bumps && m.state == ongoing && p.epoch == m.epoch-1 { p.epoch++ }\n"},
	// The coordinator gives up a marker after one attempt.
	"marker-not-retried": {exactlyOnce, "broker/api/txn/markers.go", "func() { s.send(d) }", "func() { d.job.written(len(partitions)) }"},
	// A new leader restores only the start offset of a share partition.
	"accepts-forgotten": {shareGroup, "broker/api/share/stored.go", "range state.Batches {", "range state.Batches[:0] {"},
	// A record that reaches the delivery limit gets no dead letter.
	"dead-letter-dropped": {shareGroup, "broker/api/share/window/acknowledge.go", "return w.givenUp(s, LimitReached)", "return finished"},
	// The coordinator reassigns a partition without waiting until its owner has revoked it.
	"revocation-not-awaited": {groupMembers, "broker/api/group/consumerreconcile.go", "len(lost) > 0 && claimed.mayInclude(lost.has) {", "false {"},
}

func (b plantedBug) change() plant.Bug {
	return plant.Bug{File: b.file, Correct: b.correct, Wrong: b.wrong}
}
