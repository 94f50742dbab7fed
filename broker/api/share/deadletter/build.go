package deadletter

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"

	"millrace/broker/api/share/outcome"
	"millrace/broker/api/share/window"
	"millrace/broker/base/decompress"
	"millrace/broker/meta"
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
	window.Unmatched:    "Record did not match the filter.",
}

// copyOfHeader is only on a dead letter that has the key, the value and the headers of its record. The content cannot show that,
// because a record may have none of them. Its value is the ID of the source topic and the leader epoch of the record. They
// tell apart the records that have had the same offset, in a topic that was created again or a log that was truncated.
const copyOfHeader = errorPrefix + "copy.of"

// workerReasonHeader has the text that a worker has given with the release or rejection of the last delivery.
const workerReasonHeader = errorPrefix + "worker.reason"

// extraHeaders has the values of the __dlq.errors headers that Kafka does not write. An empty one is left out.
type extraHeaders struct{ path, copyOf string }

// errStop ends a read of the source early.
var errStop = errors.New("stop reading")

// builder makes one batch of dead letters, for the first records of a job.
type builder struct {
	*batch.Builder
	job      *job
	target   string // the dead-letter topic
	maxBytes int
	nowMs    int64

	copyRecord, copyHeaders bool
	// chained means that the source is a dead-letter topic too. Only such topics can form a cycle.
	chained bool
	// onlyCopy means that the source deletes a record when it is finished. One that can have no complete dead letter then ends the batch, with
	// the reason in withheld.
	onlyCopy bool
	withheld string

	ranges   []window.Stored // ranges[0] contains next
	next     int64           // the offset of the next dead letter
	full     bool            // the batch is complete
	records  int64           // the number of records before next; some may have no dead letter
	finished []outcome.Range // the outcomes of those records once the batch is written
	record   batch.Record    // the next dead letter; its headers stay encoded, because a record can have millions
	slot     decompress.Slot
}

func (j *job) newBuilder(target string, maxBytes int) *builder {
	im := j.opts.Image()
	cfg, source := &im.GroupConfig(j.group).Share, im.TopicByID(j.source.TopicID)
	return &builder{
		job: j, target: target, maxBytes: maxBytes, ranges: j.ranges, next: j.ranges[0].First,
		copyRecord: cfg.DeadLetterCopyRecord, copyHeaders: cfg.DeadLetterCopyHeaders, chained: source != nil && source.Config.DeadLetterEnabled,
		onlyCopy: source.KeepsFor(j.group),
	}
}

func (b *builder) readsSource() bool { return b.copyRecord || b.copyHeaders || b.chained }

// largestBatch returns the memory to reserve before the batch is built.
func (b *builder) largestBatch() int {
	if b.readsSource() {
		return max(b.maxBytes, 2*targetBatchBytes)
	}
	return targetBatchBytes
}

// build returns a batch for at least one record, or nil if its records get no dead letters. Only a batch of one dead letter
// can exceed maxBytes.
func (b *builder) build() (batch.Batch, error) {
	opts := &b.job.opts
	b.Builder, b.nowMs, b.slot = batch.NewBuilder(), opts.Now().UnixMilli(), opts.Slots.ForNode(context.Background())
	defer b.slot.Release()
	for !b.full {
		if !b.readsSource() {
			b.add(&batch.Record{}, b.ranges[0].Cause.Outcome(), extraHeaders{})
			continue
		}
		err := b.copyFromSource()
		switch {
		case err == nil:
		case b.records > 0: // the next batch meets the error again
			b.full = true
		case errors.Is(err, decompress.ErrNodeTooSmall):
			return nil, fmt.Errorf("%w: read offset %d: %w", errRefused, b.next, err)
		default:
			return nil, fmt.Errorf("read offset %d for its dead letter: %w", b.next, err)
		}
	}
	if b.records == 0 && b.withheld != "" {
		return nil, fmt.Errorf("%w: the record at offset %d %s", errRefused, b.next, b.withheld)
	}
	if b.Len() == 0 {
		return nil, nil
	}
	return b.Build(nil)
}

// copyFromSource adds dead letters from consecutive batches of the source. A record that is gone or cannot be read any
// more gets a dead letter without its content.
func (b *builder) copyFromSource() error {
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
			b.addMissing(offset, outcome.Deleted)
			if !b.full && offset == b.next {
				b.addCopy(r, in.LeaderEpoch())
			}
			return nil
		})
		if errors.Is(err, decompress.ErrNodeTooSmall) {
			return err
		}
		if err != nil {
			b.job.opts.Logger.Warn("failed to decode records for their dead letters", "partition", source, "offset", in.BaseOffset(), "err", err)
			b.addMissing(in.NextOffset(), outcome.Unreadable)
		}
		b.addMissing(in.NextOffset(), outcome.Deleted)
		return nil
	})
	lost := errors.Is(err, segment.ErrOffsetOutOfRange) || errors.Is(err, segment.ErrCorrupt) && len(source.State().Replicas) == 1
	if err != nil && err != errStop && !lost {
		return err
	}
	if b.next == from && errors.Is(err, segment.ErrCorrupt) {
		b.addMissing(from+1, outcome.Unreadable)
	} else if b.next == from {
		b.addMissing(from+1, outcome.Deleted)
	}
	return nil
}

// addMissing adds the dead letters for the offsets below end, which the source cannot supply. Purged records get none.
// Neither do the records of a dead-letter topic, because a cycle cannot be detected without their headers.
func (b *builder) addMissing(end int64, why outcome.Outcome) {
	for !b.full && b.next < end {
		switch {
		case b.next < b.job.source.PurgedBelow():
			b.step(outcome.Purged, false)
		case b.onlyCopy && why == outcome.Unreadable:
			b.full, b.withheld = true, "is corrupt"
		case b.chained:
			b.step(why, false)
		default:
			b.add(&batch.Record{}, why, extraHeaders{})
		}
	}
}

// addCopy adds the dead letter for the record at the next offset, unless that would close a cycle.
func (b *builder) addCopy(content *batch.Record, leaderEpoch int32) {
	extra, ok := extraHeaders{}, true
	if b.copyRecord && b.copyHeaders {
		extra.copyOf = fmt.Sprintf("%s:%d", meta.ID(b.job.source.TopicID), leaderEpoch)
	}
	if b.chained {
		extra.path, ok = pathOf(content, b.target)
	}
	switch {
	case ok:
		b.add(content, b.ranges[0].Cause.Outcome(), extra)
	case b.onlyCopy:
		b.full, b.withheld = true, "has already been in the dead-letter topic, or in too many others"
	default:
		b.step(outcome.Loop, false)
	}
}

// add adds the dead letter for the next offset, or marks the batch as full.
func (b *builder) add(content *batch.Record, o outcome.Outcome, extra extraHeaders) {
	r := &b.record
	*r = batch.Record{RawHeaders: r.RawHeaders[:0]}
	if b.copyRecord {
		r.Key, r.Value = content.Key, content.Value
	}
	if b.copyHeaders {
		b.appendOwnHeaders(content)
	}
	b.appendErrorHeaders(extra)
	b.appendReason()
	size := max(b.Size(), batch.HeaderSize) + b.recordBytes()
	if size > targetBatchBytes {
		b.slot.Keep() // the copy is in memory until the batch has been built
	}
	if b.Len() > 0 && size > min(b.maxBytes, targetBatchBytes) {
		b.full = true
		return
	}
	if size > b.maxBytes { // its producer may have compressed it too
		b.Codec, b.full = batch.Zstd, true
	}
	b.AddRecord(b.nowMs, r)
	b.step(o, true)
}

// recordBytes returns an upper bound for the encoded size of the next dead letter.
func (b *builder) recordBytes() int {
	return recordOverhead + len(b.record.Key) + len(b.record.Value) + len(b.record.RawHeaders)
}

// appendReason adds the worker's reason, if there is one. A reason may quote any part of the record, so it is only for a dead
// letter that may have all of them. It is left out if the topic might refuse the dead letter because of it.
func (b *builder) appendReason() {
	if !b.copyRecord || !b.copyHeaders {
		return
	}
	reason := b.job.reasons(b.next)
	if reason == "" {
		return
	}
	header := batch.AppendHeader(nil, workerReasonHeader, []byte(reason))
	if batch.HeaderSize+b.recordBytes()+len(header) <= b.maxBytes {
		b.record.RawHeaders = append(b.record.RawHeaders, header...)
		b.record.HeaderCount++
	}
}

// appendOwnHeaders copies the headers of a record.
func (b *builder) appendOwnHeaders(content *batch.Record) {
	r := &b.record
	r.RawHeaders = slices.Grow(r.RawHeaders, len(content.RawHeaders)+errorHeaderBytes)
	var renamed []byte
	for key, value := range content.AllHeaders() {
		if bytes.HasPrefix(key, []byte(errorPrefix)) {
			continue
		}
		if renames := b.job.opts.Renames; renames != nil && renames(key, value) {
			renamed = append(append(renamed[:0], "__dlq."...), key...)
			key = renamed
		}
		r.RawHeaders = batch.AppendHeader(r.RawHeaders, key, value)
		r.HeaderCount++
	}
}

// errorHeaderBytes is enough for the usual result of appendErrorHeaders.
const errorHeaderBytes = 1 << 10

// appendErrorHeaders puts Kafka's headers after the record's own.
func (b *builder) appendErrorHeaders(extra extraHeaders) {
	add := func(key, value string) {
		b.record.RawHeaders = batch.AppendHeader(b.record.RawHeaders, key, []byte(value))
		b.record.HeaderCount++
	}
	r := b.ranges[0]
	add(topicHeader, b.job.source.Topic)
	add("__dlq.errors.partition", strconv.Itoa(int(b.job.source.Index)))
	add("__dlq.errors.offset", strconv.FormatInt(b.next, 10))
	add("__dlq.errors.group", b.job.group)
	add("__dlq.errors.delivery.count", strconv.Itoa(int(r.Deliveries)))
	add("__dlq.errors.message", messages[r.Cause])
	if extra.path != "" {
		add(pathHeader, extra.path)
	}
	if extra.copyOf != "" {
		add(copyOfHeader, extra.copyOf)
	}
}

// step notes the outcome of the next offset of the job, and moves past it.
func (b *builder) step(o outcome.Outcome, deadLetter bool) {
	b.finished = outcome.Append(b.finished, outcome.Range{First: b.next, Last: b.next, Outcome: o, DeadLetter: deadLetter})
	b.records++
	b.full = b.full || b.job.singly > 0
	if b.next++; b.next <= b.ranges[0].Last {
		return
	}
	if b.ranges = b.ranges[1:]; len(b.ranges) == 0 {
		b.full = true
		return
	}
	b.next = b.ranges[0].First
}
