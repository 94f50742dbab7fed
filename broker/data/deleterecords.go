package data

import (
	"millrace/net/server"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// DeleteRecords advances the log start offsets of partitions. It waits for the disk.
func (s *Service) DeleteRecords(_ server.Client, req *kmsg.DeleteRecordsRequest) *kmsg.DeleteRecordsResponse {
	resp := req.ResponseKind().(*kmsg.DeleteRecordsResponse)
	for _, t := range req.Topics {
		rt := kmsg.NewDeleteRecordsResponseTopic()
		rt.Topic = t.Topic
		for _, p := range t.Partitions {
			rp := kmsg.NewDeleteRecordsResponseTopicPartition()
			rp.Partition, rp.LowWatermark = p.Partition, -1
			partition, err := s.replicas.Lookup(t.Topic, p.Partition)
			if err == nil {
				err = s.checkDeletable(t.Topic)
			}
			if err == nil && partition.Log().Dir().Stalled() {
				err = kerr.RequestTimedOut
			}
			if err == nil {
				rp.LowWatermark, err = partition.DeleteRecords(p.Offset)
			}
			rp.ErrorCode = ErrorCode(err)
			rt.Partitions = append(rt.Partitions, rp)
		}
		resp.Topics = append(resp.Topics, rt)
	}
	return resp
}

// checkDeletable refuses the topics whose records Kafka does not let clients delete: internal topics, and those whose
// cleanup policy is only compaction.
func (s *Service) checkDeletable(name string) error {
	if m := s.metadata.Image().Topic(name); m != nil && m.Internal {
		return kerr.InvalidTopicException
	}
	if t := s.replicas.Topic([]byte(name)); t != nil {
		if c := t.Config(); c.Compact && !c.Delete {
			return kerr.PolicyViolation
		}
	}
	return nil
}
