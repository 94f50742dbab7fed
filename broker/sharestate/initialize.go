package sharestate

import (
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/net/server"
)

// Initialize creates the state of a share partition, or replaces it, with a start offset or NoOffset. It fails with
// FENCED_STATE_EPOCH if the state has a higher epoch.
func (c *Client) Initialize(k Key, stateEpoch int32, startOffset int64, done func(*kerr.Error)) {
	c.start(&initializeAPI, k, State{StateEpoch: stateEpoch, StartOffset: startOffset}, withoutState(done))
}

var initializeAPI = api{
	request: func(ops []*operation) kmsg.Request {
		req := &kmsg.InitializeShareGroupStateRequest{GroupID: ops[0].key.Group}
		for _, op := range ops {
			p := kmsg.InitializeShareGroupStateRequestTopicPartition{Partition: op.key.Partition, StateEpoch: op.state.StateEpoch, StartOffset: op.state.StartOffset}
			req.Topics = append(req.Topics, kmsg.InitializeShareGroupStateRequestTopic{
				TopicID: op.key.TopicID, Partitions: []kmsg.InitializeShareGroupStateRequestTopicPartition{p},
			})
		}
		return req
	},
	results: func(resp kmsg.Response) (results []result) {
		for _, t := range resp.(*kmsg.InitializeShareGroupStateResponse).Topics {
			for _, p := range t.Partitions {
				results = append(results, result{code: p.ErrorCode})
			}
		}
		return results
	},
}

// InitializeShareGroupState handles the request with key 83 (version 0).
func (s *Service) InitializeShareGroupState(_ server.Client, req *kmsg.InitializeShareGroupStateRequest, reply func(*kmsg.InitializeShareGroupStateResponse)) {
	resp := req.ResponseKind().(*kmsg.InitializeShareGroupStateResponse)
	r := s.newResponse(func() { reply(resp) })
	defer r.release()
	for _, t := range req.Topics {
		results := make([]kmsg.InitializeShareGroupStateResponseTopicPartition, len(t.Partitions))
		resp.Topics = append(resp.Topics, kmsg.InitializeShareGroupStateResponseTopic{TopicID: t.TopicID, Partitions: results})
		for i, p := range t.Partitions {
			k, out := Key{req.GroupID, t.TopicID, p.Partition}, &results[i]
			out.Default()
			out.Partition = p.Partition
			r.run(k, &out.ErrorCode, &out.ErrorMessage, func(sh *shard, done func(*kerr.Error)) *refusal {
				return sh.initialize(k, p.StateEpoch, max(p.StartOffset, NoOffset), done)
			})
		}
	}
}

var stateFull = &refusal{kerr.PolicyViolation, "The share coordinator has reached share.coordinator.state.max.bytes."}

func (sh *shard) initialize(k Key, stateEpoch int32, startOffset int64, done func(*kerr.Error)) *refusal {
	now := sh.svc.opts.ClusterTime()
	v := value{State: State{StateEpoch: stateEpoch, StartOffset: startOffset}, snapshotEpoch: -1, createdMs: now.UnixMilli()}
	p := sh.partitions[k]
	switch {
	case stateEpoch < 0:
		return negativeState
	case p != nil && stateEpoch < p.StateEpoch:
		return fencedState
	case !sh.exists(k):
		return unknownPartition
	case p == nil && sh.svc.stateBytes.Load() >= sh.svc.opts.Config.MaxBytes:
		if minute := now.Unix() / 60; sh.svc.fullLoggedAt.Swap(minute) != minute {
			sh.svc.opts.Logger.Warn("refusing new share partitions because share.coordinator.state.max.bytes is reached", "bytes", sh.svc.stateBytes.Load())
		}
		return stateFull
	case p == nil:
		p = sh.reset(k, v)
	case stateEpoch == p.StateEpoch && (startOffset == NoOffset || startOffset == p.initialOffset):
		// This is a repeated request, which may be so late that consumers have already made progress.
	default:
		v.LeaderEpoch, v.snapshotEpoch = p.LeaderEpoch, p.snapshotEpoch
		p = sh.reset(k, v)
	}
	p.initialOffset = startOffset
	sh.storeSnapshot(k, p, done)
	return nil
}
