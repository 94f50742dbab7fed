package replication

import (
	"time"

	"millrace/replication/isr"
	"millrace/segment"
	"millrace/segment/batch"
)

// copyRunBytes is roughly how much AppendCopies appends before it releases the partition's lock.
const copyRunBytes = 256 << 10

// AppendCopies is the append of a mirror, which copies a topic from another cluster. It appends whole batches and keeps
// their offsets. The replica must lead in the given epoch, with an ISR that is large enough for acks=all. The leader epoch
// of each batch is overwritten with that epoch, in the caller's slice. As in segment.Log.AppendAsFollower, offsets may
// leave gaps but must not go back, and the sequences of producers are recorded but not checked.
//
// AppendCopies waits for files and memory, and gives up when it has made no progress for the timeout. It does not wait for
// the high watermark. After an error, LogEndOffset tells how far it got.
func (p *Partition) AppendCopies(batches []byte, epoch int32, timeout time.Duration) error {
	deadline := time.Now().Add(timeout)
	for len(batches) > 0 {
		// Take the next run of whole batches, and stamp them with the leader epoch.
		runBytes := 0
		for runBytes < len(batches) && runBytes < copyRunBytes {
			b, size, err := batch.Next(batches[runBytes:])
			if err != nil {
				return segment.ErrInvalidBatch
			}
			b.SetLeaderEpoch(epoch)
			runBytes += size
		}
		rest, err := p.tryAppendCopies(batches[:runBytes], epoch)
		if len(rest) < runBytes { // some batches were appended, even if err is set
			batches = batches[runBytes-len(rest):]
			deadline = time.Now().Add(timeout)
		}
		if err == nil {
			continue
		}
		// If the append failed only because it would have blocked, wait for the log and try again, until the deadline.
		timeLeft := time.Until(deadline)
		if !MustWait(err) || timeLeft <= 0 {
			return err
		}
		if ready := p.Await(err, timeLeft); !ready {
			return err
		}
	}
	return nil
}

// tryAppendCopies appends as many batches as the log takes without waiting, and returns the others.
func (p *Partition) tryAppendCopies(batches []byte, epoch int32) (rest []byte, err error) {
	p.mu.Lock()
	defer p.unlock()
	if err := p.checkAcksAllAppend(epoch); err != nil {
		return batches, err
	}
	// In a failback, a topic goes back to copying from another cluster, and first discards its records at or above CutTo.
	// Nothing may be appended until that has finished.
	if p.replica.State().CutTo != nil {
		return batches, isr.ErrNotLeader
	}
	if p.swapping { // the log is being replaced by its copy in another log dir
		return batches, segment.ErrWouldBlock
	}
	p.appending.begin() // until endAppend, the log's OnDurable callback does not take p.mu
	rest, err = p.Log().TryAppendAtOffsets(batches)
	p.endAppend()
	return rest, err
}

// FollowersMatch reports whether every in-sync follower is exactly at the leader's log end offset. It is false unless the
// replica leads in the given epoch, with an ISR that is large enough for acks=all. The failback of a mirror discards the
// end of the log, and uses FollowersMatch to learn that all in-sync replicas have truncated theirs.
func (p *Partition) FollowersMatch(epoch int32) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.checkAcksAllAppend(epoch) != nil {
		return false
	}
	var buffer [4]isr.FollowerStatus
	const anyTime = 0 // the time affects only FollowerStatus.Lag, which is not used
	for _, f := range p.replica.Followers(buffer[:0], anyTime) {
		if f.InSync && f.Offset != p.LogEndOffset() {
			return false
		}
	}
	return true
}
