package deadletter

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"

	"millrace/broker/decompress"
	"millrace/broker/queue/header"
	"millrace/broker/share/window"
	"millrace/segment"
	"millrace/segment/batch"
)

const (
	// targetBatchBytes is the size at which a batch gets no further dead letter.
	targetBatchBytes = 512 << 10
	// maxBatchBytes leaves room in a request between brokers.
	maxBatchBytes = 15 << 20
	// maxOffsetsPassed is the distance to the next record up to which a read goes on, instead of a new one beginning. The
	// records of one priority lie close together without being neighbors.
	maxOffsetsPassed = 100
	// recordOverhead is the most bytes by which the encoding of a record exceeds its key, value and encoded headers.
	recordOverhead = 36
)

// messages holds the values of the header __dlq.errors.message. Applications compare them, so the first two are Kafka's.
var messages = [...]string{
	window.LimitReached: "Offset delivery count exceeded the threshold.",
	window.Rejected:     "Offset rejected by client.",
	window.Expired:      "Record expired.",
}

// errStop ends a read of the source early.
var errStop = errors.New("stop reading")

// oversized says what happens to a record that does not fit into a batch of the dead-letter topic. Its producer may have
// compressed it.
type oversized uint8

const (
	compressAlone oversized = iota
	omitContent
)

// builder makes one batch of dead letters, for the first records of a job.
type builder struct {
	*batch.Builder
	job         *job
	maxBytes    int
	oversized   oversized
	copyHeaders bool
	nowMs       int64

	ranges []window.Stored // ranges[0] contains next
	next   int64           // the offset of the next dead letter
	full   bool            // the batch is complete
	err    error           // why the first dead letter cannot be made
	record batch.Record    // the next dead letter; its headers stay encoded, because a record can have millions
	slot   decompress.Slot
}

// build returns a batch of at least one dead letter. Only a compressed batch can exceed maxBytes.
func (j *job) build(maxBytes int, o oversized) (batch.Batch, error) {
	cfg := &j.opts.Image().GroupConfig(j.group).Share
	b := &builder{
		Builder: batch.NewBuilder(), job: j, maxBytes: maxBytes, oversized: o, copyHeaders: cfg.DeadLetterCopyHeaders,
		nowMs: j.opts.Now().UnixMilli(), ranges: j.ranges, next: j.ranges[0].First, slot: j.opts.Slots.ForNode(context.Background()),
	}
	defer b.slot.Release()
	for !b.full {
		if !cfg.DeadLetterCopyRecord && !cfg.DeadLetterCopyHeaders {
			b.add(nil)
		} else if err := b.copyFromSource(cfg.DeadLetterCopyRecord); err != nil {
			return nil, err
		}
	}
	if b.err != nil {
		return nil, b.err
	}
	return b.Build(nil)
}

// copyFromSource adds dead letters from consecutive batches of the source. A record that is gone or cannot be read any
// more gets a dead letter without its content.
func (b *builder) copyFromSource(keyAndValue bool) error {
	from, source := b.next, b.job.source
	committed := source.HighWatermark()
	if committed <= from && from < source.LogEndOffset() {
		return errors.New("the high watermark of the new leader has not reached the record yet")
	}
	err := source.Batches(segment.BatchOptions{Offset: from, UpTo: committed, Slot: &b.slot}, func(in batch.Batch) error {
		if b.full || b.next > in.LastOffset()+maxOffsetsPassed {
			return errStop
		}
		if b.next > in.LastOffset() {
			return nil
		}
		err := b.slot.ForEach(in, func(r *batch.Record) error {
			offset := in.BaseOffset() + int64(r.OffsetDelta)
			b.addMissing(offset)
			if !b.full && offset == b.next {
				content := *r
				if !keyAndValue {
					content.Key, content.Value = nil, nil
				}
				b.add(&content)
			}
			return nil
		})
		if errors.Is(err, decompress.ErrNodeTooSmall) {
			return err
		}
		if err != nil {
			b.job.opts.Logger.Warn("failed to decode records for their dead letters", "partition", source, "offset", in.BaseOffset(), "err", err)
		}
		b.addMissing(in.NextOffset())
		return nil
	})
	lost := errors.Is(err, segment.ErrOffsetOutOfRange) || errors.Is(err, segment.ErrCorrupt) && len(source.State().Replicas) == 1
	if err != nil && err != errStop && !lost {
		return err
	}
	if !b.full && b.next == from {
		b.add(nil)
	}
	return nil
}

// addMissing adds the dead letters for the offsets below end, which the source does not have.
func (b *builder) addMissing(end int64) {
	for !b.full && b.next < end {
		b.add(nil)
	}
}

// add adds the dead letter for the next offset, or marks the batch as full. content may be nil.
func (b *builder) add(content *batch.Record) {
	r := &b.record
	*r = batch.Record{RawHeaders: r.RawHeaders[:0]}
	if content != nil {
		r.Key, r.Value = content.Key, content.Value
		if b.copyHeaders {
			b.appendOwnHeaders(content)
		}
	}
	b.appendErrorHeaders()
	size := max(b.Size(), batch.HeaderSize) + recordOverhead + len(r.Key) + len(r.Value) + len(r.RawHeaders)
	if size > targetBatchBytes {
		b.slot.Keep() // the copy is in memory until the batch has been built
	}
	switch {
	case b.Len() > 0 && size > min(b.maxBytes, targetBatchBytes):
		b.full = true
	case size > b.maxBytes && content != nil && b.oversized == compressAlone:
		b.AddRecord(b.nowMs, r)
		b.Codec, b.full = batch.Zstd, true
	case size > b.maxBytes && content != nil && !b.job.mayDrop():
		b.full, b.err = true, fmt.Errorf("the dead letter of offset %d has %d bytes, and the limit is %d", b.next, size, b.maxBytes)
	case size > b.maxBytes && content != nil:
		b.job.opts.Logger.Warn("record is too large for the dead-letter topic; its dead letter has no content",
			"group", b.job.group, "partition", b.job.source, "offset", b.next, "bytes", size)
		b.add(nil)
	default:
		b.AddRecord(b.nowMs, r)
		b.step()
	}
}

// appendOwnHeaders copies the headers of a record. Renaming those of the queue features keeps them from delaying or
// expiring a dead letter, and a malformed one from having it refused when it is sent on. A valid priority is harmless, and
// is wanted if the record is sent back.
func (b *builder) appendOwnHeaders(content *batch.Record) {
	r := &b.record
	r.RawHeaders = slices.Grow(r.RawHeaders, len(content.RawHeaders)+errorHeaderBytes)
	var renamed []byte
	for key, value := range content.AllHeaders() {
		if bytes.HasPrefix(key, []byte(header.Prefix)) {
			if _, valid := header.ParsePriority(value); string(key) != header.Priority || !valid {
				renamed = append(append(renamed[:0], "__dlq."...), key...)
				key = renamed
			}
		}
		r.RawHeaders = batch.AppendHeader(r.RawHeaders, key, value)
		r.HeaderCount++
	}
}

// errorHeaderBytes is enough for the usual result of appendErrorHeaders.
const errorHeaderBytes = 1 << 10

// appendErrorHeaders puts Kafka's headers after the record's own, because clients return the last header of a name.
func (b *builder) appendErrorHeaders() {
	add := func(key, value string) {
		b.record.RawHeaders = batch.AppendHeader(b.record.RawHeaders, key, []byte(value))
		b.record.HeaderCount++
	}
	r := b.ranges[0]
	add("__dlq.errors.topic", b.job.source.Topic)
	add("__dlq.errors.partition", strconv.Itoa(int(b.job.source.Index)))
	add("__dlq.errors.offset", strconv.FormatInt(b.next, 10))
	add("__dlq.errors.group", b.job.group)
	add("__dlq.errors.delivery.count", strconv.Itoa(int(r.Deliveries)))
	add("__dlq.errors.message", messages[r.Cause])
}

// step moves to the next offset of the job.
func (b *builder) step() {
	if b.next++; b.next <= b.ranges[0].Last {
		return
	}
	if b.ranges = b.ranges[1:]; len(b.ranges) == 0 {
		b.full = true
		return
	}
	b.next = b.ranges[0].First
}
