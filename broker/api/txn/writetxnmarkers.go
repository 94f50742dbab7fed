package txn

import (
	"sync/atomic"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/broker/api/coordinator"
	"millrace/broker/api/data"
	"millrace/broker/meta"
	"millrace/broker/node/replica"
	"millrace/net/server"
)

// MarkerHandler writes the markers that coordinators send to this broker's partitions.
type MarkerHandler struct {
	Replicas     *replica.Manager
	WriteData    MarkerFunc
	WriteOffsets MarkerFunc // for meta.ConsumerOffsets

	limit  markerLimit
	filter MarkerFilter
}

// WriteTxnMarkers handles the WriteTxnMarkers request (key 27, versions 1-2). It replies when every marker is committed
// or has failed. The group coordinator writes the markers of its own partitions, because they change its state.
func (h *MarkerHandler) WriteTxnMarkers(_ server.Client, req *kmsg.WriteTxnMarkersRequest, reply func(*kmsg.WriteTxnMarkersResponse)) {
	resp := req.ResponseKind().(*kmsg.WriteTxnMarkersResponse)
	writes := coordinator.NewCountdown(func() { reply(resp) })
	resp.Markers = make([]kmsg.WriteTxnMarkersResponseMarker, len(req.Markers))
	for i := range req.Markers {
		m := &req.Markers[i]
		topics := make([]kmsg.WriteTxnMarkersResponseMarkerTopic, len(m.Topics))
		resp.Markers[i].ProducerID, resp.Markers[i].Topics = m.ProducerID, topics
		for j, t := range m.Topics {
			results := make([]kmsg.WriteTxnMarkersResponseMarkerTopicPartition, len(t.Partitions))
			topics[j].Topic, topics[j].Partitions = t.Topic, results
			write := h.WriteData
			if t.Topic == meta.ConsumerOffsets {
				write = h.WriteOffsets
			}
			filter := h.filter.Topic(m.ProducerID, &t)
			for k, partition := range t.Partitions {
				writes.Add()
				limited := func(done func(int16)) { h.limit.write(write, m, t.Topic, partition, done) }
				done := func(code int16) {
					results[k].Partition, results[k].ErrorCode = partition, code
					writes.Release()
				}
				p, err := h.Replicas.Lookup(t.Topic, partition)
				if t.Topic == meta.AuditLog { // it has no transactions, so only a client asks for this
					err = kerr.InvalidTopicException
				}
				if _, ofCoordinator := topicIDOf(&t.UnknownTags); err == nil && !ofCoordinator && p.Log().Config().Refusal.RefusesAll() {
					err = p.Log().Config().Refusal.Err // WriteData would confirm an abort that it has not written
				}
				if err != nil {
					done(data.ErrorCode(err))
					continue
				}
				filter(k, Replica{TopicID: p.TopicID, LeaderEpoch: p.LeaderEpoch()}, limited, done)
			}
		}
	}
	writes.Release()
}

// MarkerEpochsOf reads the epochs from the logs of a broker's replicas.
func MarkerEpochsOf(replicas *replica.Manager) func(topic string, partition int32, producerID int64) int32 {
	return func(topic string, partition int32, producerID int64) int32 {
		if p := replicas.Partition(topic, partition); p != nil {
			return p.Log().CoordinatorEpoch(producerID)
		}
		return -1
	}
}

// maxMarkersInProgress bounds the memory of markers, which are exempt from the logs' memory budget. A marker takes four
// bytes of a request, but holds a batch, a timer and possibly a goroutine until it is committed.
const maxMarkersInProgress = 32768

// markerLimit counts the markers in progress.
type markerLimit struct{ inProgress atomic.Int32 }

// MarkerFunc writes a marker to one partition and calls done once.
type MarkerFunc func(m *kmsg.WriteTxnMarkersRequestMarker, topic string, partition int32, done func(errorCode int16))

// write calls f, or refuses the marker if too many are in progress. The coordinator then sends it again.
func (l *markerLimit) write(f MarkerFunc, m *kmsg.WriteTxnMarkersRequestMarker, topic string, partition int32, done func(int16)) {
	finish := func(code int16) {
		l.inProgress.Add(-1)
		done(code)
	}
	if l.inProgress.Add(1) > maxMarkersInProgress {
		finish(kerr.ThrottlingQuotaExceeded.Code)
		return
	}
	f(m, topic, partition, finish)
}
