package sharestate

import (
	"cmp"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/broker/api/coordinator"
	"millrace/net/server"
)

// Write merges a change into the state of a share partition, and calls done when the change is committed. It retains
// change.Batches until then. After FENCED_LEADER_EPOCH, FENCED_STATE_EPOCH or INVALID_REQUEST (the state was deleted),
// the caller's copy of the state is out of date. After POLICY_VIOLATION it is too: the owner's share of the memory is
// used up, and only the start offset and the first offsets from there have been stored.
func (c *Client) Write(k Key, change State, done func(*kerr.Error)) {
	c.start(operation{api: &writeAPI, key: k, state: change, done: withoutState(done)})
}

var writeAPI = api{
	request: func(ops []*operation) kmsg.Request {
		req := &kmsg.WriteShareGroupStateRequest{Version: 1, GroupID: ops[0].key.Group}
		for _, op := range ops {
			p := kmsg.WriteShareGroupStateRequestTopicPartition{
				Partition: op.key.Partition, StateEpoch: op.state.StateEpoch, LeaderEpoch: op.state.LeaderEpoch,
				StartOffset: op.state.StartOffset, DeliveryCompleteCount: -1,
			}
			p.StateBatches = make([]kmsg.WriteShareGroupStateRequestTopicPartitionStateBatch, len(op.state.Batches))
			for i, b := range op.state.Batches {
				out := &p.StateBatches[i]
				out.FirstOffset, out.LastOffset, out.DeliveryState, out.DeliveryCount = b.FirstOffset, b.LastOffset, int8(b.State), b.DeliveryCount
			}
			setLevels(&p.UnknownTags, op.state.Levels)
			setOutcomes(&p.UnknownTags, op.state.Outcomes)
			req.Topics = append(req.Topics, kmsg.WriteShareGroupStateRequestTopic{
				TopicID: op.key.TopicID, Partitions: []kmsg.WriteShareGroupStateRequestTopicPartition{p},
			})
		}
		return req
	},
	results: codesOf,
}

// WriteShareGroupState handles the request with key 85 (versions 0-1).
func (s *Service) WriteShareGroupState(_ server.Client, req *kmsg.WriteShareGroupStateRequest, reply func(*kmsg.WriteShareGroupStateResponse)) {
	resp := req.ResponseKind().(*kmsg.WriteShareGroupStateResponse)
	pending := coordinator.NewCountdown(func() { reply(resp) })
	defer pending.Release()
	for _, t := range req.Topics {
		results := make([]kmsg.WriteShareGroupStateResponseTopicPartition, len(t.Partitions))
		resp.Topics = append(resp.Topics, kmsg.WriteShareGroupStateResponseTopic{TopicID: t.TopicID, Partitions: results})
		for i, p := range t.Partitions {
			k, out := Key{req.GroupID, t.TopicID, p.Partition}, &results[i]
			out.Partition = p.Partition
			s.run(pending, k, &out.ErrorCode, &out.ErrorMessage, func(sh *shard, done func(*kerr.Error)) *refusal {
				change := State{StateEpoch: p.StateEpoch, LeaderEpoch: p.LeaderEpoch, StartOffset: p.StartOffset, Batches: make([]Batch, len(p.StateBatches))}
				for i, b := range p.StateBatches {
					change.Batches[i] = Batch{b.FirstOffset, b.LastOffset, DeliveryState(b.DeliveryState), b.DeliveryCount}
				}
				var err error
				if change.Levels, err = levelsOf(&p.UnknownTags); err != nil {
					return badLevels
				}
				change.Outcomes = outcomesOf(&p.UnknownTags)
				return sh.write(k, change, done)
			})
		}
	}
}

// maxBatches bounds the batches of a share partition, so that its snapshot fits in one record. It is more than the
// limits of package window need.
const maxBatches = 48_000

var (
	writeUninitialized = &refusal{kerr.InvalidRequest, "Write operation on uninitialized share partition not allowed."}
	badBatch           = &refusal{kerr.InvalidRequest, "A state batch has an invalid range of offsets."}
	badLevels          = &refusal{kerr.InvalidRequest, "The state of the priority levels is malformed."}
	tooManyBatches     = &refusal{kerr.InvalidRequest, "The share partition would have too many state batches."}
)

func (sh *shard) write(k Key, change State, done func(*kerr.Error)) *refusal {
	p := sh.partitions[k]
	switch {
	case change.LeaderEpoch < 0:
		return negativeLeader
	case change.StateEpoch < 0:
		return negativeState
	case p == nil:
		return writeUninitialized
	case change.LeaderEpoch < p.LeaderEpoch:
		return fencedLeader
	case change.StateEpoch != p.StateEpoch: // Kafka accepts a higher epoch, which can only stem from a deleted group
		return fencedState
	case !sh.exists(k):
		return unknownPartition
	case slices.ContainsFunc(change.Batches, func(b Batch) bool { return !b.valid() }):
		return badBatch
	case change.batchCount() > maxBatches:
		return tooManyBatches
	}
	next := p.clone()
	next.apply(change)
	if next.batchCount() > maxBatches {
		return tooManyBatches
	}
	if !sh.admitOutcomes(p, next.Outcomes) {
		change.Outcomes = change.Outcomes.WithoutRanges()
		next.Outcomes = p.Outcomes.Merge(change.Outcomes)
	}
	if sh.admit(k, p, &next) {
		p.State = next
	} else {
		change = next.front(change)
		change.Outcomes = change.Outcomes.WithoutRanges() // some of those records will be delivered again
		before := p.batchCount()
		p.apply(change)
		p.excess = max(p.excess+p.batchCount()-before, 0)
		if !p.equal(next) {
			report := done
			done = func(err *kerr.Error) { report(cmp.Or(err, kerr.PolicyViolation)) }
		}
	}
	sh.changed(k, p)
	sh.svc.writes.Add(1)
	if p.ahead || p.updates >= sh.svc.opts.Config.UpdatesPerSnapshot {
		sh.storeSnapshot(k, p, done)
	} else {
		sh.storeUpdate(k, p, change, done)
	}
	return nil
}
