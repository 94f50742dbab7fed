package replica

import (
	"context"
	"slices"
	"sync"
	"time"

	"millrace/broker/meta"
	"millrace/net/wait"
	"millrace/replication/election"
	"millrace/segment"
)

// maxAssignments is the largest number of replicas in one request to the controller.
const maxAssignments = 4096

// assignBackoff gives the pause after a failed request.
var assignBackoff = wait.Backoff{First: 20 * time.Millisecond, Max: 2 * time.Second}

// An assigner has the controller record the log dirs of replicas (KIP-858). It repeats a request until the metadata
// shows the result, so an unknown outcome needs no special care. One request is under way at a time, which keeps the
// assignments of a replica in order.
type assigner struct {
	opts Options
	ids  map[*segment.Dir]meta.ID // those of the placement
	due  chan struct{}            // wakes run

	mu      sync.Mutex
	pending map[election.PartitionID]*segment.Dir
	settled wait.Event // entries may have left pending
}

// assign asks for a replica to be recorded in d, in place of any earlier request. It does not block.
func (a *assigner) assign(id election.PartitionID, d *segment.Dir) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.pending[id] = d
	wait.Wake(a.due)
}

// recorded reports whether the metadata names d as the log dir of a replica, and no request is about to change that.
func (a *assigner) recorded(id election.PartitionID, d *segment.Dir) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	im := a.opts.Metadata.Image()
	p := listedPartition(im, id)
	return a.pending[id] == nil && p != nil && p.Directory(im.NodeID) == a.ids[d]
}

// await waits until the assignment of a replica has been recorded, or was dropped because the replica is gone or the
// log dir has failed.
func (a *assigner) await(ctx context.Context, id election.PartitionID) error {
	for {
		a.mu.Lock()
		waiting, settled := a.pending[id] != nil, a.settled.Next()
		a.mu.Unlock()
		if !waiting {
			return nil
		}
		if !wait.Receive(ctx.Done(), settled) {
			return ctx.Err()
		}
	}
}

// run sends the assignments until ctx ends. The next startup finds those that are still missing.
func (a *assigner) run(ctx context.Context) {
	for wait.Receive(ctx.Done(), a.due) {
		failures := 0
		for batch := a.nextBatch(); len(batch) > 0 && ctx.Err() == nil; batch = a.nextBatch() {
			err := a.opts.Controller.AssignDirectories(ctx, batch)
			if err == nil {
				failures = 0
				continue
			}
			if failures == 0 && ctx.Err() == nil {
				a.opts.Logger.Warn("failed to record the log dirs of replicas; retrying", "replicas", len(batch), "err", err)
			}
			wait.Sleep(ctx.Done(), assignBackoff.Delay(failures))
			failures++
		}
	}
}

// nextBatch drops the pending assignments that need no request, and returns some of the others.
func (a *assigner) nextBatch() (batch []election.Assignment) {
	a.mu.Lock()
	defer a.mu.Unlock()
	im := a.opts.Metadata.Image()
	for id, d := range a.pending {
		if p := listedPartition(im, id); p == nil || d.Err() != nil || p.Directory(im.NodeID) == a.ids[d] {
			delete(a.pending, id)
		} else if len(batch) < maxAssignments {
			batch = append(batch, election.Assignment{Partition: id, Dir: a.ids[d]})
		}
	}
	a.settled.Signal()
	return batch
}

// listedPartition returns a partition of which this broker is a replica, or nil.
func listedPartition(im *meta.Image, id election.PartitionID) *meta.Partition {
	if p := im.TopicByID(id.Topic).Partition(id.Index); p != nil && slices.Contains(p.Replicas, im.NodeID) {
		return p
	}
	return nil
}
