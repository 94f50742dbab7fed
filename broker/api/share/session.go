package share

import (
	"maps"
	"math"
	"slices"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/broker/api/share/window"
	"millrace/broker/base/extension/workers"
	"millrace/net/fair"
	"millrace/net/server"
	"millrace/net/wait"
	"millrace/replication/election"
)

// The session epochs with a meaning of their own.
const (
	initialEpoch = 0
	finalEpoch   = -1
)

// maxUnknownPartitions bounds the partitions of a session that do not exist. They cannot simply be left out: this
// broker's metadata may be behind, and the client does not name a partition twice.
const maxUnknownPartitions = 1000

// Estimates of memory, in bytes.
const (
	sessionBytes          = 1024
	sessionPartitionBytes = 384  // includes the partition's watch, and its entry in a fetch that waits
	partitionBytes        = 2048 // a share partition with few records in flight
	windowStepBytes       = 1024 // the unit in which larger windows are charged
)

// sessionKey identifies a session in its group. It includes the principal, so that no other can use or replace it.
type sessionKey struct{ principal, member string }

// session is the share session of one member.
type session struct {
	group  string
	key    sessionKey
	user   fair.User
	worker workers.Identity
	// owner holds the member's locks. A session that replaces another inherits it.
	owner window.Owner
	done  chan struct{} // closed when the session has ended or was replaced
	// sessionless means that the session is temporary, and serves one request. See Service.withoutSession.
	sessionless  bool
	waits        bool          // that request is a fetch in Service.waiting
	lockDuration time.Duration // of that request's renewals, or 0 for the group's
	reason       string        // for that request's releases and rejections

	partitions atomic.Pointer[[]election.PartitionID] // sorted and immutable
	fetches    atomic.Int32                           // that have or await their turn
	lastTurn   atomic.Pointer[chan struct{}]          // closed when the latest function given to inTurn has returned
	watches    watchSet

	// Guarded by Service.mu.
	epoch       int32 // of the next request
	cancelClose func()
	slot, bytes fair.Holding
}

func (x *session) ended() bool { return wait.IsClosed(x.done) }

// inTurn calls f on a new goroutine, when the functions of all earlier calls have returned. f may use x.watches.
func (x *session) inTurn(f func()) {
	done := make(chan struct{})
	previous := x.lastTurn.Swap(&done)
	go func() {
		defer close(done)
		if previous != nil {
			<-*previous
		}
		f()
	}()
}

// openSession starts a session that ends with conn. It replaces an earlier session of the member.
func (s *Service) openSession(groupID string, worker workers.Identity, conn *server.Conn) (*session, failure) {
	s.mu.Lock()
	defer s.mu.Unlock()
	x := &session{group: groupID, key: sessionKey{worker.User, worker.ID}, user: conn.User(), worker: worker, done: make(chan struct{}), epoch: 1}
	x.partitions.Store(new([]election.PartitionID))
	if old := s.session(groupID, x.key); old != nil {
		x.owner, x.user = old.owner, old.user
		x.slot, x.bytes, old.slot, old.bytes = old.slot, old.bytes, x.slot, x.bytes
		s.detach(old)
	} else {
		err := s.admit(x)
		if err != nil {
			s.counters.refusedSessions.Add(1)
			return nil, newFailure(kerr.ShareSessionLimitReached, err.Error())
		}
		s.lastOwner++
		x.owner = s.lastOwner
	}
	s.ensureGroup(groupID).sessions[x.key] = x
	s.sessions++
	x.cancelClose = conn.OnClose(func() { go s.endSession(x) })
	return x, failure{}
}

// admit counts a new session against its user's shares. Service.mu must be held.
func (s *Service) admit(x *session) error {
	s.slots.Size = int64(s.opts.Image().Config.Groups.MaxShareSessions)
	err := s.slots.Grow(&x.slot, x.user, 1, 0)
	if err == nil {
		err = s.bytes.Grow(&x.bytes, x.user, x.size(0), 0)
	}
	if err != nil {
		s.slots.Release(&x.slot)
	}
	return err
}

// size returns the memory of the session with the given number of partitions.
func (x *session) size(partitions int) int64 {
	return int64(sessionBytes + len(x.group) + partitions*sessionPartitionBytes)
}

// setPartitions replaces the partitions of a session, unless its user's share has no room for them.
func (s *Service) setPartitions(x *session, ids []election.PartitionID) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if x.ended() {
		return nil
	}
	size := x.size(len(ids))
	if x.fetches.Load() > 0 { // that fetch still has the earlier partitions
		size = max(size, x.bytes.Amount)
	}
	if size > x.bytes.Amount {
		err := s.bytes.Grow(&x.bytes, x.user, size-x.bytes.Amount, 0)
		if err != nil {
			return err
		}
	}
	s.bytes.Set(&x.bytes, fair.Holding{User: x.user, Amount: size})
	x.partitions.Store(&ids)
	return nil
}

// session returns the session of a member, or nil. Service.mu must be held.
func (s *Service) session(groupID string, key sessionKey) *session {
	if g := s.groups[groupID]; g != nil {
		return g.sessions[key]
	}
	return nil
}

// continueSession checks the epoch of a request that does not open a session.
func (s *Service) continueSession(c server.Client, groupID, member string, epoch int32) (*session, failure) {
	s.mu.Lock()
	defer s.mu.Unlock()
	x := s.session(groupID, sessionKey{c.Principal.Name, member})
	switch {
	case epoch == initialEpoch:
		return nil, failureOf(kerr.InvalidShareSessionEpoch)
	case x == nil:
		return nil, failureOf(kerr.ShareSessionNotFound)
	case epoch == finalEpoch:
	case epoch != x.epoch:
		return nil, failureOf(kerr.InvalidShareSessionEpoch)
	default:
		x.epoch = x.epoch%math.MaxInt32 + 1
	}
	return x, failure{}
}

// detach removes a session from its group. Service.mu must be held.
func (s *Service) detach(x *session) {
	delete(s.groups[x.group].sessions, x.key)
	s.slots.Release(&x.slot)
	s.bytes.Release(&x.bytes)
	s.sessions--
	s.forgetWorker(x)
	x.cancelClose()
	close(x.done)
	x.inTurn(x.watches.release) // a later fetch sees that the session has ended, and enlists nothing
}

// endSession ends a session and releases its locks, unless it has ended or was replaced.
func (s *Service) endSession(x *session) {
	s.mu.Lock()
	if x.ended() {
		s.mu.Unlock()
		return
	}
	s.detach(x)
	g := s.groups[x.group]
	partitions := slices.Collect(maps.Values(g.partitions)) // the member may hold locks in partitions that it has forgotten
	s.removeIfEmpty(x.group, g)
	s.mu.Unlock()
	for _, p := range partitions {
		p.update(func(w *window.Set) { w.ReleaseAll(x.owner, time.Now()) })
	}
}

// updateSession adds the partitions that req names to the session and removes those that it forgets. It returns the
// partitions that are new.
func (s *Service) updateSession(x *session, req *kmsg.ShareFetchRequest) (added map[election.PartitionID]bool, refusal failure) {
	all := *x.partitions.Load()
	added = map[election.PartitionID]bool{}
	for _, t := range req.Topics {
		for _, p := range t.Partitions {
			id := election.PartitionID{Topic: t.TopicID, Index: p.Partition}
			if _, found := slices.BinarySearchFunc(all, id, election.PartitionID.Compare); !found {
				added[id] = true
			}
		}
	}
	if len(added) == 0 && len(req.ForgottenTopicsData) == 0 {
		return nil, failure{}
	}
	forgotten := map[election.PartitionID]bool{}
	for _, t := range req.ForgottenTopicsData {
		for _, index := range t.Partitions {
			forgotten[election.PartitionID{Topic: t.TopicID, Index: index}] = true
		}
	}
	ids := slices.AppendSeq(slices.Clone(all), maps.Keys(added))
	ids = slices.DeleteFunc(ids, func(id election.PartitionID) bool { return forgotten[id] })
	slices.SortFunc(ids, election.PartitionID.Compare)
	if len(added) > 0 && s.countUnknown(ids) > maxUnknownPartitions {
		s.endSession(x)
		return nil, failureOf(kerr.InvalidRequest)
	}
	err := s.setPartitions(x, slices.Clone(ids)) // without the capacity of the forgotten ones
	if err != nil {
		s.endSession(x)
		s.counters.refusedSessions.Add(1)
		return nil, newFailure(kerr.ShareSessionLimitReached, err.Error())
	}
	return added, failure{}
}

func (s *Service) countUnknown(ids []election.PartitionID) (n int) {
	im := s.opts.Image()
	for _, id := range ids {
		if im.TopicByID(id.Topic).Partition(id.Index) == nil {
			n++
		}
	}
	return n
}
