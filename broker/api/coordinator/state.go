package coordinator

import "github.com/twmb/franz-go/pkg/kerr"

// State is the life cycle of a Shard. The package documentation lists the transitions.
type State int8

// The states of a Shard.
const (
	NotLeader      State = iota // another broker leads the partition, or none
	AwaitingCommit              // waiting for the high watermark to reach the log end offset
	Loading                     // the partition is being read
	Active                      // serving requests
	Failed                      // the load failed and will be retried
)

// InProgress reports whether the shard is on its way to Active.
func (s State) InProgress() bool { return s == AwaitingCommit || s == Loading }

// StateMachine is what a coordinator holds in memory for one partition. Its Shard calls all methods with the lock held.
type StateMachine interface {
	// Replay applies one committed record during a load. key and value are valid only during the call. An error fails
	// the load.
	Replay(key, value []byte) error
	// Activated is called after the last Replay of a load, when the shard begins to serve requests. The machine may arm
	// timers and append from now on.
	Activated()
	// Unload discards everything that was replayed or written, disarms all timers, and answers the waiting requests.
	// cause is the error for requests that wait for a write.
	Unload(cause *kerr.Error)
}

// TransactionalMachine is a StateMachine that uses Shard.AppendTransactional.
type TransactionalMachine interface {
	StateMachine
	// ReplayOpen is called between the last Replay and Activated with the records of the transactions that are still open,
	// in log order.
	ReplayOpen(records []OpenRecord)
}
