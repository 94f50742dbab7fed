package group

import (
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// WriteMarker handles the part of a WriteTxnMarkers request that concerns one partition of __consumer_offsets. It calls
// done once, when the marker is written and the transaction's pending offsets are visible or discarded, or when the
// write has failed.
func (s *Service) WriteMarker(m *kmsg.WriteTxnMarkersRequestMarker, topic string, partition int32, done func(errorCode int16)) {
	shards := s.Machines() // indexed by partition of __consumer_offsets
	if topic != OffsetsTopic || partition < 0 || int(partition) >= len(shards) {
		done(kerr.UnknownTopicOrPartition.Code)
		return
	}
	sh := shards[partition]
	sh.Lock()
	defer sh.Unlock()
	producerID, commit := m.ProducerID, m.Committed
	finish := func(err *kerr.Error) {
		if err == nil {
			sh.endTransaction(producerID, commit)
		}
		sh.AfterUnlock(func() { done(markerCode(err)) })
	}
	if err := sh.Ready(); err != nil {
		finish(err)
		return
	}
	// The producer may have offset commits that wait for the transaction coordinator to confirm their transaction. This
	// marker may end that transaction, which makes the confirmation stale. markerQueued and markerEnded therefore make those
	// commits ask the coordinator again, so that no commit is written after the end of its transaction (verification.go).
	sh.markerQueued(m)
	sh.AppendMarker(m, func(err *kerr.Error) {
		finish(err)
		sh.markerEnded(m)
	})
}

// markerCode converts an error of the group coordinator to one that the transaction coordinator expects of a partition.
func markerCode(err *kerr.Error) int16 {
	switch err {
	case kerr.NotCoordinator, kerr.CoordinatorNotAvailable, kerr.CoordinatorLoadInProgress:
		return kerr.NotLeaderForPartition.Code
	}
	return codeOf(err)
}

// endTransaction applies a marker that is in the log. It removes the producer's pending offsets. If the transaction is
// committed, each becomes the group's offset, unless a later commit for the partition has already taken effect.
func (sh *shard) endTransaction(producerID int64, commit bool) {
	for k := range sh.transactions[producerID] {
		g := sh.groups[k.group]
		if g == nil {
			continue // deleted during the transaction
		}
		g.scheduleMeasurement() // schedules a new measurement of the group's memory
		if o, takesEffect := g.pendingOffsets.end(k.topicPartition, producerID, commit); takesEffect {
			g.setOffset(k.topic, k.partition, o)
		}
	}
	delete(sh.transactions, producerID)
}
