package cluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"millrace/net/wait"
	"millrace/segment/batch"
	"millrace/tools/test/rig"
	"millrace/tools/test/rig/history"
)

const (
	trimmedTopic = "trimmed"
	// retentionBytes is so small that retention deletes records within a schedule, as well as DeleteRecords.
	retentionBytes = 1 << 20
	trimInterval   = 5 * time.Second
)

// retentionClients are topicClients whose records are deleted by retention.bytes and DeleteRecords, while a group reads them. No
// other record may be lost, and no deleted one may return.
type retentionClients struct {
	*topicClients
	admin    *kadm.Client
	consumer *rig.Consumer
	found    rig.Findings

	trimming, reading background
	// asked and confirmed are the highest log start offsets of DeleteRecords. They belong to trimming while that runs.
	asked, confirmed [topicPartitions]int64
}

func startRetentionClients(ctx context.Context, c *cluster, seed uint64) (w *retentionClients, err error) {
	w = &retentionClients{}
	config := map[string]*string{"segment.bytes": new("1048576"), "retention.bytes": new(fmt.Sprint(retentionBytes))}
	if w.topicClients, err = startTopicClients(ctx, c, trimmedTopic, config, 16<<10, seed); err != nil {
		return nil, err
	}
	if w.admin, err = kadm.NewOptClient(rig.ImpatientOptions(c.bootstrap())...); err != nil {
		return nil, err
	}
	if w.consumer, err = rig.NewConsumer(c.bootstrap(), w.topic, w.topic, w.history, &w.found, rig.ShortTimeouts...); err != nil {
		return nil, err
	}
	w.reading.start(ctx, w.consumer.Run)
	w.trimming.start(ctx, func(ctx context.Context) {
		for range wait.Ticks(ctx.Done(), trimInterval) {
			w.trim(ctx, rand.Int32N(topicPartitions))
		}
	})
	return w, nil
}

// trim deletes the first quarter of a partition. Errors are normal during a fault.
func (w *retentionClients) trim(ctx context.Context, p int32) {
	starts, err := rig.StartOffsets(ctx, w.admin, w.topic)
	if err != nil {
		return
	}
	var offsets kadm.Offsets
	w.asked[p] = max(w.asked[p], (3*starts[p]+w.history.AcknowledgedEnd(p))/4)
	offsets.AddOffset(w.topic, p, w.asked[p], -1)
	deleted, _ := w.admin.DeleteRecords(ctx, offsets)
	if r, ok := deleted.Lookup(w.topic, p); ok && r.Err == nil {
		w.confirmed[p] = max(w.confirmed[p], r.LowWatermark)
	}
}

func (w *retentionClients) Failures() error { return errors.Join(w.producer.Failure(), w.found.Err()) }

// Check reads the topic after each round, before retention deletes what was written during the faults.
func (w *retentionClients) Check(ctx context.Context) error {
	defer w.trimming.resume()
	defer w.resume()
	return w.stopAndRead(ctx)
}

func (w *retentionClients) Finish(ctx context.Context) error {
	defer w.consumer.Close()
	defer w.reading.stop()
	return w.stopAndRead(ctx)
}

func (w *retentionClients) stopAndRead(ctx context.Context) error {
	w.trimming.stop()
	w.stop()
	if err := w.cluster.eventually(ctx, w.producer.Flush); err != nil {
		return err
	}
	return errors.Join(w.cluster.eventually(ctx, w.readBack), w.Failures())
}

func (w *retentionClients) readBack(ctx context.Context) error {
	starts, startsErr := rig.StartOffsets(ctx, w.admin, w.topic)
	ends, err := rig.EndOffsets(ctx, w.admin, w.topic)
	if err = errors.Join(err, startsErr); err != nil {
		return err
	}
	var found []history.Violation
	for p, start := range starts {
		var read batchBytes
		records := rig.ReadBack(ctx, w.cluster.bootstrap(), w.topic, p, start, ends[p], &err, kgo.WithHooks(&read))
		found = slices.Concat(found, w.history.Check(p, start, records), judgeFront(p, start, w.asked[p], read.n.Load()))
		if start < w.confirmed[p] {
			w.found.Fail(fmt.Errorf("%w: %s-%d starts at %d, but DeleteRecords returned %d", rig.ErrAnomaly, w.topic, p, start, w.confirmed[p]))
		}
		w.history.Trim(p, start)
	}
	if after, _ := rig.StartOffsets(ctx, w.admin, w.topic); err != nil || !maps.Equal(after, starts) {
		return cmp.Or(err, errors.New("retention has deleted records while they were read"))
	}
	w.found.Add(found...)
	return w.consumer.CatchUp(ctx, w.admin, ends)
}

// judgeFront checks a partition's log start offset. Only retention can move it past the highest offset requested by
// DeleteRecords, and retention leaves at least retention.bytes. If less is left, records were lost.
func judgeFront(p int32, start, asked, bytes int64) []history.Violation {
	if start <= asked || bytes >= retentionBytes {
		return nil
	}
	return []history.Violation{{Kind: history.Lost, Partition: p,
		Text: fmt.Sprintf("the log starts at %d with %d bytes, retention leaves %d, and DeleteRecords was asked for %d at most",
			start, bytes, retentionBytes, asked)}}
}

// batchBytes counts the bytes of the batches that a client reads, as stored in the log.
type batchBytes struct{ n atomic.Int64 }

// OnFetchBatchRead is called by the client for each batch.
func (b *batchBytes) OnFetchBatchRead(_ kgo.BrokerMetadata, _ string, _ int32, m kgo.FetchBatchMetrics) {
	b.n.Add(int64(batch.HeaderSize + m.CompressedBytes)) // the client leaves the header out
}
