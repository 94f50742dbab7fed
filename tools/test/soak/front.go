package main

import (
	"fmt"
	"sync/atomic"

	"github.com/twmb/franz-go/pkg/kgo"

	"millrace/segment/batch"
	"millrace/tools/test/rig/history"
)

// judgeFront judges where a partition begins. Only DeleteRecords and retention move the start. Above all that
// DeleteRecords was asked for it can only be retention, which leaves at least retention.bytes; with less than that in
// the log, records at its front are lost.
func judgeFront(p int32, start, asked, bytes int64) []history.Violation {
	if start <= asked || bytes >= retentionBytes {
		return nil
	}
	return []history.Violation{{Kind: history.Lost, Partition: p,
		Text: fmt.Sprintf("the log starts at %d with %d bytes, retention leaves %d, and DeleteRecords was asked for %d at most", start, bytes, retentionBytes, asked)}}
}

// batchBytes counts the bytes of the batches that a client reads, as they lie in the log.
type batchBytes struct{ n atomic.Int64 }

// OnFetchBatchRead is called by the client for each batch.
func (b *batchBytes) OnFetchBatchRead(_ kgo.BrokerMetadata, _ string, _ int32, m kgo.FetchBatchMetrics) {
	b.n.Add(int64(batch.HeaderSize + m.CompressedBytes)) // the client leaves the header out
}
