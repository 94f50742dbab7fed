package broker

import (
	"sync/atomic"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/broker/meta"
	"millrace/net/server"
)

// writeTxnMarkers handles the WriteTxnMarkers request (key 27, versions 1-2). It replies when every marker is committed
// or has failed. The group coordinator writes the markers of its own partitions, because they change its state.
func (b *Broker) writeTxnMarkers(_ server.Client, req *kmsg.WriteTxnMarkersRequest, reply func(*kmsg.WriteTxnMarkersResponse)) {
	resp := req.ResponseKind().(*kmsg.WriteTxnMarkersResponse)
	var waiting atomic.Int32
	finishOne := func() {
		if waiting.Add(-1) == 0 {
			reply(resp)
		}
	}
	waiting.Add(1) // no reply before all writes have started
	resp.Markers = make([]kmsg.WriteTxnMarkersResponseMarker, len(req.Markers))
	for i := range req.Markers {
		m := &req.Markers[i]
		topics := make([]kmsg.WriteTxnMarkersResponseMarkerTopic, len(m.Topics))
		resp.Markers[i].ProducerID, resp.Markers[i].Topics = m.ProducerID, topics
		for j, t := range m.Topics {
			results := make([]kmsg.WriteTxnMarkersResponseMarkerTopicPartition, len(t.Partitions))
			topics[j].Topic, topics[j].Partitions = t.Topic, results
			write := b.data.WriteMarker
			if t.Topic == meta.ConsumerOffsets {
				write = b.groups.WriteMarker
			}
			for k, partition := range t.Partitions {
				waiting.Add(1)
				write(m, t.Topic, partition, func(code int16) {
					results[k].Partition, results[k].ErrorCode = partition, code
					finishOne()
				})
			}
		}
	}
	finishOne()
}
