package records

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/net/fair"
	"millrace/segment/batch"
)

const (
	// MaxBatchBytes bounds a batch after decompression.
	MaxBatchBytes = 16 << 20
	// smallBatchBytes is what every Reader may decompress at once.
	smallBatchBytes = 2 << 20
	// maxHeaders bounds the headers of a record. A decoded header is twenty times the size of an empty one in a batch.
	maxHeaders = 1 << 16
)

// ErrUnreadable is the error for a batch that is malformed or exceeds the limits of a Reader.
var ErrUnreadable = errors.New("unreadable batch")

// largeBatches is a semaphore for the batches above smallBatchBytes that the process has decompressed. Without it, a few
// kilobytes in a topic would cost MaxBatchBytes for each of many Readers. Two users leave one to the others.
var largeBatches = fair.NewSemaphore(5, 2)

// partitionData is the unread part of one partition in a Fetch response.
type partitionData struct {
	partition int32
	first     batch.Batch // nil at the end
	rest      []byte
	// aborted has the aborted transactions that have not begun before first, by first offset.
	aborted []kmsg.FetchResponseTopicPartitionAbortedTransaction
	// aborting has the producers whose aborted transaction has begun and not ended.
	aborting map[int64]bool
}

func newPartitionData(p kmsg.FetchResponseTopicPartition) (*partitionData, error) {
	d := &partitionData{partition: p.Partition, rest: p.RecordBatches, aborted: p.AbortedTransactions, aborting: map[int64]bool{}}
	slices.SortFunc(d.aborted, func(a, b kmsg.FetchResponseTopicPartitionAbortedTransaction) int {
		return cmp.Compare(a.FirstOffset, b.FirstOffset)
	})
	if err := d.advance(); errors.Is(err, batch.ErrCorrupt) {
		return d, fmt.Errorf("%w: %v", ErrUnreadable, err)
	}
	return d, nil
}

// advance sets first to nil if no whole batch follows. A response may end inside a batch.
func (d *partitionData) advance() (err error) {
	d.first, _, err = batch.Next(d.rest)
	d.rest = d.rest[len(d.first):]
	return err
}

// take removes the first batch. Control batches and those of aborted transactions are not visible.
func (d *partitionData) take() (b batch.Batch, visible bool) {
	b = d.first
	_ = d.advance() // a corrupt batch is reported when it is the first of a response
	for len(d.aborted) > 0 && d.aborted[0].FirstOffset <= b.LastOffset() {
		d.aborting[d.aborted[0].ProducerID], d.aborted = true, d.aborted[1:]
	}
	if marker, ok := b.Marker(); ok && !marker.Commit {
		delete(d.aborting, b.ProducerID())
	}
	return b, !b.IsControl() && !(b.IsTransactional() && d.aborting[b.ProducerID()])
}

// decoder iterates over the records of one batch.
type decoder struct {
	batch      batch.Batch
	nextOffset int64             // of the batch
	records    *batch.RecordIter // nil between batches
	large      bool              // it holds a unit of largeBatches, as user
	user       fair.User
	headers    []batch.Header
	record     kgo.Record
}

func (d *decoder) open() bool { return d.records != nil }

func (d *decoder) start(ctx context.Context, topic string, partition int32, b batch.Batch) (err error) {
	d.batch, d.nextOffset = b, b.NextOffset()
	d.record = kgo.Record{Topic: topic, Partition: partition, LeaderEpoch: b.LeaderEpoch(), ProducerID: b.ProducerID(), ProducerEpoch: b.ProducerEpoch()}
	if !b.ValidCRC() {
		return d.fail(errors.New("wrong checksum"))
	}
	if d.records, err = batch.Records(b, smallBatchBytes); errors.Is(err, batch.ErrBomb) {
		d.user = fair.UserOf(ctx)
		if err := largeBatches.Acquire(ctx, d.user, 1); err != nil {
			return err
		}
		d.large = true
		d.records, err = batch.Records(b, MaxBatchBytes)
	}
	if err != nil {
		return d.fail(err)
	}
	return nil
}

// next returns the next record at or after an offset. It returns nil and closes the batch at its end. With placeholders, a
// record that exceeds a limit is no error.
func (d *decoder) next(from int64, placeholders bool) (_ *kgo.Record, err error) {
	for d.records.Next() {
		in, out := d.records.Record(), &d.record
		if out.Offset = d.batch.BaseOffset() + int64(in.OffsetDelta); out.Offset < from {
			continue
		}
		out.Timestamp, out.Context = time.UnixMilli(d.batch.TimestampOf(in)), nil
		if placeholders {
			if cause := exceedsLimits(in); cause != nil {
				out.Key, out.Value, out.Headers = nil, nil, appendLastHeaders(out.Headers[:0], in)
				markUnreadable(out, cause)
				return out, nil
			}
		}
		if in.HeaderCount > maxHeaders {
			return nil, d.fail(fmt.Errorf("a record has %d headers", in.HeaderCount))
		}
		if d.headers, err = in.Headers(d.headers[:0]); err != nil {
			return nil, d.fail(err)
		}
		out.Key, out.Value, out.Headers = in.Key, in.Value, out.Headers[:0]
		for _, h := range d.headers {
			out.Headers = append(out.Headers, kgo.RecordHeader(h))
		}
		return out, nil
	}
	if err := d.records.Err(); err != nil {
		return nil, d.fail(err)
	}
	d.close()
	return nil, nil
}

func (d *decoder) fail(cause error) error {
	err := fmt.Errorf("%w at offsets %d to %d of %s-%d: %v", ErrUnreadable, d.batch.BaseOffset(), d.batch.LastOffset(), d.record.Topic, d.record.Partition, cause)
	d.close()
	return err
}

func (d *decoder) close() {
	if d.open() {
		d.records.Close()
	}
	if d.large {
		largeBatches.Release(d.user, 1)
	}
	*d = decoder{nextOffset: d.nextOffset}
}
