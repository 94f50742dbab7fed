package wire

import "github.com/twmb/franz-go/pkg/kmsg"

// AppendShareFetchResponse appends resp, version 1 or 2, with its size and header to dst[:0]. The records are not taken
// from resp: recordsBytes has their size for each partition in order, and the caller sends them at the returned splits.
func AppendShareFetchResponse(dst []byte, correlationID int32, resp *kmsg.ShareFetchResponse, recordsBytes []int) (b []byte, splits []Split) {
	b = BeginResponse(dst[:0], correlationID, true)
	b = appendInt32(b, resp.ThrottleMillis)
	b = appendInt16(b, resp.ErrorCode)
	b = appendNullableString(b, resp.ErrorMessage, true)
	b = appendInt32(b, resp.AcquisitionLockTimeoutMillis)
	b = appendCount(b, len(resp.Topics), true)
	total := 0
	for i := range resp.Topics {
		t := &resp.Topics[i]
		b = append(b, t.TopicID[:]...)
		b = appendCount(b, len(t.Partitions), true)
		for j := range t.Partitions {
			p, n := &t.Partitions[j], recordsBytes[0]
			recordsBytes, total = recordsBytes[1:], total+n
			b = appendInt32(b, p.Partition)
			b = appendInt16(b, p.ErrorCode)
			b = appendNullableString(b, p.ErrorMessage, true)
			b = appendInt16(b, p.AcknowledgeErrorCode)
			b = appendNullableString(b, p.AcknowledgeErrorMessage, true)
			b = appendInt32(b, p.CurrentLeader.LeaderID)
			b = appendInt32(b, p.CurrentLeader.LeaderEpoch)
			b = append(b, 0)
			b = appendCount(b, n, true)
			if n > 0 {
				splits = append(splits, Split{At: len(b), N: n})
			}
			b = appendCount(b, len(p.AcquiredRecords), true)
			for _, a := range p.AcquiredRecords {
				b = appendInt64(b, a.FirstOffset)
				b = appendInt64(b, a.LastOffset)
				b = appendInt16(b, a.DeliveryCount)
				b = append(b, 0)
			}
			b = append(b, 0)
		}
		b = append(b, 0)
	}
	b = appendCount(b, len(resp.NodeEndpoints), true)
	for _, n := range resp.NodeEndpoints {
		b = appendEndpoint(b, &NodeEndpoint{n.NodeID, n.Host, n.Port, n.Rack})
	}
	b = append(b, 0)
	FinishResponse(b, total)
	return b, splits
}
