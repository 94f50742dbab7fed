package sharestate

import (
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/broker/api/coordinator"
	"millrace/net/server"
)

// Read returns the state of a share partition to the leader of its topic partition. From then on the writes of earlier
// leaders fail. Read fails with FENCED_LEADER_EPOCH if a later leader has read the state, and with INVALID_REQUEST if
// there is no state.
func (c *Client) Read(k Key, leaderEpoch int32, done func(State, *kerr.Error)) {
	c.ReadTruncated(k, leaderEpoch, Truncation{}, done)
}

var readAPI = api{
	request: func(ops []*operation) kmsg.Request {
		req := &kmsg.ReadShareGroupStateRequest{GroupID: ops[0].key.Group}
		for _, op := range ops {
			p := kmsg.ReadShareGroupStateRequestTopicPartition{Partition: op.key.Partition, LeaderEpoch: op.state.LeaderEpoch}
			setTruncation(&p.UnknownTags, op.truncation)
			req.Topics = append(req.Topics, kmsg.ReadShareGroupStateRequestTopic{
				TopicID: op.key.TopicID, Partitions: []kmsg.ReadShareGroupStateRequestTopicPartition{p},
			})
		}
		return req
	},
	results: func(resp kmsg.Response) (results []result) {
		for _, t := range resp.(*kmsg.ReadShareGroupStateResponse).Topics {
			for _, p := range t.Partitions {
				s := State{StateEpoch: p.StateEpoch, StartOffset: p.StartOffset, Outcomes: outcomesOf(&p.UnknownTags)}
				for _, b := range p.StateBatches {
					s.Batches = append(s.Batches, Batch{b.FirstOffset, b.LastOffset, DeliveryState(b.DeliveryState), b.DeliveryCount})
				}
				var err error
				if s.Levels, err = levelsOf(&p.UnknownTags); err != nil {
					p.ErrorCode = kerr.UnknownServerError.Code
				}
				results = append(results, result{s, p.ErrorCode})
			}
		}
		return results
	},
}

// ReadShareGroupState handles the request with key 84 (version 0).
func (s *Service) ReadShareGroupState(_ server.Client, req *kmsg.ReadShareGroupStateRequest, reply func(*kmsg.ReadShareGroupStateResponse)) {
	resp := req.ResponseKind().(*kmsg.ReadShareGroupStateResponse)
	pending := coordinator.NewCountdown(func() { reply(resp) })
	defer pending.Release()
	for _, t := range req.Topics {
		results := make([]kmsg.ReadShareGroupStateResponseTopicPartition, len(t.Partitions))
		resp.Topics = append(resp.Topics, kmsg.ReadShareGroupStateResponseTopic{TopicID: t.TopicID, Partitions: results})
		for i, p := range t.Partitions {
			k, out := Key{req.GroupID, t.TopicID, p.Partition}, &results[i]
			out.Partition = p.Partition
			s.run(pending, k, &out.ErrorCode, &out.ErrorMessage, func(sh *shard, done func(*kerr.Error)) *refusal {
				return sh.read(k, p.LeaderEpoch, truncationOf(&p.UnknownTags), out, done)
			})
		}
	}
}

var readUninitialized = &refusal{kerr.InvalidRequest, "Read operation on uninitialized share partition not allowed."}

// read always writes a snapshot. Its commit stores the leader epoch, shows that this broker is still the coordinator,
// and makes everything in the response durable.
func (sh *shard) read(k Key, leaderEpoch int32, t Truncation, out *kmsg.ReadShareGroupStateResponseTopicPartition, done func(*kerr.Error)) *refusal {
	p := sh.partitions[k]
	switch {
	case leaderEpoch < 0:
		return negativeLeader
	case p == nil:
		return readUninitialized
	case leaderEpoch < p.LeaderEpoch:
		return fencedLeader
	case !sh.exists(k):
		return unknownPartition
	}
	sh.truncate(k, p, t)
	p.LeaderEpoch = leaderEpoch
	state := p.clone()
	sh.storeSnapshot(k, p, func(err *kerr.Error) {
		if err == nil {
			out.StateEpoch, out.StartOffset = state.StateEpoch, state.StartOffset
			setLevels(&out.UnknownTags, state.Levels)
			setOutcomes(&out.UnknownTags, state.Outcomes)
			for _, b := range state.Batches {
				out.StateBatches = append(out.StateBatches, kmsg.ReadShareGroupStateResponseTopicPartitionStateBatch{
					FirstOffset: b.FirstOffset, LastOffset: b.LastOffset, DeliveryState: int8(b.State), DeliveryCount: b.DeliveryCount,
				})
			}
		}
		done(err)
	})
	return nil
}
