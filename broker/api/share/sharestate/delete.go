package sharestate

import (
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/broker/api/coordinator"
	"millrace/net/server"
)

// Delete removes the state of a share partition, if it has any. No epoch fences a deletion, so a late one would remove
// state that was created since. Delete therefore calls confirm before each retry, and fails with the error that confirm
// reports. confirm must not block.
func (c *Client) Delete(k Key, confirm func(done func(*kerr.Error)), done func(*kerr.Error)) {
	c.start(operation{api: &deleteAPI, key: k, confirm: confirm, done: withoutState(done)})
}

var deleteAPI = api{
	request: func(ops []*operation) kmsg.Request {
		req := &kmsg.DeleteShareGroupStateRequest{GroupID: ops[0].key.Group}
		for _, op := range ops {
			p := kmsg.DeleteShareGroupStateRequestTopicPartition{Partition: op.key.Partition}
			req.Topics = append(req.Topics, kmsg.DeleteShareGroupStateRequestTopic{
				TopicID: op.key.TopicID, Partitions: []kmsg.DeleteShareGroupStateRequestTopicPartition{p},
			})
		}
		return req
	},
	results: codesOf,
}

// DeleteShareGroupState handles the request with key 86 (version 0).
func (s *Service) DeleteShareGroupState(_ server.Client, req *kmsg.DeleteShareGroupStateRequest, reply func(*kmsg.DeleteShareGroupStateResponse)) {
	resp := req.ResponseKind().(*kmsg.DeleteShareGroupStateResponse)
	var deleted []Key
	pending := coordinator.NewCountdown(func() { s.invalidate(deleted, func() { reply(resp) }) })
	defer pending.Release()
	for _, t := range req.Topics {
		results := make([]kmsg.DeleteShareGroupStateResponseTopicPartition, len(t.Partitions))
		resp.Topics = append(resp.Topics, kmsg.DeleteShareGroupStateResponseTopic{TopicID: t.TopicID, Partitions: results})
		for i, p := range t.Partitions {
			k, out := Key{req.GroupID, t.TopicID, p.Partition}, &results[i]
			out.Partition = p.Partition
			s.run(pending, k, &out.ErrorCode, &out.ErrorMessage, func(sh *shard, done func(*kerr.Error)) *refusal {
				if !sh.exists(k) {
					return unknownPartition // the state goes with the topic
				}
				// The tombstone is written even without state in memory, because an earlier one may have been lost.
				sh.remove(k)
				deleted = append(deleted, k)
				sh.append([]coordinator.Record{tombstone(k)}, done)
				return nil
			})
		}
	}
}
