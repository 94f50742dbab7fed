package soak

import (
	"fmt"
	"sync/atomic"

	"github.com/twmb/franz-go/pkg/kgo"

	"millrace/segment/batch"
	"millrace/tools/test/rig/history"
)

// judgeFront checks a partition's log start offset. Only retention can move it past the highest offset requested by
// DeleteRecords, and retention leaves at least retention.bytes. If less is left, records were lost.
func judgeFront(p int32, start, asked, bytes int64) []history.Violation {
	if start <= asked || bytes >= retentionBytes {
		return nil
	}
	return []history.Violation{{Kind: history.Lost, Partition: p,
		Text: fmt.Sprintf("the log starts at %d with %d bytes, retention leaves %d, and DeleteRecords was asked for %d at most", start, bytes, retentionBytes, asked)}}
}

// batchBytes counts the bytes of the batches that a client reads, as stored in the log.
type batchBytes struct{ n atomic.Int64 }

// OnFetchBatchRead is called by the client for each batch.
func (b *batchBytes) OnFetchBatchRead(_ kgo.BrokerMetadata, _ string, _ int32, m kgo.FetchBatchMetrics) {
	b.n.Add(int64(batch.HeaderSize + m.CompressedBytes)) // the client leaves the header out
}
