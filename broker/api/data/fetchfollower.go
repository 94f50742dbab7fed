package data

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"

	"millrace/broker/meta"
	"millrace/net/wire"
	"millrace/replication"
	"millrace/replication/isr"
	"millrace/segment"
)

// A consumer may read from the closest replica (KIP-392). It names its rack, the leader answers with a follower in that
// rack instead of data, and the consumer fetches from there until it is sent back or its metadata expires.
const (
	// followerReadMinVersion is the first Fetch version whose clients can be sent to a follower.
	followerReadMinVersion = 11
	// debuggingReplica is the replica ID of tools that compare replicas. They may read from followers in any version.
	debuggingReplica = -2
)

// checkFollowerOffset refuses a fetch offset above the high watermark of a follower. On a leader it returns nil.
func (e *fetchEntry) checkFollowerOffset(offsets replication.Offsets) error {
	switch {
	case e.role.role != replication.Follower || e.fetch.fetchOffset <= offsets.HighWatermark:
		return nil
	case e.fetch.fetchOffset <= offsets.LogEnd:
		return replication.ErrOffsetNotAvailable // retriable: the record may be committed without the follower knowing yet
	default:
		return segment.ErrOffsetOutOfRange // the reply may send the client to the leader instead; see leaderInsteadOfError
	}
}

// checkLeaderOffset handles a client whose offset or epoch is ahead of the leader's log. If another broker may have taken
// over the leadership, it returns ErrNotLeader, so that the client looks for the new leader instead of resetting its
// position. Otherwise it returns nil, and the later checks of the fetch report the bad position.
func (e *fetchEntry) checkLeaderOffset(offsets replication.Offsets) error {
	clientIsAhead := e.fetch.fetchOffset > offsets.LogEnd || e.fetch.lastFetchedEpoch > e.role.epoch
	if e.role.role == replication.Follower || !clientIsAhead {
		return nil
	}
	return e.partition.CheckLogEnd() // nil only if the replica is certain that it still leads
}

// nearbyReplicas is what a fetch needs to choose a follower. Its slices are reused.
type nearbyReplicas struct {
	brokers   []int32                      // the brokers in the client's rack; empty if the client is to read from the leader
	followers []replication.FollowerStatus // all followers of the partition that is being read
	// maybeReferred means that the leader may have sent the client to this broker, as its preferred read replica. That is
	// possible if the client names a rack, this broker has one, and reads from followers are enabled.
	maybeReferred bool
}

// findNearbyBrokers sets op.nearby. A broker refers clients to followers only while the controller has recently confirmed
// its metadata (isr.Current). Otherwise the followers may have lost contact with the controller too, and would send the
// client back.
func (op *fetchOp) findNearbyBrokers() {
	im := op.s.opts.Metadata.Image()
	rack := op.req.RackID
	n := &op.nearby
	n.brokers = n.brokers[:0]
	n.maybeReferred = false
	if len(rack) == 0 || op.req.ReplicaID == debuggingReplica {
		return
	}
	n.maybeReferred = im.Config.Cluster.RackAwareReads && im.Config.Rack != ""
	if op.s.opts.Replicas.Standing() == isr.Current {
		n.brokers = appendNearby(n.brokers, im, rack, op.r.Conn.Listener().Name)
	}
}

// appendNearby appends to dst the brokers in rack that have the given listener. It appends none if reads from followers are
// disabled, or if this broker is in that rack itself.
func appendNearby(dst []int32, im *meta.Image, rack []byte, listener string) []int32 {
	if !im.Config.Cluster.RackAwareReads || im.Config.Rack == string(rack) {
		return dst
	}
	for i := range im.Brokers {
		if b := &im.Brokers[i]; b.Rack == string(rack) {
			if _, _, ok := im.EndPoint(b.ID, listener); ok {
				dst = append(dst, b.ID)
			}
		}
	}
	return dst
}

// preferredReplica returns the follower from which the client should read the partition of e, or -1 for none.
func (op *fetchOp) preferredReplica(e *fetchEntry, offsets replication.Offsets) int32 {
	n, offset := &op.nearby, e.fetch.fetchOffset
	// The leader itself answers for an offset that is out of range or not committed.
	if len(n.brokers) == 0 || offset < offsets.LogStart || offset > offsets.HighWatermark {
		return -1
	}
	n.followers = e.partition.Followers(n.followers[:0])
	// A nearby follower that lacks the offset may catch up later, but no event reports that to a fetch session. So while a
	// nearby follower is in sync, awaitsFollower makes the session read the partition again in its next fetch.
	e.awaitsFollower = slices.ContainsFunc(n.followers, n.isCandidate)
	follower := n.choose(offset)
	if follower >= 0 {
		e.partition.ExpectFollowerReads() // from now on the followers learn each high watermark at once
	}
	return follower
}

// isCandidate reports whether f is in sync and in the client's rack.
func (n *nearbyReplicas) isCandidate(f replication.FollowerStatus) bool {
	return f.InSync && slices.Contains(n.brokers, f.ID)
}

// choose returns the most advanced of the nearby in-sync followers that have the offset, or -1.
func (n *nearbyReplicas) choose(offset int64) int32 {
	best, bestOffset := int32(-1), offset-1 // so that a follower must have reached offset
	for _, f := range n.followers {
		if n.isCandidate(f) && f.Offset > bestOffset && f.LogStartOffset <= offset {
			best, bestOffset = f.ID, f.Offset
		}
	}
	return best
}

// leaderInsteadOfError returns the leader that the response should name as the preferred read replica in place of the
// error e.err, or -1 to keep the error.
//
// An error does not reliably bring a client back from a follower: franz-go and KafkaJS ask the same follower again, and
// Sarama treats OFFSET_OUT_OF_RANGE as final. But every client that was sent to a follower obeys a preferred read
// replica. Clients that were not sent here keep the error, which they need in order to refresh their metadata.
func (op *fetchOp) leaderInsteadOfError(e *fetchEntry) int32 {
	unavailable := e.errorCode == kerr.NotLeaderForPartition.Code || e.errorCode == kerr.KafkaStorageError.Code
	// e.partition is nil if the fetch failed before the log was read. An error from reading the log goes to the client,
	// because the leader would only send the client here again.
	replicaRefuses := unavailable && e.partition == nil
	leaderMayHelp := replicaRefuses || e.errorCode == kerr.OffsetOutOfRange.Code
	if !op.nearby.maybeReferred || !leaderMayHelp {
		return -1
	}
	im := op.s.opts.Metadata.Image()
	topic := im.Topic(e.key.name)
	if op.byID() {
		topic = im.TopicByID(e.key.id)
	}
	// A view is a topic that filters the records of another. For a view, Source returns that other topic. Source and
	// Partition both accept nil.
	p := im.Source(topic).Partition(e.key.index)
	// Keep the error if this broker is the leader itself, or if its metadata is older than the client's.
	if p == nil || p.Leader == im.NodeID || p.LeaderEpoch < e.fetch.currentLeaderEpoch {
		return -1
	}
	return p.Leader
}

// readsStoredBatches reports whether the client gets the batches as they are stored, including the records that consumers
// must not see, such as messages whose delivery is delayed. That holds for a tool that compares replicas, and for a mirror,
// which copies the topic to another cluster.
func (op *fetchOp) readsStoredBatches() bool {
	return op.req.ReplicaID == debuggingReplica || op.req.ReplicaID == wire.MirrorReplica
}
