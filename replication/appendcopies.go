package replication

import (
	"time"

	"millrace/replication/isr"
	"millrace/segment"
	"millrace/segment/batch"
)

// copyRunBytes is roughly how much AppendCopies appends before it releases the partition's lock.
const copyRunBytes = 256 << 10

// AppendCopies serves mirrors: it appends whole batches from another cluster, and keeps their offsets. The replica must
// lead in the given epoch, with an ISR that is large enough for acks=all. The leader epoch in each batch is overwritten
// with that epoch. The rules for offsets and producers are those of segment.Log.AppendAsFollower.
//
// AppendCopies waits for files and memory, and gives up when it has made no progress for the timeout. It does not wait
// for the high watermark. After an error, LogEndOffset tells how far it got.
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
			batches = batches[n-len(rest):]
			deadline = time.Now().Add(timeout)
		}
		if err == nil {
			continue
		}
		left := time.Until(deadline)
		mayWait := MustWait(err) && left > 0
		if !mayWait || !p.Await(err, left) {
			return err
		}
	}
	return nil
}

// tryAppendCopies appends as many batches as the log takes without waiting, and returns the others.
func (p *Partition) tryAppendCopies(batches []byte, epoch int32) (rest []byte, err error) {
	p.mu.Lock()
	defer p.unlock()
	if err := p.checkCommits(epoch); err != nil {
		return batches, err
	}
	if p.replica.State().CutTo != nil { // a failback is truncating the partition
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

// FollowersMatch reports whether every in-sync follower has reached the leader's log end offset. It is false unless the
// replica leads in the given epoch, with an ISR that is large enough for acks=all. A mirror uses it during a failback,
// to learn that all in-sync replicas have truncated their logs.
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
