package sharestate

import (
	"math"
	"sync"
	"sync/atomic"

	"github.com/twmb/franz-go/pkg/kerr"

	"millrace/broker/api/coordinator"
	"millrace/broker/base/config"
	"millrace/broker/meta"
	"millrace/net/fair"
)

// StateTopic is the internal topic that stores the state of share partitions.
const StateTopic = meta.ShareGroupState

// Options configures a Service. All fields but LeaderEpoch, Remind and Invalidate are required.
type Options struct {
	coordinator.Host
	Config  config.ShareState
	Replica func(partition int32) Replica // returns a partition of StateTopic, or nil if this broker does not lead it
	// LeaderEpoch, if set, returns the present leader epoch of a key's partition, or 0.
	LeaderEpoch func(Key) int32
	// Remind is called every remindInterval with the share partitions that have archiving records. It must not block.
	Remind func([]Key)
	// Invalidate is called with the share partitions whose state a request has replaced or deleted. The response waits for
	// done. It must not block.
	Invalidate func(keys []Key, done func())
}

// Service is the share coordinator of one broker. See the package documentation.
type Service struct {
	*coordinator.Runtime[*shard]
	opts    Options
	pruning sync.WaitGroup // the goroutines that delete records

	bytes fair.Ledger // the memory of the share partitions of all shards

	writes, fenced, prunings atomic.Int64
}

// New returns a Service. It coordinates nothing until Start is called.
func New(o Options) *Service {
	s := &Service{opts: o, bytes: fair.Ledger{Name: "share.coordinator.state.max.bytes", Size: o.Config.MaxBytes, Logger: o.Logger}}
	s.Runtime = coordinator.NewRuntime(coordinator.Options{
		Topic: StateTopic, Partitions: o.Config.TopicPartitions, Overrides: o.Config.TopicOverrides(),
		NoOp: tombstone(Key{}), // the empty group ID cannot exist
		Host: o.Host,
	}, s.newShard)
	return s
}

// Close stops the service. Waiting requests get NOT_COORDINATOR. Close can be called more than once.
func (s *Service) Close() {
	s.Runtime.Close()
	s.pruning.Wait()
}

// TopicsDeleted removes the state of the topics that no longer exist. A shard that is not active now does the same when
// it is next pruned.
func (s *Service) TopicsDeleted() {
	for sh := range s.EachLocked {
		if sh.State() == coordinator.Active {
			sh.removeDeletedTopics()
		}
	}
}

// refusal is the reason why an operation was not started.
type refusal struct {
	code    *kerr.Error
	message string // may be empty
}

var (
	badGroup          = &refusal{kerr.InvalidRequest, "The group ID must have between 1 and 32767 bytes."}
	negativePartition = &refusal{kerr.InvalidRequest, "The partition id cannot be a negative number."}
	negativeLeader    = &refusal{kerr.InvalidRequest, "The leader epoch cannot be a negative number."}
	negativeState     = &refusal{kerr.InvalidRequest, "The state epoch cannot be a negative number."}
	unknownPartition  = &refusal{code: kerr.UnknownTopicOrPartition}
	fencedLeader      = &refusal{code: kerr.FencedLeaderEpoch}
	fencedState       = &refusal{code: kerr.FencedStateEpoch}
)

// invalidate calls Options.Invalidate if there is a need, and otherwise done.
func (s *Service) invalidate(keys []Key, done func()) {
	if len(keys) == 0 || s.opts.Invalidate == nil {
		done()
		return
	}
	s.opts.Invalidate(keys, done)
}

// run calls op under the lock of k's shard, and stores the outcome in code and message. op either returns a refusal or
// has done called once, under the lock.
//
// pending counts the operations of one request, which may belong to different shards, and replies when all have ended. The
// handler must release it.
func (s *Service) run(pending *coordinator.Countdown, k Key, code *int16, message **string, op func(sh *shard, done func(*kerr.Error)) *refusal) {
	sh, refused := s.lockShard(k)
	if refused == nil {
		defer sh.Unlock()
		pending.Add()
		refused = op(sh, func(err *kerr.Error) {
			if err != nil {
				*code = err.Code
			}
			sh.AfterUnlock(pending.Release)
		})
		if refused == nil {
			return
		}
		pending.Release()
	}
	*code, *message = refused.code.Code, &refused.code.Description
	if refused.message != "" {
		*message = &refused.message
	}
	if refused == fencedLeader || refused == fencedState {
		s.fenced.Add(1)
	}
}

// lockShard locks and returns the shard of a key, unless it returns a refusal.
func (s *Service) lockShard(k Key) (*shard, *refusal) {
	switch {
	case k.Group == "" || len(k.Group) > math.MaxInt16:
		return nil, badGroup
	case k.Partition < 0:
		return nil, negativePartition
	}
	sh, err := s.LockKey(fair.Node, k.String())
	if err != nil {
		return nil, &refusal{code: err}
	}
	return sh, nil
}

// Stats is a snapshot of a Service's counts.
type Stats struct {
	Partitions int   // share partitions
	Bytes      int64 // their memory, as share.coordinator.state.max.bytes counts it
	Loading    int   // partitions of StateTopic that are being loaded

	// These count from the start of the process.
	Writes, Fenced, Prunings int64
}

// Stats returns the current counts.
func (s *Service) Stats() Stats {
	st := Stats{Bytes: s.bytes.Total(), Writes: s.writes.Load(), Fenced: s.fenced.Load(), Prunings: s.prunings.Load()}
	for sh := range s.EachLocked {
		if sh.State().InProgress() {
			st.Loading++
		} else {
			st.Partitions += len(sh.partitions)
		}
	}
	return st
}

// Refusals returns the latest refusal at the limit on share state.
func (s *Service) Refusals() []fair.Refusal { return []fair.Refusal{s.bytes.LastRefusal()} }
