package group

// State is the state of a group. The names are Kafka's.
type State int8

const (
	Empty State = iota
	PreparingRebalance
	CompletingRebalance
	Stable
	Dead

	// The heartbeat protocols (consumer, share and streams) have these states besides Empty and Stable.
	Assigning   // the target assignment is older than the group epoch
	Reconciling // members have yet to reach the target assignment
	NotReady    // the topics of a streams group are missing or unsuitable
)

func (s State) String() string {
	return [...]string{"Empty", "PreparingRebalance", "CompletingRebalance", "Stable", "Dead", "Assigning", "Reconciling", "NotReady"}[s]
}
