package group

// State is the state of a group. The names are Kafka's.
type State int8

const (
	Empty State = iota
	PreparingRebalance
	CompletingRebalance
	Stable
	Dead

	// The heartbeat protocols have these states besides Empty and Stable.
	Assigning   // the target assignment is older than the group epoch
	Reconciling // members have yet to reach the target assignment
	NotReady    // the topics of a streams group are missing or unsuitable
)

func (s State) String() string {
	switch s {
	case Empty:
		return "Empty"
	case PreparingRebalance:
		return "PreparingRebalance"
	case CompletingRebalance:
		return "CompletingRebalance"
	case Stable:
		return "Stable"
	case Assigning:
		return "Assigning"
	case Reconciling:
		return "Reconciling"
	case NotReady:
		return "NotReady"
	}
	return "Dead"
}
