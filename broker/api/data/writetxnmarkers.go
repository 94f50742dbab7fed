package data

import (
	"millrace/segment"
	"millrace/segment/batch"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// WriteMarker appends a transaction marker to a partition that this broker leads. It does not block. done is called
// once, on any goroutine, when the marker is committed or has failed, and must not block.
//
// An administrator aborts a transaction with the same request as a coordinator.
func (s *Service) WriteMarker(m *kmsg.WriteTxnMarkersRequestMarker, topic string, partition int32, done func(errorCode int16)) {
	p, err := s.opts.Replicas.Lookup(topic, partition)
	invalidProducer := m.ProducerID < 0 || m.ProducerEpoch < 0
	if err == nil && invalidProducer {
		err = kerr.InvalidProducerEpoch
	}
	if err != nil {
		done(ErrorCode(err))
		return
	}
	if p.IsLeader() && p.Log().Config().Refusal.RefusesAll() {
		done(0) // a mirror has no transaction of this cluster, and the coordinator would repeat a refused marker for ever
		return
	}
	marker := batch.Marker{
		ProducerID: m.ProducerID, ProducerEpoch: m.ProducerEpoch, CoordinatorEpoch: m.CoordinatorEpoch, Commit: m.Committed,
	}
	brokerWrite(p, marker.Batch(s.opts.ClusterTime().UnixMilli()), segment.TxnRules{BumpsEpoch: m.TransactionVersion >= 2}, done)
}
