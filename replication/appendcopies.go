package replication

import (
	"time"

	"millrace/replication/isr"
	"millrace/segment"
	"millrace/segment/batch"
)

// copyRunBytes is roughly how much AppendCopies appends before it releases the partition's lock.
const copyRunBytes = 256 << 10

// AppendCopies appends whole batches of another log at their own offsets, if the replica leads in the given epoch and its ISR
// is large enough for acks=all. It overwrites their leader epochs with that one. The rules for offsets and producers are those
// of segment.Log.AppendAsFollower.
//
// AppendCopies waits for files and memory, until it has appended nothing for the timeout. It does not wait for the high
// watermark. After an error, LogEndOffset tells how many batches were appended.
func (p *Partition) AppendCopies(batches []byte, epoch int32, timeout time.Duration) error {
	for deadline := time.Now().Add(timeout); len(batches) > 0; {
		n := 0
		for n < len(batches) && n < copyRunBytes {
			b, size, err := batch.Next(batches[n:])
			if err != nil {
				return segment.ErrInvalidBatch
			}
			b.SetLeaderEpoch(epoch)
			n += size
		}
		rest, err := p.tryAppendCopies(batches[:n], epoch)
		if len(rest) < n {
			batches, deadline = batches[n-len(rest):], time.Now().Add(timeout)
		}
		if left := time.Until(deadline); err != nil && (!MustWait(err) || left <= 0 || !p.Await(err, left)) {
			return err
		}
	}
	return nil
}

func (p *Partition) tryAppendCopies(batches []byte, epoch int32) (rest []byte, err error) {
	p.mu.Lock()
	defer p.unlock()
	if err := p.checkCommits(epoch); err != nil {
		return batches, err
	}
	if p.replica.State().CutTo != nil {
		return batches, isr.ErrNotLeader
	}
	if p.swapping {
		return batches, segment.ErrWouldBlock
	}
	p.appending.begin()
	rest, err = p.Log().TryAppendAtOffsets(batches)
	p.endAppend()
	return rest, err
}

// FollowersMatch reports whether the replica leads in the given epoch with an ISR that is large enough for acks=all, and the
// logs of that ISR all end where its own does.
func (p *Partition) FollowersMatch(epoch int32) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.checkCommits(epoch) != nil {
		return false
	}
	var buffer [4]isr.FollowerStatus
	for _, f := range p.replica.Followers(buffer[:0], 0) {
		if f.InSync && f.Offset != p.LogEndOffset() {
			return false
		}
	}
	return true
}
