package group

import (
	"cmp"
	"context"
	"log/slog"
	"math"
	"sync"
	"sync/atomic"

	"github.com/twmb/franz-go/pkg/kerr"

	"millrace/broker/api/coordinator"
	"millrace/net/fair"
	"millrace/net/server"
)

// Service is the group coordinator of one broker. See the package documentation.
//
// A shard holds the groups of one partition of the offsets topic. The embedded Runtime loads and unloads the shards.
type Service struct {
	*coordinator.Runtime[*shard]
	opts Options
	log  *slog.Logger
	// moves records which of the groups that consume a queue have changed their position. The leaders of the queue's partitions
	// ask for these changes.
	moves moveLog
	spawn func(func()) // runs a function on a new goroutine; tests replace it
	// afterDisconnect arranges for a function to run, with no lock held, once a client's connection has closed. Calling stop
	// cancels that. Tests replace it.
	afterDisconnect func(server.Client, func()) (stop func() bool)

	// Each Ledger is a limit of which every user gets a share.
	groupLedger      fair.Ledger // the number of groups in all shards
	memoryLedger     fair.Ledger // the memory of those groups
	writeQueueLedger fair.Ledger // the bytes of the records that wait to be written

	topicDeletionCount atomic.Uint64 // counts the calls of TopicsDeleted, so that work in progress can notice one
	topicCreationCount atomic.Uint64 // counts the calls of TopicsCreated, likewise
	assignmentCount    atomic.Int64  // counts computed target assignments
	promotionCount     atomic.Int64  // counts the standby members that have become the active member of an exclusive group

	lifetime    context.Context // ends at Close
	endLifetime context.CancelFunc
	running     sync.WaitGroup
}

// New returns a Service. It coordinates no groups until Start is called.
func New(o Options) *Service {
	s := &Service{opts: o, log: o.Logger, spawn: func(f func()) { go f() }}
	s.lifetime, s.endLifetime = context.WithCancel(context.Background())
	s.groupLedger = fair.Ledger{Name: "group.max.groups", Size: int64(o.Config.MaxGroups), Logger: o.Logger}
	s.memoryLedger = fair.Ledger{Name: "group.coordinator.max.bytes", Size: cmp.Or(o.Config.MaxBytes, math.MaxInt64), Logger: o.Logger}
	s.writeQueueLedger = fair.Ledger{Name: "the group coordinator's write queue", Size: maxQueuedBytes, Logger: o.Logger}
	s.afterDisconnect = func(c server.Client, f func()) func() bool { return context.AfterFunc(c.Context(), f) }
	s.Runtime = coordinator.NewRuntime(coordinator.Options{
		Topic:      OffsetsTopic,
		Partitions: o.Config.OffsetsTopicPartitions,
		Overrides: map[string]string{
			"cleanup.policy":   "compact",
			"compression.type": "producer",
		},
		// The record that a shard writes to confirm that it still leads. It has no effect, because it deletes the offset of
		// an empty group ID and topic name in partition -1, which nobody can commit.
		NoOp: offsetTombstone("", "", -1),
		Host: o.Host,
	}, s.newShard)
	return s
}

// Start starts the service. The partitions of the offsets topic that this broker leads are loaded in the background.
// Requests get COORDINATOR_LOAD_IN_PROGRESS until their partition is loaded.
func (s *Service) Start() {
	s.Runtime.Start()
	s.running.Go(s.runExpiry)
}

// Close stops the service. Waiting requests get NOT_COORDINATOR. Records that were already handed to the log may still
// be written. Close can be called more than once.
func (s *Service) Close() {
	s.endLifetime()
	s.running.Wait()
	s.Runtime.Close()
}

// lockShard locks and returns the shard of a group. The lock is fair among users: they get it in turns, and this call
// waits for the turn of u. If the group cannot be served here, lockShard takes no lock and returns the error for the client.
func (s *Service) lockShard(u fair.User, group string) (*shard, *kerr.Error) {
	if len(group) > maxStringBytes { // too long for a record's key
		return nil, kerr.InvalidGroupID
	}
	return s.LockKey(u, group)
}

// lockGroup is like lockShard, and also returns the group, or nil if the group does not exist. The shard is locked in
// both cases. All callers of lockGroup share the turns of one user, fair.Node.
func (s *Service) lockGroup(id string) (*shard, *group, *kerr.Error) {
	sh, err := s.lockShard(fair.Node, id)
	if err != nil {
		return nil, nil, err
	}
	return sh, sh.groups[id], nil
}

// lockClassic is like lockShard for a request of a member of the classic protocol, and also returns the membership that
// serves the request. If the group does not exist or cannot have such a member, the error is UNKNOWN_MEMBER_ID. After an
// error the shard is not locked.
func (s *Service) lockClassic(u fair.User, id string) (*shard, classicServer, *kerr.Error) {
	if id == "" {
		return nil, nil, kerr.InvalidGroupID
	}
	sh, err := s.lockShard(u, id)
	if err != nil {
		return nil, nil, err
	}
	g := sh.groups[id]
	if g != nil && g.deleting {
		sh.Unlock()
		return nil, nil, kerr.CoordinatorNotAvailable
	}
	if g != nil {
		if m, ok := g.membership.(classicServer); ok {
			return sh, m, nil
		}
	}
	sh.Unlock()
	return nil, nil, kerr.UnknownMemberID
}
