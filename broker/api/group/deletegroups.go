package group

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/broker/api/coordinator"
	"millrace/net/server"
	"millrace/net/wire"
)

// DeleteGroups handles the DeleteGroups request (key 42, versions 0-3). It calls reply once, when the deletion of every
// group has been written or has failed.
func (s *Service) DeleteGroups(_ server.Client, req *kmsg.DeleteGroupsRequest, reply func(*kmsg.DeleteGroupsResponse)) {
	resp := req.ResponseKind().(*kmsg.DeleteGroupsResponse)
	names := unique(req.Groups)
	resp.Groups = make([]kmsg.DeleteGroupsResponseGroup, len(names))
	// The countdown has one count for each group, and one that is released after the loop. The last Release replies.
	remaining := coordinator.NewCountdown(func() { reply(resp) })
	for i, name := range names {
		remaining.Add()
		s.deleteGroup(name, func(err *kerr.Error) {
			resp.Groups[i] = kmsg.DeleteGroupsResponseGroup{Group: name, ErrorCode: codeOf(err)}
			remaining.Release()
		})
	}
	remaining.Release()
}

// unique returns names in order, without duplicates.
func unique(names []string) []string {
	return wire.LastOfEach(names, func(name string) string { return name })
}

// deleteGroup deletes one group, under the lock of its shard (the state of one partition of __consumer_offsets). It calls
// done once, with no lock held.
func (s *Service) deleteGroup(name string, done func(*kerr.Error)) {
	sh, g, err := s.lockGroup(name)
	if err != nil {
		done(err)
		return
	}
	defer sh.Unlock()
	err = s.checkDeletion(g)
	if err == nil && !g.isEmpty() {
		err = kerr.NonEmptyGroup
	}
	if err != nil {
		sh.AfterUnlock(func() { done(err) })
		return
	}
	// A share group must also delete its state at the share coordinators. administer calls deleteWithState once no other
	// operation on that state is running. It then passes the result to the callback, without the lock.
	if share, ok := g.membership.(*shareGroup); ok {
		share.administer(share.deleteWithState, func(r *refusal) {
			if r != nil {
				err = r.err
			}
			done(err)
		})
		return
	}
	g.delete(func(err *kerr.Error) { sh.AfterUnlock(func() { done(err) }) })
}

// checkDeletion makes the checks that deleting a group and deleting its offsets have in common. g may be nil.
func (s *Service) checkDeletion(g *group) *kerr.Error {
	switch {
	case g == nil:
		return kerr.GroupIDNotFound
	case g.deleting:
		return kerr.CoordinatorNotAvailable
	case s.isRedriveOfQueue(g.id):
		// The group is internal to an existing queue, a Millrace feature that sets failed messages aside as dead letters.
		// The group's offsets record which dead letters have been discarded or sent back to the queue ("redriven").
		// Deleting the offsets would bring those dead letters back.
		return kerr.PolicyViolation
	}
	return nil
}

// delete writes tombstones for an empty group and its offsets, including those pending in transactions, and then drops the
// group. It first waits for commits in flight, so that their offsets are deleted too. done runs under the shard's lock.
func (g *group) delete(done func(*kerr.Error)) {
	g.deleting = true
	g.whenIdle(func() {
		if g.dead { // the shard was unloaded during the wait
			done(kerr.NotCoordinator)
			return
		}
		records := g.offsetTombstones(slices.Collect(g.storedPartitions))
		g.appendAfterChanges(append(records, g.membership.tombstones()...), func(err *kerr.Error) {
			g.deleting = false
			if err == nil {
				g.drop()
			}
			done(err)
		})
	})
}

// drop removes an empty group from memory.
func (g *group) drop() {
	for tp := range g.pendingOffsets {
		g.dropPendingOffsets(tp)
	}
	g.offsets, g.pendingOffsets = offsetTable{}, nil
	g.discard()
}
