// Package window is the delivery state of one share group in one partition (KIP-932). It is a state machine without
// I/O, clock or lock: the caller passes the time and the batches that it has read, and stores the updates.
//
// # States
//
//	            Acquire              accept, gap
//	available ─────────► acquired ───────────────────────────────► finished
//	    ▲                 │    │                                      ▲
//	    └── backing off ◄─┘    └────────────► archiving ──────────────┘
//	    release, end of lock   reject, or release        Archive
//	                           at the delivery limit
//
// An available record that has expired becomes archiving or finished, so a back-off ends when its record expires.
// An Excluded record becomes archiving without a delivery.
// A group without a back-off never backs off.
// A group without a dead-letter topic has no archiving state; those records are finished at once, but see Limits.KeepFailed.
// A record that is finished without being accepted gets an outcome (outcomes.go).
//
// # Representation
//
// A window keeps only the unfinished records below its end offset, as runs of neighbors in the same state. The offsets
// between the runs are finished, and those from the end offset on have never been delivered.
//
//	start                                     end
//	  │acquired│   finished   │available│acquired│  not delivered yet
//
// Limits.MaxUnfinished bounds the records in the runs, apart from maxExcess records that complete a batch. Kafka bounds
// the distance from start to end instead, so that one record that is held stops its partition.
//
// # Priority levels
//
// A share partition is a Set of one window, or of one window for each priority level. To the window of a level, the
// records of other levels are like hidden records: it passes over them, and they count as finished. So a level is
// described by its start offset and its few unfinished records, whatever the backlog of the others. A record is finished
// if the window of its own level says so.
//
// Passing over offsets is not stored by itself, because it can be repeated from the log. Restore makes such offsets
// available, and the next read passes over them again.
//
// # Order by key
//
// An ordered Set delivers a record only when the finish of every earlier record with its key is stored (order.go). A finish
// that is only in memory would be lost in a failover, and the record would then follow its successor. A record that has to
// wait is blocked. It does not count towards Limits.MaxUnfinished, and becomes available when Written frees its key.
//
// The set learns the keys in the order of the offsets, and keeps a queue for each (keys.go). Nothing of that is stored. A set
// that is restored, or that has just become ordered, therefore reads its unfinished records again, whatever their state, and
// acquires none before it knows the keys of all earlier ones. The queues are shared by the windows of all levels, which
// remain separate for a while if the group has been served by priority before.
package window
