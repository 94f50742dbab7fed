package delay

import (
	"bytes"
	"context"
	"errors"

	"github.com/twmb/franz-go/pkg/kerr"

	"millrace/broker/api/data"
	"millrace/broker/base/extension"
	"millrace/broker/feature/queue/mark"
	"millrace/broker/feature/queue/waiting"
	"millrace/replication"
	"millrace/segment"
)

// answerPurge returns the new start offset. Unlike DeleteRecords it also drops the waiting messages, and share groups
// count the records as purged instead of lost. After an error the purge may still take effect, but only for the records that
// the partition had before the answer.
func (s *Service) answerPurge(records *data.Service, r *extension.Request, q waiting.PurgeQuery) (int64, error) {
	if code := data.ErrorCode(records.CheckDeletable(r.Name)); code != 0 {
		return -1, extension.Refusal{Code: code, Message: "views, mirrors, internal topics and compacted topics cannot be purged"}
	}
	if t := s.opts.Image().Topic(r.Name); t != nil && t.Config.ReadOnly {
		return -1, extension.Refusal{Code: kerr.PolicyViolation.Code, Message: "the topic is read-only"}
	}
	ctx, cancel := context.WithTimeout(r.Context(), requestTimeout)
	defer cancel()
	defer context.AfterFunc(records.Serving(), cancel)()
	return s.purge(ctx, r.Name, q)
}

func (s *Service) purge(ctx context.Context, topic string, q waiting.PurgeQuery) (start int64, err error) {
	p, err := s.opts.Replicas.LookupSource(topic, q.Partition)
	switch {
	case err != nil:
		return -1, err
	case !bytes.Equal(p.TopicID[:], q.TopicID):
		return -1, kerr.InconsistentTopicID
	case p.Log().Dir().Stalled():
		return -1, kerr.RequestTimedOut
	}
	epoch, committed := p.LeaderEpoch(), p.HighWatermark()
	if start, err = s.beginPurge(ctx, p, epoch); err != nil {
		// Followers with full disks can commit nothing until they have deleted something. The client's retry purges the rest.
		_ = p.Purge(committed, epoch)
		return -1, err
	}
	if err := p.Purge(start, epoch); err != nil {
		return -1, err
	}
	_, err = p.AwaitLowWatermark(ctx, start)
	return start, err
}

// beginPurge returns a committed offset above all records that the leader's log had at the call. No message that waits below
// that offset is released at or above it. The caller must then purge the replica up to there.
func (s *Service) beginPurge(ctx context.Context, replica *replication.Partition, epoch int32) (offset int64, err error) {
	// Fetch would not hide a mark in a topic that has never had the feature. The end is read first, so that the topic cannot
	// get the feature and a delayed message in between.
	if offset, err = replica.LogEndOffsetInEpoch(epoch); err != nil {
		return -1, err
	}
	committed := offset
	err = s.serve(ctx, replica, func(ctx context.Context, p *partition) (err error) {
		offset, err = p.markPurge(ctx, epoch)
		committed = offset + 1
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
