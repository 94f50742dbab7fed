package group

import (
	"cmp"
	"iter"
	"maps"
	"time"

	"millrace/broker/api/coordinator"
	"millrace/broker/api/share/sharestate"
	"millrace/broker/meta"
	"millrace/net/fair"

	"github.com/twmb/franz-go/pkg/kerr"
)

// The positions of a share group, its share state, are stored by the share coordinators, which may be on other brokers.
// This file creates, replaces and deletes that state. The group lists the partitions that may have state in g.stored,
// which it writes to __consumer_offsets as a separate record. An operation has three steps:
//
//  1. Write the list, with every partition that the operation may give state.
//  2. Call the share coordinators, once for each partition and without the shard's lock.
//  3. Write the list again, with the results.
//
// A partition is thus listed before its state is created, and until its state is deleted. A failover between the steps
// cannot leave state that no group lists.
//
// callShareState does steps 1 and 2, for setState and for deleteState. Its callback does step 3. There are two kinds of operation:
//
//   - A heartbeat creates the missing state of the subscribed partitions. initializeSubscribed calls planInitialization and
//     setState, and finishInitialization does step 3.
//   - An administrator changes or deletes the state of an empty group. administer runs the request's function, which calls
//     setState or deleteState. endWhenStored does step 3, unless the group itself is deleted (deleteWithState).
//
// One operation runs at a time. It begins by setting g.operation and ends with endOperation. An administrator's operation
// waits for its turn in g.queuedOperations, while an initialization is left to a later heartbeat.
//
// Unless a comment says otherwise, the methods of shareGroup here are called under the lock of the shard, which holds the
// groups of one partition of __consumer_offsets.

// ShareState reaches the share coordinators. It is implemented by sharestate.Client.
type ShareState interface {
	Initialize(k sharestate.Key, owner fair.User, stateEpoch int32, startOffset int64, done func(*kerr.Error))
	Delete(k sharestate.Key, confirm func(done func(*kerr.Error)), done func(*kerr.Error))
	Positions(keys []sharestate.Key, withLag bool, done func([]sharestate.Position))
}

// shareOperation is what a share group is doing to its share state.
type shareOperation int8

const (
	noOperation   shareOperation = iota
	initializing                 // creating the state of subscribed partitions
	administering                // changing or deleting state; no member can join meanwhile
)

// initializeBackoff is how long a group waits after a failed initialization.
const initializeBackoff = time.Second

// stateCall is one call to a share coordinator: the part of an operation that concerns one partition.
type stateCall struct {
	key         sharestate.Key
	startOffset int64       // the start offset to set, or sharestate.NoOffset
	err         *kerr.Error // the result of the call
}

// topicCalls holds the calls for the partitions of one topic.
type topicCalls struct {
	topic *meta.Topic
	calls []*stateCall
}

func (t *topicCalls) add(group string, partition int32, startOffset int64) *stateCall {
	c := &stateCall{key: sharestate.Key{Group: group, TopicID: t.topic.ID, Partition: partition}, startOffset: startOffset}
	t.calls = append(t.calls, c)
	return c
}

// partitionsWithoutError returns the partitions whose calls have not failed. Before the calls are made, that is all
// partitions of t.
func (t *topicCalls) partitionsWithoutError() (partitions []int32) {
	for _, c := range t.calls {
		if c.err == nil {
			partitions = append(partitions, c.key.Partition)
		}
	}
	return partitions
}

// err returns the first error of the calls.
func (t *topicCalls) err() (err *kerr.Error) {
	for _, c := range t.calls {
		err = cmp.Or(err, c.err)
	}
	return err
}

// callShareState writes g.stored, and then runs call, without the lock, for each stateCall of topics. The write also
// shows that this broker is still the coordinator. done runs under the lock when all calls have ended. It gets an error
// only if the write failed or the group is dead. The result of each call is in its stateCall.
func (g *shareGroup) callShareState(topics []*topicCalls, call func(*stateCall, func(*kerr.Error)), done func(*kerr.Error)) {
	g.writeStored()
	g.whenWritten(func(err *kerr.Error) {
		if err != nil {
			done(err)
			return
		}
		// The countdown has one count for each call in flight, and one for the loop below that starts them.
		inFlight := coordinator.NewCountdown(func() {
			g.sh.Lock()
			defer g.sh.Unlock()
			if g.dead {
				err = kerr.NotCoordinator
			}
			// A queue is a topic that deletes the records that its groups have consumed. If a topic is a queue of this group,
			// its leaders must learn that the group's position may have changed.
			for _, t := range topics {
				g.noteMove(t.topic.Name)
			}
			done(err)
		})
		g.sh.AfterUnlock(func() {
			defer inFlight.Release()
			for _, t := range topics {
				for _, c := range t.calls {
					inFlight.Add()
					call(c, func(err *kerr.Error) { c.err = err; inFlight.Release() })
				}
			}
		})
	})
}

// setState creates or replaces the state of partitions. It uses the group epoch as the state epoch, the version with which
// a share coordinator fences older requests. After a success, the caller must call storedTopics.markInitialized.
func (g *shareGroup) setState(topics []*topicCalls, done func(*kerr.Error)) {
	for _, t := range topics {
		g.stored.markInitializing(t.topic, t.partitionsWithoutError())
		// If a mirror copies the topic from another cluster, note that these start offsets do not come from the mirror.
		g.markLocal(t)
	}
	g.callInitialize(topics, g.epoch, done)
}

// callInitialize has the share coordinators create or replace the state of partitions. They refuse with
// FENCED_STATE_EPOCH if the existing state has a higher state epoch than epoch. The memory of the state is charged to
// the group's owner, who is the user that is charged for the group's own memory.
func (g *shareGroup) callInitialize(topics []*topicCalls, epoch int32, done func(*kerr.Error)) {
	owner := g.usage.bytes.User
	g.callShareState(topics, func(c *stateCall, done func(*kerr.Error)) {
		g.sh.svc.opts.ShareState.Initialize(c.key, owner, epoch, c.startOffset, done)
	}, done)
}

// deleteState deletes the state of all partitions of topics, which must be listed in g.stored. done gets the calls with
// their errors. A topic with an error stays marked as deleting, so that the request can be repeated.
func (g *shareGroup) deleteState(topics []*meta.Topic, done func([]*topicCalls, *kerr.Error)) {
	var all []*topicCalls
	for _, topic := range topics {
		// Forget the topic's partitions, so that none is assigned again even if the deletion fails.
		*g.stored[topic.ID] = storedTopic{name: topic.Name, deleting: true}
		t := &topicCalls{topic: topic}
		for p := range int32(len(topic.Partitions)) {
			t.add(g.id, p, sharestate.NoOffset)
		}
		all = append(all, t)
	}
	g.callShareState(all, func(c *stateCall, done func(*kerr.Error)) {
		g.sh.svc.opts.ShareState.Delete(c.key, g.confirmCoordinator, done)
	}, func(err *kerr.Error) {
		for _, t := range all {
			if err == nil && t.err() == nil {
				delete(g.stored, t.topic.ID)
			}
		}
		done(all, err)
	})
}

// confirmCoordinator calls done with nil if this broker still coordinates the group. It takes the lock, and done runs
// without the lock.
//
// No epoch fences the deletion of share state. If a former coordinator retried a deletion, it could remove state that the
// new coordinator has created since. ShareState.Delete therefore calls confirmCoordinator before each retry.
func (g *shareGroup) confirmCoordinator(done func(*kerr.Error)) {
	g.sh.Lock()
	defer g.sh.Unlock()
	answer := func(err *kerr.Error) { g.sh.AfterUnlock(func() { done(err) }) }
	if g.sh.Ready() != nil || g.dead {
		answer(kerr.NotCoordinator)
		return
	}
	g.sh.Confirm(ms(g.sh.svc.opts.Config.CommitTimeoutMs), answer)
}

// initializeSubscribed starts to create the state of the subscribed partitions that have none. Each heartbeat calls it.
// It looks for such partitions once in each group epoch.
func (g *shareGroup) initializeSubscribed() {
	if g.checkedEpoch == g.epoch {
		return
	}
	if g.operation != noOperation || g.sh.svc.opts.Now().UnixMilli() < g.retryAtMs {
		return // a heartbeat after the operation, or after the backoff, looks again
	}
	g.checkedEpoch = g.epoch // a change of subscriptions or topics raises the epoch
	if topics := g.planInitialization(maps.Keys(g.topics)); len(topics) > 0 {
		g.operation = initializing
		g.setState(topics, func(err *kerr.Error) { g.finishInitialization(topics, err) })
	}
}

// planInitialization returns the calls that create the missing state of the named topics' partitions, and charges the
// group for their memory. It leaves out a topic that exceeds the memory limit or does not fit into the record of g.stored.
//
// A topic that is new to the group starts at NoOffset, which lets each partition's leader choose by
// share.auto.offset.reset. As in Kafka, a partition that was added to a topic later starts at offset 0, so that the group
// misses none of its records.
func (g *shareGroup) planInitialization(names iter.Seq[string]) (topics []*topicCalls) {
	im := g.image()
	freeBytes := g.stored.freeBytes(im)
	for name := range names {
		topic := im.Topic(name)
		if topic == nil {
			continue
		}
		stored := g.stored[topic.ID]
		startOffset := int64(sharestate.NoOffset)
		if stored != nil && len(stored.initialized) > 0 {
			startOffset = 0
		}
		t := &topicCalls{topic: topic}
		for p := range int32(len(topic.Partitions)) {
			if !stored.isInitialized(p) {
				t.add(g.id, p, startOffset)
			}
		}
		if len(t.calls) == 0 {
			continue // all partitions have state
		}
		if charged := g.growAsOwner(g.newShareStateBytes(topic)); !charged { // the group's owner is at the memory limit
			g.retryInitializationLater()
			continue
		}
		if fits := g.stored.reserve(topic, &freeBytes); !fits {
			g.sh.svc.log.Warn("not assigning a topic because the share group has too many partitions",
				"group", coordinator.TruncateForLog(g.id), "topic", name)
			continue
		}
		topics = append(topics, t)
	}
	return topics
}

// retryInitializationLater makes the first heartbeat after initializeBackoff look for partitions without state again.
func (g *shareGroup) retryInitializationLater() {
	g.checkedEpoch = 0 // no group has the epoch 0
	g.retryAtMs = g.sh.svc.opts.Now().Add(initializeBackoff).UnixMilli()
}

// finishInitialization is called with the result of setState, and ends the operation.
//
// It lists the partitions of a topic as initialized only if all of the topic's calls have succeeded. Suppose that it listed
// partition 0 of a new topic after the call for partition 1 had failed. The next attempt would take partition 1 for one that
// was added later, and start it at offset 0 instead of NoOffset.
func (g *shareGroup) finishInitialization(topics []*topicCalls, err *kerr.Error) {
	if g.dead {
		return // endOperation is not needed, because shareGroup.stop has failed the queued operations
	}
	defer g.endOperation()
	partitions := 0 // the number that now have state
	failure := err  // err concerns the whole operation; failure also covers the errors of single calls
	for _, t := range topics {
		for _, c := range t.calls {
			// A fenced call counts as a success. The partition already has state with a higher epoch, left by a deleted
			// group of the same ID, and the group uses that state.
			if c.err == kerr.FencedStateEpoch {
				c.err = nil
			}
		}
		failure = cmp.Or(failure, t.err())
		if err == nil && t.err() == nil {
			g.stored.markInitialized(t.topic.ID, t.partitionsWithoutError())
			partitions += len(t.calls)
		}
	}
	if failure != nil {
		if g.retryAtMs == 0 { // log only the first of consecutive failures
			g.sh.svc.log.Warn("failed to initialize share partitions; retrying", "group", coordinator.TruncateForLog(g.id), "err", failure)
		}
		g.retryInitializationLater()
	} else {
		g.retryAtMs = 0
	}
	if partitions == 0 {
		return
	}
	// Store the result, and have the next heartbeat assign the new partitions.
	g.logInfo("initialized share partitions", "partitions", partitions)
	g.writeStored()
	if len(g.members) > 0 {
		if g.assignmentEpoch == g.epoch { // otherwise the assignment that is due will include the partitions
			g.raiseEpoch()
		}
		g.assignedAtMs = 0 // the members do not wait for the assignment interval
	}
	g.flush()
}

// endOperation ends the running operation and starts the queued ones, until one of them is running.
func (g *shareGroup) endOperation() {
	g.operation = noOperation
	for len(g.queuedOperations) > 0 && g.operation == noOperation {
		start := g.queuedOperations[0]
		g.queuedOperations = g.queuedOperations[1:]
		start()
	}
}

// administer runs op, an administrator's change of the share state, when no other operation is running. It refuses if the
// group has members. op must call end once, and done then gets the result. Everything runs under the lock, except done.
func (g *shareGroup) administer(op func(end func(*kerr.Error)), done func(*refusal)) {
	answer := func(r *refusal) { g.sh.AfterUnlock(func() { done(r) }) }
	switch {
	case g.dead || g.deleting:
		answer(refusalOf(kerr.CoordinatorNotAvailable))
	case len(g.members) > 0:
		answer(refuse(kerr.NonEmptyGroup, "The group is not empty."))
	case g.operation != noOperation:
		g.queuedOperations = append(g.queuedOperations, func() { g.administer(op, done) })
	default:
		g.operation = administering
		op(func(err *kerr.Error) {
			answer(refusalOf(err))
			g.endOperation()
		})
	}
}

// administerShareGroup locks the share group that a request names, and calls its administer method. With create, a group
// that does not exist is created and charged to u.
//
// It is not a method of Service, because every package that uses a Service would then compile the generic heartbeatGroup
// again.
func administerShareGroup(s *Service, u fair.User, id string, create bool, op func(g *shareGroup, end func(*kerr.Error)), done func(*refusal)) {
	r := ShareType.checkEnabled(s.opts.Image())
	if r == nil && id == "" {
		r = refusalOf(kerr.InvalidGroupID)
	}
	if r != nil {
		done(r)
		return
	}
	withShareGroup(s, u, id, create, done, func(g *shareGroup) {
		g.administer(func(end func(*kerr.Error)) { op(g, end) }, done)
	})
}

// withShareGroup looks up the share group id, and calls either serve under the lock, or refused without it. With create,
// a group that does not exist is created and charged to u. The new group is removed again unless serve queues a record
// for it.
func withShareGroup(s *Service, u fair.User, id string, create bool, refused func(*refusal), serve func(*shareGroup)) {
	sh, base, err := s.lockGroup(id)
	if err != nil {
		refused(refusalOf(err))
		return
	}
	defer sh.Unlock()
	if create && base == nil {
		var r *refusal
		if base, r = sh.admitAs(u, id, ShareType); r != nil {
			sh.AfterUnlock(func() { refused(r) })
			return
		}
		defer base.removeIfUnused()
		base.convert(newShareGroup(base))
	}
	g, r := membershipAs[*shareGroup](base, id, ShareType)
	if r != nil {
		sh.AfterUnlock(func() { refused(r) })
		return
	}
	serve(g)
}

// endWhenStored writes g.stored, and then calls end with the result. If the operation has already failed with err, it calls
// end at once.
func (g *shareGroup) endWhenStored(err *kerr.Error, end func(*kerr.Error)) {
	if err != nil {
		end(err)
		return
	}
	g.writeStored()
	g.whenWritten(end)
}

// deleteWithState deletes the group's share state, and then the group.
// If the deletion fails for any partition, the group stays, so that the request can be repeated.
func (g *shareGroup) deleteWithState(end func(*kerr.Error)) {
	im := g.image()
	g.stored.dropDeleted(im)
	var topics []*meta.Topic
	for id := range g.stored {
		topics = append(topics, im.TopicByID(id))
	}
	g.deleteState(topics, func(calls []*topicCalls, err *kerr.Error) {
		for _, t := range calls {
			err = cmp.Or(err, t.err())
		}
		if err != nil {
			end(err)
			return
		}
		g.delete(end)
	})
}
