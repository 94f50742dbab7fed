package delay

import (
	"context"
	"errors"

	"millrace/broker/feature/queue/mark"
	"millrace/replication"
	"millrace/segment"
)

// BeginPurge returns a committed offset above all records that the leader's log had at the call. No message that waits below
// that offset is released at or above it. The caller must then purge the replica up to there.
func (s *Service) BeginPurge(ctx context.Context, replica *replication.Partition, epoch int32) (offset int64, err error) {
	// Fetch would not hide a mark in a topic that has never had the feature. The end is read first, so that the topic cannot
	// get the feature and a delayed message in between.
	if offset, err = replica.LogEndOffsetInEpoch(epoch); err != nil {
		return -1, err
	}
	committed := offset
	err = s.serve(ctx, replica, func(ctx context.Context, p *partition) (err error) {
		if p != nil {
			offset, err = p.markPurge(ctx, epoch)
			committed = offset + 1
		}
		return err
	})
	if err != nil {
		return -1, err
	}
	return offset, replica.AwaitHighWatermark(ctx, epoch, committed)
}

// markPurge appends the mark of a purge, and returns its offset. It does not wait for the index, which may be far behind, or
// stopped by a full disk. That is safe because the mark names no source.
func (p *partition) markPurge(ctx context.Context, epoch int32) (int64, error) {
	var offset int64
	err := p.submit(ctx, &request{urgent: true, run: func(*worker) error {
		b, err := mark.Purge(p.service.opts.NowMs())
		if err != nil {
			return err
		}
		info, err := p.replica.AppendInEpoch(b, segment.TxnRules{}, epoch, nil, 0)
		if err != nil {
			return err
		}
		if p.store != nil {
			p.service.stats.purged.Add(p.store.index.Len())
		}
		offset, p.term.marksEnd, p.term.prefetch = info.BaseOffset, info.LastOffset+1, prefetch{}
		return nil
	}})
	blocked := errors.Is(err, segment.ErrWouldBlock) || errors.Is(err, segment.ErrBusy)
	if blocked && p.replica.Await(err, requestTimeout) && ctx.Err() == nil {
		return p.markPurge(ctx, epoch)
	}
	if err != nil {
		return -1, err
	}
	return offset, nil
}

// finishPurge deletes the records below the last mark of a purge. The request has usually done that, but it may have ended
// early, or have gone to an earlier leader.
func (p *partition) finishPurge() error {
	offset := p.store.index.Purged
	if offset <= p.replica.LogStartOffset() || offset > p.replica.HighWatermark() {
		return nil
	}
	return p.replica.Purge(offset, p.term.epoch)
}
