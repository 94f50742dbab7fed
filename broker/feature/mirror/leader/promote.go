package leader

import (
	"cmp"
	"slices"

	"millrace/broker/feature/mirror/link"
	"millrace/broker/feature/mirror/mirrors"
	"millrace/segment"
	"millrace/segment/batch"
)

// maxListedAborts bounds the transactions that a promotion lists for one partition.
const maxListedAborts = 100

// promote stores where the copy ends, aborts the source's open transactions and makes the log forget the source's producers. A
// later leader repeats what this one has left undone.
func (t *term) promote() error {
	t.writing.Lock()
	defer t.writing.Unlock()
	im := t.mirror.service.opts.Image()
	end, err := t.awaitCommitted()
	if err != nil {
		return err
	}
	if err := t.followStart(im, end); err != nil {
		return err
	}
	open := slices.DeleteFunc(t.replica.Log().Producers(), func(p segment.ProducerInfo) bool { return p.CurrentTxnStartOffset < 0 })
	slices.SortFunc(open, func(a, b segment.ProducerInfo) int {
		return cmp.Compare(a.CurrentTxnStartOffset, b.CurrentTxnStartOffset)
	})
	state := t.state(im)
	if state.Step == link.Sealed {
		return nil
	}
	if state.Promotion == nil || state.Promotion.End > end { // the second takes an unclean election
		state.Promotion = t.describeEnd(state, end, open)
		if state, err = t.store(state); err != nil {
			return err
		}
	}
	if err := t.replica.AppendCopies(markers(end, open, t.mirror.service.opts.NowMs()), t.epoch, appendTimeout); err != nil {
		return err
	}
	if _, err := t.awaitCommitted(); err != nil {
		return err
	}
	for _, p := range open {
		t.mirror.logger.Warn("aborted an open transaction of the source", "partition", t.replica.String(),
			"producer_id", p.ProducerID, "first_offset", p.CurrentTxnStartOffset)
	}
	state.Step, state.Stop = link.Sealed, ""
	_, err = t.store(state)
	return err
}

// awaitCommitted returns the log end offset once the high watermark has reached it.
func (t *term) awaitCommitted() (end int64, err error) {
	if end, err = t.replica.LogEndOffsetInEpoch(t.epoch); err != nil {
		return 0, err
	}
	return end, t.replica.AwaitHighWatermark(t.ctx, t.epoch, end)
}

func (t *term) describeEnd(state link.Partition, end int64, open []segment.ProducerInfo) *mirrors.Promotion {
	p := &mirrors.Promotion{Start: t.replica.LogStartOffset(), End: end, Epochs: epochsBelow(state.Epochs, end), AbortedCount: len(open)}
	p.LastCRC, _ = t.crcAt(end - 1) // a batch that cannot be read must not prevent a failover
	for _, x := range open[:min(len(open), maxListedAborts)] {
		p.Aborted = append(p.Aborted, mirrors.Transaction{ProducerID: x.ProducerID, FirstOffset: x.CurrentTxnStartOffset})
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.progress.advance(end)
	p.SourceEnd, p.SyncedMs = t.progress.latest.end, t.progress.reached.atMs
	return p
}

// markers returns the batches that end a copy at an offset. A log that was never written needs none.
func markers(offset int64, open []segment.ProducerInfo, nowMs int64) (batches []byte) {
	if offset == 0 {
		return nil
	}
	add := func(b batch.Batch) {
		b.SetBaseOffset(offset)
		batches, offset = append(batches, b...), offset+1
	}
	for _, p := range open {
		add(batch.Marker{ProducerID: p.ProducerID, ProducerEpoch: int16(p.ProducerEpoch), CoordinatorEpoch: max(p.CoordinatorEpoch, 0)}.Batch(nowMs))
	}
	add(batch.ResetMarker(nowMs))
	return batches
}
