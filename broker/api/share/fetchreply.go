package share

import (
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/valyala/bytebufferpool"

	"millrace/broker/api/data"
	"millrace/net/server"
	"millrace/net/wire"
)

// refuse responds with a top-level error.
func (f *fetch) refuse(refusal failure) {
	f.send(&kmsg.ShareFetchResponse{ErrorCode: refusal.code, ErrorMessage: refusal.message}, nil, nil)
}

// respond sends the partitions about which the member has something to learn.
func (f *fetch) respond() {
	resp := &kmsg.ShareFetchResponse{AcquisitionLockTimeoutMillis: f.s.lockDurationMs(f.session.group)}
	var hints data.LeaderHints
	var sizes []int
	entries := slices.SortedFunc(maps.Values(f.entries), func(a, b *fetchEntry) int { return a.id.Compare(b.id) })
	for _, e := range entries {
		if !e.added && !e.acked && !e.ready && e.bytes == 0 && e.failure.code == 0 {
			continue
		}
		if e.bytes > 0 && e.partition != nil {
			var records int64
			for _, d := range e.deliveries {
				records += d.Last - d.First + 1
			}
			f.s.opts.Consumed(e.partition.replica.Topic, int(records), e.bytes)
			f.r.NoteTopic(e.partition.replica.Topic)
		}
		if n := len(resp.Topics); n == 0 || resp.Topics[n-1].TopicID != e.id.Topic {
			resp.Topics = append(resp.Topics, kmsg.ShareFetchResponseTopic{TopicID: e.id.Topic})
		}
		t := &resp.Topics[len(resp.Topics)-1]
		t.Partitions, sizes = append(t.Partitions, f.describe(e, &hints)), append(sizes, e.bytes)
	}
	for _, n := range hints.Nodes {
		resp.NodeEndpoints = append(resp.NodeEndpoints, kmsg.ShareFetchResponseNodeEndpoint{NodeID: n.NodeID, Host: n.Host, Port: n.Port, Rack: n.Rack})
	}
	f.s.counters.acquired.Add(f.want.Records)
	f.s.counters.fetchedBytes.Add(int64(f.bytes))
	f.send(resp, entries, sizes)
}

func (f *fetch) describe(e *fetchEntry, hints *data.LeaderHints) kmsg.ShareFetchResponseTopicPartition {
	p := kmsg.ShareFetchResponseTopicPartition{
		Partition: e.id.Index, ErrorCode: e.failure.code, ErrorMessage: e.failure.message,
		AcknowledgeErrorCode: e.ack.code, AcknowledgeErrorMessage: e.ack.message,
	}
	p.CurrentLeader.LeaderID, p.CurrentLeader.LeaderEpoch = f.s.leaderHint(hints, f.r.Conn.Listener(), e.id, e.failure, e.ack.failure)
	for _, d := range e.deliveries {
		p.AcquiredRecords = append(p.AcquiredRecords, kmsg.ShareFetchResponseTopicPartitionAcquiredRecord{
			FirstOffset: d.First, LastOffset: d.Last, DeliveryCount: d.Count,
		})
	}
	return p
}

// send hands the response to the connection: pieces of a pooled buffer, with the ranges of the log between them. sizes
// has the record bytes of each partition of resp, and entries is in the same order.
func (f *fetch) send(resp *kmsg.ShareFetchResponse, entries []*fetchEntry, sizes []int) {
	f.r.CountErrors(resp)
	f.r.ChargeRecordBytes(f.bytes)
	resp.ThrottleMillis = f.r.ThrottleMs(true)
	buf := bytebufferpool.Get()
	var splits []wire.Split
	buf.B, splits = wire.AppendShareFetchResponse(buf.B, f.r.Header.CorrelationID, resp, sizes)
	var parts []server.Part
	at := 0
	for _, e := range entries {
		if e.bytes > 0 {
			parts = append(parts, server.Part{Bytes: buf.B[at:splits[0].At]})
			at, splits = splits[0].At, splits[1:]
			for _, r := range e.ranges {
				parts = append(parts, server.Part{Bytes: r.Mem, Fd: r.Fd, Off: r.Off, Len: r.Len, Ref: r.Ref})
			}
		}
	}
	f.r.Reply(append(parts, server.PooledPart(buf, at))...)
}
