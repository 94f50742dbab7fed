package group

import (
	"millrace/broker/api/coordinator"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// Type is the type of a group, which says how its members join it and get their assignments. The names are Kafka's.
type Type int8

const (
	ClassicType Type = iota
	ConsumerType
	ShareType
	StreamsType
)

func (t Type) String() string { return [...]string{"classic", "consumer", "share", "streams"}[t] }

// membership is the part of a group that depends on its Type. A group of ClassicType has a classicGroup or offsetsOnly.
// In groups of the other three types, members join and get their assignments through heartbeats alone. Those groups have a
// heartbeatMembership.
type membership interface {
	// kind returns the type of the group.
	kind() Type
	summary() summary

	// size estimates the membership's memory in bytes.
	size() int64
	// checkCommit, checkFetch and checkOffsetDelete return the error that rejects an OffsetCommit, an OffsetFetch or an
	// OffsetDelete, or nil.
	checkCommit(c *commit) *kerr.Error
	checkFetch(memberID *string, epoch int32) *kerr.Error
	checkOffsetDelete() *kerr.Error
	// subscribes reports whether any member may be consuming the topic.
	subscribes(topic string) bool
	// retention says how the group expires. If expires is true, the group may expire, and so may the offsets of topics to
	// which no member subscribes. If it is false, nothing may expire now. The retention time of an offset counts from fromMs
	// or from its commit, whichever is later. fromMs is -1 if only the commit counts.
	retention() (fromMs int64, expires bool)

	// tombstones returns the records that delete the membership from the log.
	tombstones() []coordinator.Record
	// resume starts the timers after a load.
	resume()
	// stop stops all timers for good and answers the waiting requests with cause.
	stop(cause *kerr.Error)
}

// summary is what ListGroups and the metrics report of a membership.
type summary struct {
	state              State
	protocolType       string // the protocol_type that clients see, such as "consumer"
	memberCount        int
	pendingMemberCount int // counts the clients that have been given a member ID and have not joined with it yet
}

// classicServer is a membership that serves members of the classic protocol: a classicGroup, or a consumerGroup during a
// migration between the classic and the consumer protocol. The methods run under the shard's lock.
type classicServer interface {
	// joinClassic answers a JoinGroup, now or later.
	joinClassic(j *joinOp)
	// syncClassic answers a SyncGroup through parked, now or later. If it returns an error instead, the caller must answer.
	syncClassic(req *kmsg.SyncGroupRequest, parked *parkedSync) *kerr.Error
	heartbeatClassic(req *kmsg.HeartbeatRequest) *kerr.Error
	// leaveClassic removes one member. An administrator identifies a static member by its instance ID alone.
	leaveClassic(memberID string, instance *string) *kerr.Error
	// membersLeft starts the rebalance. A request that removes members must call it after its last leaveClassic.
	membersLeft()
}

// heartbeatMembership is the membership of a consumer, share or streams group.
type heartbeatMembership interface {
	membership
	// replay applies one of the membership's records during a load. A nil value is a tombstone.
	replay(k recordKey, value []byte) error
}

// newMembership returns an empty membership of the given type, which must not be ClassicType.
func newMembership(g *group, t Type) heartbeatMembership {
	switch t {
	case ShareType:
		return newShareGroup(g)
	case StreamsType:
		return newStreamsGroup(g)
	}
	return newConsumerGroup(g)
}

// offsetsOnly is the membership of a group that only commits offsets. Clients see an empty classic group.
type offsetsOnly struct{ g *group }

func (offsetsOnly) kind() Type                            { return ClassicType }
func (offsetsOnly) summary() summary                      { return summary{state: Empty} }
func (offsetsOnly) checkFetch(*string, int32) *kerr.Error { return nil }
func (offsetsOnly) checkOffsetDelete() *kerr.Error        { return nil }
func (offsetsOnly) subscribes(string) bool                { return false }
func (offsetsOnly) retention() (int64, bool)              { return -1, true }
func (offsetsOnly) resume()                               {}
func (offsetsOnly) stop(*kerr.Error)                      {}

// checkCommit accepts only commits without a generation, because a generation can come only from a member.
func (offsetsOnly) checkCommit(c *commit) *kerr.Error {
	if c.req.Generation >= 0 {
		return kerr.UnknownMemberID
	}
	return nil
}

// tombstones returns the tombstone of a classic group, although the group has no metadata record. Loading the log creates
// the group when its commits are replayed, and only this tombstone removes the group again.
func (o offsetsOnly) tombstones() []coordinator.Record {
	return []coordinator.Record{groupTombstone(o.g.id)}
}
