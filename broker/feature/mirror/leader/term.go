package leader

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"millrace/broker/feature/mirror/link"
	"millrace/broker/meta"
	"millrace/replication"
	"millrace/segment"
	"millrace/segment/batch"
)

// task is what a term does.
type task int32

const (
	resting task = iota // paused, stopped or sealed
	copying
	cutting
	promoting
)

// term is one partition in one leader epoch.
type term struct {
	replica  *replication.Partition
	epoch    int32
	mirror   *mirror
	sourceID string // of the topic
	added    bool   // see view
	beganMs  int64
	ctx      context.Context // ends with the term
	end      context.CancelFunc

	task    atomic.Int32 // written by the service's goroutine
	working atomic.Bool  // the goroutine that cuts or promotes is running

	// writing is held while the log is changed, together with the decision to change it. It guards window and saved.
	writing sync.Mutex
	window  window
	saved   savedRecords

	mu       sync.Mutex
	reader   link.Reader
	progress progress
	failure  failure
	// blocked is why the source's metadata rules out a copy. Unlike a stop it is not stored, because it can be seen again.
	blocked string
}

// failure is a series of errors that are retried.
type failure struct {
	err     error
	sinceMs int64
}

func (t *term) is(k task) bool { return task(t.task.Load()) == k && t.ctx.Err() == nil }

func (t *term) state(im *meta.Image) link.Partition {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.reader.Read(im)
}

var errTermEnded = errors.New("the partition is no longer copied here")

// view returns what the rules need, or errTermEnded if the latest image does not let the term copy.
func (t *term) view() (view, error) {
	o, l := &t.mirror.service.opts, t.mirror.link.Load()
	im := o.Image()
	topic := im.TopicByID(t.replica.TopicID)
	if topic == nil || topic.Config.CopiedBy != l.Name || topic.Config.CopyEnding ||
		topic.Partitions[t.replica.Index].LeaderEpoch != t.epoch {
		return view{}, errTermEnded
	}
	c, offsets := topic.Config, t.replica.Offsets()
	v := view{
		start: offsets.LogStart, end: offsets.LogEnd, added: t.added, nowMs: o.NowMs(), openTxns: t.replica.Log().OpenTxns(),
		fromMillrace: l.SourceIsMillrace, skipsDeleted: l.Settings.SkipDeleted || len(c.ConsumedGroups) > 0,
		compacted: c.Compact, delayed: c.DefersRecords, deleteRetentionMs: max(c.DeleteRetentionMs, 1),
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.progress.advance(offsets.HighWatermark)
	v.state = t.reader.Read(im)
	v.state.DeleteRetentionMs = min(cmp.Or(v.state.DeleteRetentionMs, v.deleteRetentionMs), v.deleteRetentionMs)
	v.completeMs, v.silence = max(v.state.CompleteMs, t.progress.reached.atMs), t.progress.silence
	if v.state.Step != link.Copy || v.state.Stop != "" || !t.is(copying) {
		return view{}, errTermEnded
	}
	return v, nil
}

// position returns the offset to fetch.
func (t *term) position(im *meta.Image) int64 {
	return max(t.replica.LogEndOffset(), t.state(im).First)
}

func (t *term) update(state link.Partition) link.PartitionUpdate {
	r := t.replica
	return link.PartitionUpdate{Topic: r.Topic, TopicID: meta.ID(r.TopicID).String(), Index: r.Index, LeaderEpoch: t.epoch, State: state}
}

// see notes the source's offsets, which are proof that the copy works unless it fails afterwards.
func (t *term) see(s observation) {
	highWatermark := t.replica.HighWatermark()
	t.mu.Lock()
	defer t.mu.Unlock()
	if old := t.progress.latest; old.end >= 0 {
		t.mirror.sourceGrowth.Add(max(s.end-old.end, 0))
	}
	t.progress.see(s, highWatermark)
}

// hear calls progress.hear.
func (t *term) hear(im *meta.Image, s observation) {
	highWatermark := t.replica.HighWatermark()
	t.mu.Lock()
	defer t.mu.Unlock()
	t.progress.hear(s, t.reader.Read(im).CompleteMs, highWatermark)
}

// fail notes an error that will be retried, or with nil the end of such errors.
func (t *term) fail(err error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	switch {
	case err == nil:
		t.failure = failure{}
	case t.failure.err == nil:
		t.failure = failure{err, t.mirror.service.opts.NowMs()}
	default:
		t.failure.err = err
	}
}

// block sets why the source's metadata rules out a copy, or clears it.
func (t *term) block(reason string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.blocked = reason
}

// window keeps a copy from running so far ahead of the followers that they leave the ISR.
type window struct {
	bytes int   // appended since end was set
	end   int64 // must be committed before windowBytes more are appended
}

const (
	windowBytes = 4 << 20
	// appendTimeout bounds the time for which one partition holds up its lane.
	appendTimeout = 2 * time.Second
)

var errFollowersSlow = errors.New("the replicas have not stored the records that were copied last")

// append appends the batches of a step. t.writing must be held.
func (t *term) append(v view, s step) error {
	most := t.mirror.service.opts.Image().MaxBatchBytes() // a follower could never copy a larger one
	for b := batch.Batch(s.batches); int64(len(b)) > most; b = b[b.Size():] {
		if int64(b.Size()) > most {
			return stopf("a batch has %d bytes, but the memory or log.slab.bytes of a broker allows only %d; raise that, and resume the mirror",
				b.Size(), most)
		}
	}
	if s.delayed {
		if err := t.mirror.service.opts.AdmitDelayed(t.replica.Topic); err != nil {
			return fmt.Errorf("%w; give the brokers as much memory as those of the source", err)
		}
	}
	if t.window.bytes >= windowBytes {
		ctx, cancel := context.WithTimeout(t.ctx, appendTimeout)
		defer cancel()
		if t.replica.AwaitHighWatermark(ctx, t.epoch, t.window.end) != nil {
			return errFollowersSlow
		}
		t.window = window{end: v.end}
	}
	if err := t.bridgeGap(v, s); err != nil || t.replica.LogEndOffset() == s.end {
		return err
	}
	err := t.replica.AppendCopies(s.batches, t.epoch, appendTimeout)
	t.mirror.records.Add(max(t.replica.LogEndOffset()-v.position(), 0))
	if err != nil {
		return err
	}
	t.window.bytes += len(s.batches)
	t.mirror.bytes.Add(int64(len(s.batches)))
	t.mu.Lock()
	defer t.mu.Unlock()
	t.progress.timestampMs = max(t.progress.timestampMs, min(s.timestampMs, v.nowMs))
	return nil
}

// bridgeGap prepares the log for a first batch that follows deleted offsets. Those may have had the markers of transactions
// that are open here. The source has deleted their records too, so it deletes them and then ends the transactions.
func (t *term) bridgeGap(v view, s step) error {
	first := batch.Batch(s.batches)
	if v.openTxns == 0 || v.state.First <= v.end || first.BaseOffset() <= v.end && (first.HasProducer() || first.Count() > 0) {
		return nil
	}
	ctx, cancel := context.WithTimeout(t.ctx, appendTimeout)
	defer cancel()
	if t.replica.AwaitHighWatermark(ctx, t.epoch, v.end) != nil {
		return errFollowersSlow
	}
	if err := t.replica.AdvanceLogStart(v.end, t.epoch); err != nil {
		return err
	}
	if _, err := t.replica.AwaitLowWatermark(ctx, v.end); err != nil {
		return errFollowersSlow
	}
	marker := batch.ResetMarker(v.nowMs)
	marker.SetBaseOffset(v.end)
	return t.replica.AppendCopies(marker, t.epoch, appendTimeout)
}

// padding returns the step that moves the log's end to the position, for a source that has no batch from there on.
func padding(v view) step {
	first := v.state.First
	return step{batches: batch.Filler(nil, first-1, first-1, -1), end: first}
}

// wantedStart returns the log start offset that the source has shown to be safe.
func (t *term) wantedStart(im *meta.Image) int64 {
	o := t.replica.Offsets()
	t.mu.Lock()
	defer t.mu.Unlock()
	t.progress.advance(o.HighWatermark)
	wanted := t.progress.reached.start
	if s := t.reader.Read(im); s.Skipped == 0 && s.Cut == nil { // no record lies below First
		wanted = max(wanted, s.First)
	}
	if wanted > o.HighWatermark {
		return o.LogStart
	}
	return wanted
}

// followStart raises the log start offset, but not above limit.
func (t *term) followStart(im *meta.Image, limit int64) error {
	wanted := min(t.wantedStart(im), limit)
	if wanted <= t.replica.LogStartOffset() {
		return nil
	}
	return t.replica.AdvanceLogStart(wanted, t.epoch)
}

// checkCut returns a stop if the log has records that a failback has removed from the ISR. That takes the election of a replica
// that was down at the time.
func (t *term) checkCut(v view) error {
	if v.state.Cut == nil {
		return nil
	}
	from := max(v.state.Cut.Offset, v.start)
	predatesCut := func(offset int64) bool {
		epoch := t.replica.Log().EpochForOffset(offset)
		return epoch >= 0 && epoch < v.state.CutEpoch
	}
	if from >= v.end || !predatesCut(from) {
		return nil
	}
	// The source may have compacted the offsets after the cut. A follower counts that gap towards the epoch before it.
	first := int64(-1)
	err := t.replica.Batches(segment.BatchOptions{Offset: from, UpTo: v.end, MaxBytes: 1}, func(b batch.Batch) error {
		if first < 0 {
			first = b.LastOffset()
		}
		return nil
	})
	if err == nil && predatesCut(max(first, from)) {
		return stopf("a replica that had missed the failback has become the leader" + copyAgain)
	}
	return err
}

// crcAt returns the originalCRC of the batch that has an offset, or 0 if the log has none.
func (t *term) crcAt(offset int64) (crc uint32, err error) {
	if o := t.replica.Offsets(); offset < o.LogStart || offset >= o.LogEnd {
		return 0, nil
	}
	err = t.replica.Batches(segment.BatchOptions{Offset: offset, UpTo: offset + 1, MaxBytes: 1}, func(b batch.Batch) error {
		if b.BaseOffset() <= offset {
			crc = originalCRC(b)
		}
		return nil
	})
	return crc, err
}

// describeLocal explains the errors of the local log that an operator can do something about.
func describeLocal(err error) error {
	switch {
	case errors.Is(err, replication.ErrNotEnoughReplicas):
		return errors.New("too few replicas are in sync here; see `millrace cluster status`")
	case errors.Is(err, segment.ErrNoSpace):
		return errors.New("the disk is full here; free some space")
	case errors.Is(err, batch.ErrCorrupt):
		return errors.New("the source has sent a batch with a wrong checksum; its log may be corrupt")
	}
	return err
}
