package quorum

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"time"
)

// NodeID is a node's node.id.
type NodeID int32

// NoNode stands for a node that is not known.
const NoNode NodeID = -1

// Epoch is a leader epoch of the metadata log, which is a Raft term.
type Epoch int32

// Limits in bytes.
const (
	// MaxBatchBytes bounds a proposed batch. Kafka's metadata log has the same limit.
	MaxBatchBytes = 8 << 20
	// MaxFrameBytes bounds a frame, which is a message between two nodes. A Transport must refuse a larger one before it
	// allocates memory for it.
	MaxFrameBytes = MaxBatchBytes + 64<<10
	// MaxSnapshotBytes bounds a snapshot.
	MaxSnapshotBytes = 1 << 30
)

// TickInterval is the time that one call of Core.Tick stands for.
const TickInterval = 20 * time.Millisecond

// ticks is a time since the start of a Core, or a duration, in units of TickInterval.
type ticks int64

func toTicks(d time.Duration) ticks { return ticks(d / TickInterval) }

// Intervals and time-outs, in ticks.
const (
	heartbeatTicks = 5   // the interval of a leader's heartbeats
	electionTicks  = 25  // the default of Config.ElectionTimeout; the actual time-out is random, and at most twice that
	campaignTicks  = 3   // if the leader refuses connections, the voters campaign one after another at this interval
	helloTicks     = 10  // the interval of the hello frames with which a node announces itself to the voters
	silenceTicks   = 50  // a peer that has sent no frame for this long counts as absent
	warningTicks   = 500 // the interval at which a warning is repeated
	idleEntryTicks = 500 // a leader that has appended no entry for this long appends an empty one
)

// electionsPerStall is the number of election time-outs without a completed write after which storage counts as stalled.
const electionsPerStall = 4

// A proposal that fails has an error that matches either ErrRejected or ErrUnknownOutcome.
var (
	// ErrRejected means that the proposal was not appended to the log and will never be committed.
	ErrRejected = errors.New("proposal rejected")
	// ErrNotLeader means that this node is not the active leader in the given epoch, or is handing its leadership
	// over. It matches ErrRejected.
	ErrNotLeader = fmt.Errorf("%w: not the active leader of the metadata quorum", ErrRejected)
	// ErrChangePending means that an earlier membership change has not been applied yet. It matches ErrRejected.
	ErrChangePending = fmt.Errorf("%w: another membership change is in progress", ErrRejected)
	// ErrUnknownOutcome means that the proposal may be committed now or later, or never.
	ErrUnknownOutcome = errors.New("outcome of the proposal is unknown")
)

var (
	// ErrMalformedFrame means that received bytes are not a valid frame. The connection should be closed.
	ErrMalformedFrame = errors.New("malformed quorum frame")
	// ErrClosed means that the Node was closed.
	ErrClosed = errors.New("metadata quorum closed")
)

// Config configures one member of a quorum.
type Config struct {
	NodeID NodeID
	// Voters are the nodes of controller.quorum.voters, in any order. A node that is not among them is a learner.
	// This field is used only until a list of voters is recorded in the log; that list then replaces it. If the field is empty,
	// the node joins an existing quorum, whose voters it learns through Core.Suggest.
	Voters []NodeID
	// RecordVoters makes a leader record the list of voters in the log at once. It is for a node whose Voters will be
	// empty at later starts.
	RecordVoters bool
	// FoundingError, if not nil, forbids this node to found a quorum, that is, to bootstrap a new one. The node may still join
	// a quorum, but stops with this error if it would be the founder. It is for a caller that knows that the cluster has
	// existed before.
	FoundingError error
	// Addresses has the addresses of Voters, where they are known.
	Addresses map[NodeID]string
	// Directory is the directory.id of the log dir with the metadata log. The node sends it to its peers and reports it,
	// but no check depends on it.
	Directory [16]byte
	// SnapshotBytes is how many bytes of batches are applied between two snapshots. 0 means 20 MiB, the default of
	// Kafka's metadata.log.max.record.bytes.between.snapshots.
	SnapshotBytes int64
	// RetainedBytes bounds the entries that a leader keeps in memory for a member that is catching up. 0 means 256 MiB.
	RetainedBytes int64
	// RestartWait bounds how long the voters wait for absent voters before the first election after their start. The
	// wait begins at the moment at which a majority is present.
	//
	// A present voter may have lost committed entries in a rollback of its disk, and only an absent voter may still have
	// them. An election without the absent voter would then undo those commits. 0 means no wait, and accepts that risk.
	RestartWait time.Duration
	// ElectionTimeout is the shortest time for which a voter waits to hear from its leader, and a leader waits to hear from
	// a majority. A learner waits twice as long, and storage counts as stalled after four times as long. The default, which is
	// also the minimum, is 500 ms. A longer time does not delay an election among voters that know no leader, as after a start
	// or when the leader refuses connections.
	ElectionTimeout time.Duration
	Logger          *slog.Logger // nil: slog.Default
}

// normalized checks c and returns it with sorted voters, and with the defaults of SnapshotBytes and Logger. The other
// defaults are applied where the fields are used.
func (c Config) normalized() (Config, error) {
	c.Voters = slices.Sorted(slices.Values(c.Voters))
	hasNegativeVoter := len(c.Voters) > 0 && c.Voters[0] < 0
	hasRepeatedVoter := len(slices.Compact(slices.Clone(c.Voters))) != len(c.Voters)
	switch {
	case c.NodeID < 0:
		return c, fmt.Errorf("node ID %d is negative", c.NodeID)
	case len(c.Voters) > maxMembers:
		return c, fmt.Errorf("the quorum can have at most %d voters, not %d", maxMembers, len(c.Voters))
	case hasNegativeVoter || hasRepeatedVoter:
		return c, fmt.Errorf("voters %v contain a negative or repeated node ID", c.Voters)
	}
	for node, address := range c.Addresses {
		if len(address) > maxAddressBytes {
			return c, fmt.Errorf("the address of voter %d is longer than %d bytes", node, maxAddressBytes)
		}
	}
	if c.SnapshotBytes <= 0 {
		c.SnapshotBytes = 20 << 20
	}
	c.Logger = cmp.Or(c.Logger, slog.Default())
	return c, nil
}

// electionTimeoutTicks returns ElectionTimeout in ticks.
func (c Config) electionTimeoutTicks() ticks { return max(toTicks(c.ElectionTimeout), electionTicks) }

// isSoleVoter reports whether this node is configured as the only voter.
func (c Config) isSoleVoter() bool { return len(c.Voters) == 1 && c.Voters[0] == c.NodeID }

// Leadership is what a node knows about the quorum's leader.
type Leadership struct {
	Leader NodeID // NoNode if none is known
	Epoch  Epoch
	// Active is set if this node is the leader and has applied a batch of Epoch, and therefore every batch that an
	// earlier leader has committed. Only then is its state up to date, so only then may it build proposals from that state.
	Active bool
}
