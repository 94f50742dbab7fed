package data

import (
	"millrace/segment"
	"millrace/segment/batch"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// WriteMarker appends a transaction marker to a partition that this broker leads, for a WriteTxnMarkers request. The
// sender is a transaction coordinator, or an administrator who aborts a transaction.
//
// WriteMarker does not block. It calls done once, on any goroutine, when the marker is committed or has failed. done must
// not block.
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
	// A mirrored topic is a copy of a topic in another cluster. Its log refuses all local writes, so it has no transaction of
	// this cluster to end. Report success, because the coordinator would repeat a refused marker forever.
	if p.IsLeader() && p.Log().Config().Refusal.RefusesAll() {
		done(0)
		return
	}
	marker := batch.Marker{
		ProducerID: m.ProducerID, ProducerEpoch: m.ProducerEpoch, CoordinatorEpoch: m.CoordinatorEpoch, Commit: m.Committed,
	}
	// Under transaction version 2 (KIP-890), a marker carries the next producer epoch.
	brokerWrite(p, marker.Batch(s.opts.ClusterTime().UnixMilli()), segment.TxnRules{BumpsEpoch: m.TransactionVersion >= 2}, done)
}
