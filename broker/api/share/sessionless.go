package share

import (
	"errors"
	"fmt"
	"hash/maphash"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/broker/api/share/window"
	"millrace/broker/base/extension/sessionless"
	"millrace/net/server"
	"millrace/replication/election"
)

const (
	// lingerTime is how long a share partition stays loaded after a request without a session. It exceeds the longest wait.
	lingerTime = 2 * sessionless.MaxWait
	// confirmedFor is how long an empty window is used without asking the coordinator. See partition.verifyIfIdle.
	confirmedFor = 2 * time.Second
	// maxSearchTime is how long a fetch without a session passes over records that it cannot acquire.
	maxSearchTime = 500 * time.Millisecond
)

// ownerSeed is secret, so that no user can find a token with the owner of another user's locks.
var ownerSeed = maphash.MakeSeed()

// withoutSession returns a temporary session for one request of package sessionless. It is not added to its group.
func withoutSession(c server.Client, group, token string) *session {
	const aboveSessions = 1 << 63 // the owners of sessions count up from 1
	key := sessionKey{c.Principal.Name, token}
	owner := window.Owner(maphash.Comparable(ownerSeed, key) | aboveSessions)
	return &session{group: group, key: key, user: c.User(), worker: identityOf(c, ""), owner: owner, sessionless: true}
}

// beginWithoutSession is begin for a request that names all its partitions.
func (f *fetch) beginWithoutSession(req *kmsg.ShareFetchRequest) failure {
	x := withoutSession(f.client, *req.GroupID, *req.MemberID)
	if f.s.opts.Image().GroupConfig(x.group).Exclusive {
		return newFailure(kerr.PolicyViolation, "the group has exclusive=true, so only its active member may receive; use a Kafka share consumer")
	}
	if refusal := f.admitWithoutSession(x); refusal.code != 0 {
		return refusal
	}
	refusal := f.setPartitions(x, req)
	if refusal.code != 0 {
		f.endWithoutSession(x)
	}
	return refusal
}

// admitWithoutSession counts a fetch as a session while it runs. A connection may have only one waiting fetch,
// because each slows down the other fetches of its partitions. Responses are sent in order, so a second would be useless.
func (f *fetch) admitWithoutSession(x *session) failure {
	s, waits := f.s, f.want.MaxRecords <= 0
	s.mu.Lock()
	defer s.mu.Unlock()
	if waits && s.waiting[f.r.Conn] {
		return newFailure(kerr.InvalidRequest, "the connection already has a fetch without a session that waits")
	}
	if err := s.admit(x); err != nil {
		s.counters.refusedSessions.Add(1)
		f.deadline = time.Now() // the client pauses by itself
		return newFailure(kerr.ShareSessionLimitReached, err.Error())
	}
	if waits {
		s.waiting[f.r.Conn], x.waits = true, true
	}
	return failure{}
}

// endWithoutSession undoes admitWithoutSession.
func (f *fetch) endWithoutSession(x *session) {
	s := f.s
	s.mu.Lock()
	defer s.mu.Unlock()
	s.slots.Release(&x.slot)
	s.bytes.Release(&x.bytes)
	if x.waits {
		delete(s.waiting, f.r.Conn)
	}
}

// setPartitions checks the partitions of a request without a session, and prepares the fetch for them.
func (f *fetch) setPartitions(x *session, req *kmsg.ShareFetchRequest) failure {
	if hasAcks(req.Topics) {
		return newFailure(kerr.InvalidRequest, "a fetch without a session cannot acknowledge records")
	}
	named := map[election.PartitionID]bool{}
	for _, t := range req.Topics {
		for _, p := range t.Partitions {
			named[election.PartitionID{Topic: t.TopicID, Index: p.Partition}] = true
		}
	}
	ids := slices.SortedFunc(maps.Keys(named), election.PartitionID.Compare)
	if len(ids) == 0 || f.s.countUnknown(ids) > maxUnknownPartitions {
		return newFailure(kerr.InvalidRequest, "the request names no partition, or too many that do not exist")
	}
	f.session, f.ids = x, &ids
	f.want = window.Request{Owner: x.owner, MaxRecords: min(f.want.MaxRecords, sessionless.MaxRecords), Exact: true}
	// A fetch for no records only waits for jobs. Several HTTP workers share such a fetch, so it does not show that its sender is alive.
	if !f.want.Done() {
		f.want.Worker = f.s.noteWorker(x, f.r.Arrived)
	}
	f.waiter.selective = false
	if latest := f.r.Arrived.Add(sessionless.MaxWait); f.deadline.After(latest) {
		f.deadline = latest
	}
	return failure{}
}

// pollWithoutSession waits for records if the fetch wants none, and otherwise acquires those that are there.
func (f *fetch) pollWithoutSession() {
	defer f.endWithoutSession(f.session)
	defer f.session.watches.release()
	for _, e := range f.entries {
		if p := e.partition; p != nil {
			p.verifyIfIdle()
		}
	}
	if f.want.Done() {
		for !f.findReady() && !f.failed && !f.r.Conn.Closed() && f.sleep() {
		}
		return
	}
	// A partition whose coordinator is slow delays only the first fetches, unless the others have no records.
	for _, e := range f.entries {
		if p := e.partition; p != nil && time.Since(p.created) < loadWait {
			p.awaitReady(p.created.Add(loadWait))
		}
	}
	f.search()
	if f.bytes == 0 && f.awaitLoads() {
		f.search()
	}
}

// findReady marks the partitions that may have records to acquire, and reports whether there are any.
func (f *fetch) findReady() (found bool) {
	for _, e := range f.entries {
		if e.partition == nil {
			continue
		}
		_, _, e.ready = e.partition.position(e.watch, false)
		found = found || e.ready
		if err := e.partition.err(); err != nil {
			f.fail(e, err)
		}
	}
	return found
}

// search acquires records. It goes on while its reads find only records that must be passed over.
func (f *fetch) search() {
	f.deadline = time.Now().Add(maxSearchTime)
	for !f.r.Conn.Closed() && f.r.MaxRecordBytes() > 0 {
		f.acquire()
		if f.bytes > 0 || time.Now().After(f.deadline) {
			return
		}
		select {
		case <-f.waiter.wake:
		default:
			if !f.awaitsVerdict || !f.sleep() {
				return
			}
		}
	}
}

// awaitLoads waits for the partitions that are loading or verifying, and fails those that take too long. It reports
// whether a partition is left that may have records.
func (f *fetch) awaitLoads() bool {
	deadline := time.Now().Add(loadWait)
	for _, e := range f.entries {
		if e.partition != nil && !e.partition.awaitReady(deadline) && e.partition.err() == nil {
			f.fail(e, kerr.CoordinatorLoadInProgress)
		}
	}
	return f.findReady()
}

// failureWithoutSession is Service.failure for a client that must create the group's state itself.
func (s *Service) failureWithoutSession(group string, id election.PartitionID, err error) failure {
	if err != errUninitialized {
		return s.failure(err)
	}
	if t := s.opts.Image().TopicByID(id.Topic); t != nil && !t.KeepsFor(group) {
		return newFailure(kerr.ResourceNotFound, "the topic is not a queue; see `millrace queue create`")
	}
	return newFailure(kerr.GroupIDNotFound, ErrNoState.Error())
}

// linger keeps the partition loaded for lingerTime, although its group may have no session.
func (p *partition) linger() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.lingerUntil = time.Now().Add(lingerTime)
	if p.lingering == nil && p.phase != closed {
		p.lingering = time.AfterFunc(lingerTime, p.endLinger)
	}
}

func (p *partition) endLinger() {
	p.mu.Lock()
	defer p.mu.Unlock()
	if left := time.Until(p.lingerUntil); left > 0 && p.phase != closed {
		p.lingering.Reset(left)
		return
	}
	p.lingering = nil
	if p.windows != nil {
		p.startPendingWork()
	}
}

// verifyIfIdle calls verify unless the coordinator has confirmed the window lately, or will soon do so for a write.
// Workers without a session are not members, so the group can be deleted or get other offsets while they run.
func (p *partition) verifyIfIdle() {
	p.mu.Lock()
	_, hasRecords := p.nextOffset()
	due := p.phase == active && !hasRecords && p.windows.Count(window.Acquired) == 0 && time.Since(p.store.confirmed) > confirmedFor
	p.mu.Unlock()
	if due {
		p.verify()
	}
}

// beginAcknowledgeWithoutSession checks a request, and returns its temporary session.
func (s *Service) beginAcknowledgeWithoutSession(c server.Client, req *kmsg.ShareAcknowledgeRequest) (*session, failure) {
	x := withoutSession(c, *req.GroupID, *req.MemberID)
	offsets := 0
	for _, t := range req.Topics {
		for _, p := range t.Partitions {
			offsets += max(len(p.AcknowledgementBatches), 1)
			if offsets > sessionless.MaxRecords || slices.ContainsFunc(p.AcknowledgementBatches, func(b ackBatch) bool { return b.FirstOffset != b.LastOffset }) {
				return nil, newFailure(kerr.InvalidRequest, fmt.Sprintf("a request without a session has at most %d batches of one offset each", sessionless.MaxRecords))
			}
		}
	}
	ms, set := sessionless.LockMs(req)
	longest := s.opts.Image().Config.Groups.MaxRecordLockDuration
	if set && (ms < sessionless.MinLock.Milliseconds() || ms > longest.Milliseconds()) {
		return nil, newFailure(kerr.InvalidRequest, fmt.Sprintf("a lock can be extended by %v to %v at a time; the broker config "+
			"group.share.max.record.lock.duration.ms sets the latter", sessionless.MinLock, longest))
	}
	x.lockDuration, x.reason = time.Duration(ms)*time.Millisecond, sessionless.Reason(req)
	return x, failure{}
}

// apply applies acks for the owner of x. Without a session, it leaves out and returns the offsets that x does not hold.
func (x *session) apply(w *window.Set, acks []window.Ack, now time.Time) (applied []window.Ack, notHeld []int64, err error) {
	if !x.sessionless {
		return acks, nil, w.Acknowledge(x.owner, acks, now)
	}
	for _, a := range acks {
		if w.Holds(x.owner, a.First) {
			applied = append(applied, a)
		} else {
			notHeld = append(notHeld, a.First)
		}
	}
	err = w.Acknowledge(x.owner, applied, now)
	for _, a := range applied {
		if err == nil && a.Type == window.Renew && x.lockDuration > 0 {
			w.SetLockEnd(x.owner, a.First, now.Add(x.lockDuration))
		}
	}
	return applied, notHeld, err
}

// errNotLoaded means that this broker leads a partition, but has no share partition and so no locks.
var errNotLoaded = errors.New("the share partition is not loaded")

func noneHeld(acks []window.Ack) (r ackResult) {
	for _, a := range acks {
		r.notHeld = append(r.notHeld, a.First)
	}
	return r
}

// ackError returns the error for an acknowledgement that has failed with err. If the group was deleted, a client without a
// session must try again, and then learns that its locks have ended.
func (x *session) ackError(err error) error {
	if x.sessionless && err == errUninitialized {
		return kerr.NotLeaderForPartition
	}
	return err
}

// highestAck returns the highest type of acknowledgement that a request of x may have.
func (x *session) highestAck(mayRenew bool) window.AckType {
	switch {
	case x.sessionless:
		return window.Undo
	case mayRenew:
		return window.Renew
	}
	return window.Reject
}
