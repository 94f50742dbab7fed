package leader

import (
	"context"
	"errors"
	"fmt"
	"math"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/broker/api/data"
	"millrace/broker/base/decompress"
	"millrace/broker/feature/mirror/link"
	"millrace/broker/feature/mirror/mirrors"
	"millrace/broker/meta"
	"millrace/net/wait"
	"millrace/segment"
	"millrace/segment/batch"
)

const (
	// maxSaving bounds the partitions that hold records for the topic of a cut.
	maxSaving = 2
	// savedBatchBytes is below the default limits of all consumers.
	savedBatchBytes = 512 << 10
	// maxSavedBytes is the size at which a compressed batch is divided, and from which a record is saved without further headers.
	// Every node can decompress twice as much.
	maxSavedBytes = decompress.SmallBytes / 2
	saveTimeout   = 30 * time.Second
)

var errCutPending = errors.New("waiting for the replicas to remove the records; see `millrace cluster status`")

// cut takes the next step of a failback. The controller begins a new leader epoch between the two, at the start of which the
// records are removed.
func (t *term) cut() error {
	t.writing.Lock()
	defer t.writing.Unlock()
	state := t.state(t.mirror.service.opts.Image())
	switch {
	case state.Step == link.Save:
		if err := t.saveCut(&state); err != nil {
			return err
		}
	case state.Step != link.Cut:
		return nil
	case t.replica.LogEndOffset() > state.Cut.Offset || !t.replica.FollowersMatch(t.epoch):
		return errCutPending
	default:
		state.Step = link.Copy
	}
	if state.Step == link.Copy {
		state.Handover, state.Retained, state.CutEpoch, state.First = nil, 0, t.epoch, 0
		state.CutMs = t.mirror.service.opts.NowMs()
	}
	if state.Step == link.Copy && t.replica.LogEndOffset() == 0 {
		state.CompleteMs = 0 // the copy begins wherever the source does
	}
	_, err := t.store(state)
	return err
}

// saveCut finds the offset of the cut, saves the records from there on, and sets the next step.
func (t *term) saveCut(state *link.Partition) error {
	log, h := t.replica.Log(), state.Handover
	if !log.Config().Refusal.RefusesAll() {
		return errCutPending // the broker has not applied the image yet
	}
	end, err := t.awaitCommitted()
	if err != nil {
		return err
	}
	start := t.replica.LogStartOffset()
	from, err := t.findCommon(h, end)
	if err != nil {
		return err
	}
	cut := &mirrors.Cut{Offset: from, Common: from, End: end}
	if len(h.Aborted) > 0 {
		from = min(from, h.Aborted[0].FirstOffset)
	}
	if cut.Saved, err = t.save(max(from, start), cut.Offset, end); err != nil {
		return fmt.Errorf("failed to save the records from offset %d on, which the source lacks: %w; if that lasts, "+
			"read them with a consumer, and delete the topic here to have it copied again", max(from, start, t.saved.end), err)
	}
	state.Cut, state.Step = cut, link.Copy
	if cut.Offset < end {
		t.mirror.logger.Warn("removing records that the source lacks", "partition", t.replica.String(),
			"from", cut.Offset, "to", end-1, "saved_records", cut.Saved)
	}
	// Compaction may have acted on the outcome of a transaction that ends after the cut, and the source may have another outcome.
	// A replica looks for compaction only in the part that it removes, so that must include the transaction. The source's list
	// lacks the transactions that it has seen end in records that this log has lost. Such a log may
	// also have missed tombstones.
	switch {
	case cut.Offset == end && end == h.End || !log.Config().Compact && !log.WasCompacted():
	case cut.Offset < h.End:
		cut.Offset = 0
	default:
		cut.Offset = max(from, 0)
	}
	// This log may have deleted waiting messages after carrying them forward into the part that is removed.
	if cut.Offset < end && log.Config().CopiesRecords && start > h.Start {
		cut.Offset = 0
	}
	// It may also have deleted records that the source keeps. Only the end of a log can be extended.
	if start > state.Retained {
		cut.Offset = 0
	}
	if cut.Offset < end {
		state.Step = link.Cut
	}
	return nil
}

// findCommon returns the offset up to which the log, which ends at end, is known to equal the other cluster's copy.
func (t *term) findCommon(h *mirrors.Promotion, end int64) (_ int64, err error) {
	own := ownLog{end: end, epoch: t.epoch, endOfEpoch: t.replica.EndOffsetForEpoch, crcAt: func(offset int64) uint32 {
		crc, failure := t.crcAt(offset)
		err = errors.Join(err, failure)
		return crc
	}}
	common := cutOffset(h, own)
	return common, err
}

// txnOutcomes has the markers of each producer in a range of the log, in order.
type txnOutcomes map[int64][]txnOutcome

type txnOutcome struct {
	offset int64
	commit bool
}

// of returns how the transaction of b has ended. The offset is math.MaxInt64 if it is open. Calls must follow the order of the log.
func (o txnOutcomes) of(b batch.Batch) txnOutcome {
	markers := o[b.ProducerID()]
	for len(markers) > 0 && markers[0].offset < b.BaseOffset() {
		markers = markers[1:]
	}
	o[b.ProducerID()] = markers
	if len(markers) == 0 {
		return txnOutcome{offset: math.MaxInt64}
	}
	return markers[0]
}

// save copies the records of [cut, end), and those from offset from on whose transactions end there, to the topic of the cut. The
// source has aborted those transactions. save returns the number of records. After an error, the next call goes on from t.saved.
func (t *term) save(from, cut, end int64) (int64, error) {
	if from >= end {
		return 0, nil
	}
	o := &t.mirror.service.opts
	select {
	case t.mirror.service.saving <- struct{}{}:
		defer func() { <-t.mirror.service.saving }()
	case <-t.ctx.Done():
		return 0, t.ctx.Err()
	}
	outcomes, all := txnOutcomes{}, segment.BatchOptions{Offset: from, UpTo: end}
	err := t.replica.Batches(all, func(b batch.Batch) error {
		if m, ok := b.Marker(); ok {
			outcomes[m.ProducerID] = append(outcomes[m.ProducerID], txnOutcome{b.BaseOffset(), m.Commit})
		}
		return t.ctx.Err()
	})
	if err != nil {
		return 0, err
	}
	topic, _ := t.mirror.link.Load().Topic(o.Image(), t.replica.Topic)
	w := cutWriter{term: t, topic: topic.CutTopic, next: max(from, t.saved.end), builder: batch.NewBuilder()}
	err = t.replica.Batches(all, func(b batch.Batch) error {
		switch {
		case b.IsControl():
		case !b.IsTransactional() && b.LastOffset() >= cut:
			return w.add(b, "")
		case b.IsTransactional():
			return w.addTransactional(b, outcomes.of(b), cut)
		}
		return nil
	})
	if err == nil {
		err = w.flush()
	}
	return t.saved.count, err
}

// savedRecords are those that a term has stored in the topic of a cut.
type savedRecords struct{ count, end int64 }

// cutWriter produces records to the topic of a cut.
type cutWriter struct {
	term    *term
	topic   string
	next    int64 // the offset after the records that were added
	builder *batch.Builder
	headers []byte
}

func (w *cutWriter) addTransactional(b batch.Batch, outcome txnOutcome, cut int64) error {
	switch {
	case outcome.offset == math.MaxInt64: // its coordinator may have acknowledged a commit
		return w.add(b, "open")
	case outcome.commit && outcome.offset >= cut:
		return w.add(b, "committed")
	}
	return nil
}

var errBatchFull = errors.New("the batch is full")

// add does not flush while it holds a slot for decompression, because the leader of the cut's topic needs one too.
func (w *cutWriter) add(b batch.Batch, transaction string) (err error) {
	if b.NextOffset() <= w.next {
		return nil
	}
	if w.builder.Size()+b.Size() > savedBatchBytes || w.builder.Codec != b.Codec() {
		err = w.flush()
	}
	w.builder.Codec = b.Codec()
	slot := w.term.mirror.service.opts.Slots.ForNode(w.term.ctx)
	for err == nil {
		if err = slot.ForEach(b, func(r *batch.Record) error { return w.addRecord(b, r, transaction) }); err != errBatchFull {
			break
		}
		err = w.flush()
	}
	return err
}

func (w *cutWriter) addRecord(b batch.Batch, r *batch.Record, transaction string) error {
	offset, size := b.BaseOffset()+int64(r.OffsetDelta), len(r.Key)+len(r.Value)+len(r.RawHeaders)
	switch {
	case offset < w.next || w.term.mirror.service.opts.HasNoContent(b, r):
		return nil
	case w.builder.Len() > 0 && w.builder.Size()+size > maxSavedBytes:
		return errBatchFull
	}
	saved := *r
	if size <= maxSavedBytes {
		var digits [20]byte
		w.headers = append(w.headers[:0], r.RawHeaders...)
		w.headers = batch.AppendHeader(w.headers, mirrors.CutPartitionHeader, strconv.AppendInt(digits[:0], int64(w.term.replica.Index), 10))
		w.headers = batch.AppendHeader(w.headers, mirrors.CutOffsetHeader, strconv.AppendInt(digits[:0], offset, 10))
		saved.HeaderCount += 2
		if transaction != "" {
			w.headers = batch.AppendHeader(w.headers, mirrors.CutTransactionHeader, []byte(transaction))
			saved.HeaderCount++
		}
		saved.RawHeaders = w.headers
	}
	w.builder.AddRecord(b.TimestampOf(r), &saved)
	w.next = offset + 1
	return nil
}

func (w *cutWriter) flush() error {
	if w.builder.Len() == 0 {
		return nil
	}
	b, err := w.builder.Build(nil)
	if err != nil {
		return err
	}
	o := &w.term.mirror.service.opts
	err = wait.ForSuccess(w.term.ctx, saveTimeout, retryBackoff.First, func(ctx context.Context) error {
		topic, err := w.ensureTopic()
		if err != nil {
			return err
		}
		return data.ProduceTo(ctx, o.Call, topic, 0, b)
	})
	if err == nil {
		w.term.saved = savedRecords{w.term.saved.count + int64(w.builder.Len()), w.next}
	}
	w.builder.Reset()
	return err
}

// cutTopicConfigs accept whatever a log can hold, and keep it until an operator deletes the topic.
var cutTopicConfigs = [][2]string{
	{"cleanup.policy", "delete"}, {"retention.ms", "-1"}, {"retention.bytes", "-1"}, {"durability", "flush"}, {"compression.type", "producer"},
	{"max.message.bytes", strconv.Itoa(math.MaxInt32)}, {"message.timestamp.type", "CreateTime"},
	{"message.timestamp.before.max.ms", strconv.Itoa(math.MaxInt64)}, {"message.timestamp.after.max.ms", strconv.Itoa(math.MaxInt64)},
}

func (w *cutWriter) ensureTopic() (*meta.Topic, error) {
	o := &w.term.mirror.service.opts
	if o.Image().Topic(w.topic) == nil {
		create := kmsg.CreateTopicsRequestTopic{Topic: w.topic, NumPartitions: 1, ReplicationFactor: -1}
		for _, c := range cutTopicConfigs {
			create.Configs = append(create.Configs, kmsg.CreateTopicsRequestTopicConfig{Name: c[0], Value: &c[1]})
		}
		resp := o.Forward(&kmsg.CreateTopicsRequest{Version: 7, Topics: []kmsg.CreateTopicsRequestTopic{create}})
		for _, t := range resp.(*kmsg.CreateTopicsResponse).Topics {
			if t.ErrorCode != 0 && t.ErrorCode != kerr.TopicAlreadyExists.Code {
				return nil, fmt.Errorf("create %s: %w", w.topic, kerr.ErrorForCode(t.ErrorCode))
			}
		}
	}
	topic := o.Image().Topic(w.topic)
	if topic == nil || topic.IsView() || !keepsRecords(topic) {
		return nil, fmt.Errorf("%s is missing, or has configs with which it would delete records; delete it to have it created again", w.topic)
	}
	return topic, nil
}

// keepsRecords reports whether a topic keeps and shows every record. Someone else may have created the topic of a cut.
func keepsRecords(t *meta.Topic) bool {
	c, plain := t.Config, strings.TrimSpace(t.Overrides["queue.features"]) == ""
	return !c.Compact && c.RetentionMs < 0 && c.RetentionBytes < 0 && plain && !c.DefersRecords && len(c.ConsumedGroups) == 0
}
