package sharestate

import (
	"cmp"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/broker/api/coordinator"
	"millrace/net/fair"
	"millrace/net/server"
	"millrace/net/wire"
)

// Initialize creates the state of a share partition, or replaces it, with a start offset or NoOffset. It fails with
// FENCED_STATE_EPOCH if the state has a higher epoch. The state uses owner's share of the coordinator's memory, and new
// state that does not fit fails with POLICY_VIOLATION.
func (c *Client) Initialize(k Key, owner fair.User, stateEpoch int32, startOffset int64, done func(*kerr.Error)) {
	state := State{StateEpoch: stateEpoch, StartOffset: startOffset}
	c.start(operation{api: &initializeAPI, key: k, state: state, owner: owner, done: withoutState(done)})
}

var initializeAPI = api{
	request: func(ops []*operation) kmsg.Request {
		req := &kmsg.InitializeShareGroupStateRequest{GroupID: ops[0].key.Group}
		for _, op := range ops {
			p := kmsg.InitializeShareGroupStateRequestTopicPartition{Partition: op.key.Partition, StateEpoch: op.state.StateEpoch, StartOffset: op.state.StartOffset}
			if op.owner != fair.Node {
				p.UnknownTags.Set(ownerTag, coordinator.EncodeUser(op.owner))
			}
			req.Topics = append(req.Topics, kmsg.InitializeShareGroupStateRequestTopic{
				TopicID: op.key.TopicID, Partitions: []kmsg.InitializeShareGroupStateRequestTopicPartition{p},
			})
		}
		return req
	},
	results: codesOf,
}

// InitializeShareGroupState handles the request with key 83 (version 0).
func (s *Service) InitializeShareGroupState(_ server.Client, req *kmsg.InitializeShareGroupStateRequest, reply func(*kmsg.InitializeShareGroupStateResponse)) {
	resp := req.ResponseKind().(*kmsg.InitializeShareGroupStateResponse)
	var replaced []Key
	pending := coordinator.NewCountdown(func() { s.invalidate(replaced, func() { reply(resp) }) })
	defer pending.Release()
	for _, t := range req.Topics {
		results := make([]kmsg.InitializeShareGroupStateResponseTopicPartition, len(t.Partitions))
		resp.Topics = append(resp.Topics, kmsg.InitializeShareGroupStateResponseTopic{TopicID: t.TopicID, Partitions: results})
		for i, p := range t.Partitions {
			k, out := Key{req.GroupID, t.TopicID, p.Partition}, &results[i]
			out.Partition = p.Partition
			s.run(pending, k, &out.ErrorCode, &out.ErrorMessage, func(sh *shard, done func(*kerr.Error)) *refusal {
				was := sh.partitions[k]
				refused := sh.initialize(k, ownerOf(&p.UnknownTags), p.StateEpoch, max(p.StartOffset, NoOffset), done)
				if was != nil && was != sh.partitions[k] {
					replaced = append(replaced, k)
				}
				return refused
			})
		}
	}
}

// ownerOf returns the user that ownerTag names, or fair.Node.
func ownerOf(tags *kmsg.Tags) fair.User {
	return coordinator.DecodeUser(wire.TaggedField(tags, ownerTag))
}

func (sh *shard) initialize(k Key, owner fair.User, stateEpoch int32, startOffset int64, done func(*kerr.Error)) *refusal {
	now := sh.svc.opts.ClusterTime()
	v := value{State: State{StateEpoch: stateEpoch, StartOffset: startOffset}, owner: owner, snapshotEpoch: -1, createdMs: now.UnixMilli()}
	if epochOf := sh.svc.opts.LeaderEpoch; epochOf != nil && startOffset != NoOffset {
		v.LeaderEpoch = epochOf(k) // the offset refers to the present log, whatever earlier elections have removed
	}
	p := sh.partitions[k]
	switch {
	case stateEpoch < 0:
		return negativeState
	case p != nil && stateEpoch < p.StateEpoch:
		return fencedState
	case !sh.exists(k):
		return unknownPartition
	case p == nil:
		// Some of the share is left for the owner's existing share partitions to grow.
		user, held := cmp.Or(owner, unknownOwner), fair.Holding{}
		err := sh.svc.bytes.Grow(&held, user, v.size(k, user), sh.svc.bytes.Held(user)/8)
		if err != nil {
			return overLimit(err)
		}
		p = sh.reset(k, v)
		sh.svc.bytes.Release(&held) // p is charged now
	case stateEpoch == p.StateEpoch && (startOffset == NoOffset || startOffset == p.initialOffset):
		// This is a repeated request, which may be so late that consumers have already made progress.
	default:
		v.LeaderEpoch, v.snapshotEpoch = max(v.LeaderEpoch, p.LeaderEpoch), p.snapshotEpoch
		p = sh.reset(k, v)
	}
	p.initialOffset = startOffset
	sh.storeSnapshot(k, p, done)
	return nil
}
