package replication

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"time"

	"millrace/net/fair"
	"millrace/replication/isr"
	"millrace/segment"
	"millrace/segment/batch"
)

var (
	// ErrTierBusy means that the records are being loaded from the remote store. The partition's watchers are notified afterwards.
	ErrTierBusy = fmt.Errorf("the records are being loaded from remote storage: %w", segment.ErrWouldBlock)
	// ErrTierFailed means that the remote store has failed to return the records. The watchers are notified when it is worth
	// trying again.
	ErrTierFailed = fmt.Errorf("remote storage has failed: %w", segment.ErrWouldBlock)
	// ErrTierUnreadable means that an object is missing or corrupt, or that its key is.
	ErrTierUnreadable = errors.New("the records in remote storage cannot be read")
)

// LostRangeError is an ErrTierUnreadable for an object that is missing or corrupt. Other objects have the offsets from Next on.
type LostRangeError struct {
	Next int64
	Err  error
}

func (e *LostRangeError) Error() string {
	return fmt.Sprintf("%v before offset %d: %v", ErrTierUnreadable, e.Next, e.Err)
}

func (e *LostRangeError) Unwrap() error { return ErrTierUnreadable }

// TierReader reads the records that an isr.Tier describes. No method blocks. Each fails with one of the three errors above
// until it has what it needs in memory, and calls p.Wake then.
type TierReader interface {
	// Read is like segment.Log.Read, but returns only whole batches. found is false if the store has no batch from o.Offset on.
	Read(p *Partition, u fair.User, t *isr.Tier, dst []segment.Range, o segment.ReadOptions) (
		_ []segment.Range, _ []segment.AbortedTxn, found bool, _ error)
	// FindTime returns the first range from offset on that has a timestamp of at least the given one. It is empty if there is none.
	FindTime(p *Partition, u fair.User, t *isr.Tier, offset, timestamp int64) (from, upTo int64, _ error)
	// EndOfEpoch is epoch.Cache.EndOffsetFor, for a log that ends at t.End.
	EndOfEpoch(p *Partition, t *isr.Tier, epoch int32) (found int32, end int64, _ error)
}

// Tier returns what the remote store has of the partition, or nil. It takes no lock.
func (p *Partition) Tier() *isr.Tier { return p.tier.Load() }

// setTier must precede the update of the replica, and lets retention delete only what readers can find. p.mu must be held.
func (p *Partition) setTier(t *isr.Tier) {
	if old := p.tier.Swap(t); old != nil && t != nil && old.Start != t.Start {
		p.waiters.wakeWatchers()
	}
	p.limitRetention()
}

func (p *Partition) limitRetention() {
	limit := int64(math.MaxInt64)
	if t := p.Tier(); t != nil && t.Serves && !p.storeIntact.Load() {
		limit = 0
	} else if t != nil {
		limit = t.KeepFrom
	}
	p.Log().LimitRetention(min(limit, p.KeptFrom()))
}

// SetStoreIntact says whether the store is known to have what was uploaded. Unless it is, retention deletes no tiered records, because
// the log may have their last copy. It does not block.
func (p *Partition) SetStoreIntact(intact bool) {
	if p.storeIntact.Swap(intact) != intact {
		p.mu.Lock()
		defer p.unlock()
		p.limitRetention()
	}
}

// logStart returns the partition's log start offset, given that of its log. That one must have been read first.
func (p *Partition) logStart(local int64) int64 {
	switch t := p.Tier(); {
	case t == nil || !t.Serves:
		return local
	case t.Start < t.End:
		return t.Start
	default:
		return max(local, t.Start)
	}
}

// Wake notifies the watchers. It does not block.
func (p *Partition) Wake() {
	p.mu.Lock()
	defer p.unlock()
	p.waiters.wakeWatchers()
}

// readTier reads an offset below local, the start of the log. If the store has nothing from there on, it returns the offset at
// which the log continues, and otherwise -1.
func (p *Partition) readTier(u fair.User, dst []segment.Range, o segment.ReadOptions, local int64) ([]segment.Range, []segment.AbortedTxn, int64, error) {
	t := p.Tier()
	if t == nil || o.Offset < p.logStart(local) {
		return dst, nil, -1, segment.ErrOffsetOutOfRange
	}
	if o.Offset < t.End {
		if out, aborted, found, err := p.node.opts.Tier.Read(p, u, t, dst, o); found || err != nil {
			return out, aborted, -1, err
		}
	}
	if !p.IsLeader() { // a follower may hear of the leader's deletion before it hears of the upload
		return dst, nil, -1, isr.ErrOffsetNotAvailable
	}
	return dst, nil, local, nil // retention has deleted the offsets between while they were not tiered
}

// tierTimeout bounds a wait for the store. The callers may hold what other requests need.
const tierTimeout = 5 * time.Second

// NonBlocking is the batch.Slot of a request for many partitions. A read with it fails with ErrTierBusy instead of waiting for the
// store, so that the request can start the loads of all partitions before it waits.
type NonBlocking struct{ batch.Slot }

// awaitTier calls try again each time that it has failed with ErrTierBusy, and its records may have arrived. slot may be nil.
func (p *Partition) awaitTier(slot batch.Slot, try func() error) error {
	err := try()
	if _, nonBlocking := slot.(NonBlocking); nonBlocking || err != ErrTierBusy {
		return err
	}
	woken, expired := make(signal, 1), time.After(tierTimeout)
	p.Watch(woken)
	defer p.Unwatch(woken)
	for err = try(); err == ErrTierBusy; err = try() {
		select {
		case <-woken:
		case <-expired:
			return err
		case <-p.node.repairs.ctx.Done():
			return segment.ErrClosed
		}
	}
	return err
}

// userOf returns the user whose request a slot serves. Its reads must not take the node's share of the cache, for which the
// requests of all other users would then wait.
func userOf(slot batch.Slot) fair.User {
	if nonBlocking, ok := slot.(NonBlocking); ok {
		slot = nonBlocking.Slot
	}
	if owned, ok := slot.(interface{ User() fair.User }); ok {
		return owned.User()
	}
	return fair.Node
}

// tierBatches is one read of Batches from the store. It returns the offset after the last batch, or o.Offset if there is none.
// o.Buffer must not be nil.
func (p *Partition) tierBatches(t *isr.Tier, o segment.BatchOptions, f func(batch.Batch) error) (next int64, err error) {
	var ranges []segment.Range
	read := segment.ReadOptions{Offset: o.Offset, UpTo: o.UpTo, MaxBytes: cmp.Or(o.MaxBytes, 1<<20), MinOne: true}
	err = p.awaitTier(o.Slot, func() (err error) {
		ranges, _, _, err = p.node.opts.Tier.Read(p, userOf(o.Slot), t, nil, read)
		return err
	})
	defer segment.Trim(ranges, 0, 0)
	next = o.Offset
	if err != nil || len(ranges) == 0 {
		return next, err
	}
	if o.Slot == nil {
		o.Slot = batch.Unlimited{}
	}
	err = o.Slot.Hold(max(ranges[0].Len, read.MaxBytes), func() (err error) {
		o.Buffer.Bytes, err = segment.EachBatch(o.Buffer.Bytes, ranges, o.Offset, func(b batch.Batch) error {
			next = b.NextOffset()
			return f(b)
		})
		return err
	})
	return next, err
}

// batchesAcrossTier is Batches for a partition whose store serves.
func (p *Partition) batchesAcrossTier(o segment.BatchOptions, f func(batch.Batch) error) error {
	if o.Buffer == nil {
		o.Buffer = new(segment.BatchBuffer)
	}
	for {
		log := p.Log()
		local, t := log.LogStartOffset(), p.Tier()
		if o.Offset >= local {
			from := o.Offset
			err := log.Batches(o, func(b batch.Batch) error {
				o.Offset = b.NextOffset()
				return f(b)
			})
			if errors.Is(err, segment.ErrOffsetOutOfRange) && o.Offset < log.LogStartOffset() && (o.MaxBytes == 0 || o.Offset == from) {
				continue // the records have just left the log
			}
			return err
		}
		if t == nil || o.Offset < p.logStart(local) {
			return segment.ErrOffsetOutOfRange
		}
		next, err := p.tierBatches(t, o, f)
		switch {
		case err != nil || next >= o.UpTo || next > o.Offset && o.MaxBytes != 0:
			return err
		case next > o.Offset:
			o.Offset = next
		case o.UpTo <= t.End:
			return nil
		case !p.IsLeader():
			return isr.ErrOffsetNotAvailable
		default:
			o.Offset = local
		}
	}
}

// tierAborted returns the aborted transactions of the records in [from, upTo) that the store has.
func (p *Partition) tierAborted(t *isr.Tier, from, upTo int64) (all []segment.AbortedTxn, err error) {
	for err == nil && from < min(upTo, t.End) {
		var ranges []segment.Range
		var aborted []segment.AbortedTxn
		err = p.awaitTier(nil, func() (err error) {
			o := segment.ReadOptions{Offset: from, UpTo: upTo, MaxBytes: 1 << 20, MinOne: true, Committed: true}
			ranges, aborted, _, err = p.node.opts.Tier.Read(p, fair.Node, t, nil, o)
			return err
		})
		all, from = append(all, aborted...), math.MaxInt64
		_ = segment.EachHeader(ranges, true, func(h batch.Batch) bool { from = h.NextOffset(); return true }) // they were checked
		segment.Trim(ranges, 0, 0)
	}
	return all, err
}

// EndOffsetForEpoch is that of the log, but also knows the epochs that only the store has. It may wait for the store. If that
// fails, such an epoch ends where the log begins, which is never too early.
func (p *Partition) EndOffsetForEpoch(epoch int32) (found int32, end int64) {
	found, end, _ = p.findEpochEnd(epoch) // see above
	return found, end
}

// findEpochEnd is EndOffsetForEpoch with the error of the store.
func (p *Partition) findEpochEnd(epoch int32) (found int32, end int64, err error) {
	found, end = p.Log().EndOffsetForEpoch(epoch)
	t := p.Tier()
	if t == nil || !t.Serves || t.Start >= t.End || found < 0 || end > p.Log().LogStartOffset() {
		return found, end, nil
	}
	err = p.awaitTier(nil, func() error {
		tiered, tieredEnd, err := p.node.opts.Tier.EndOfEpoch(p, t, epoch)
		if err == nil && tiered >= 0 && tieredEnd <= t.End {
			found, end = tiered, tieredEnd
		}
		return err
	})
	return found, end, err
}

// commitStart raises the log start offset of a tiered partition. That comes before any deletion, because the store may have the
// records too (KAFKA-15352).
func (p *Partition) commitStart(offset int64, epoch int32) error {
	t := p.Tier()
	if t == nil || offset <= t.Start {
		return nil
	}
	current := p.LeaderEpoch()
	if err := p.CheckLeaderEpoch(epoch); err != nil {
		return err
	}
	if offset > p.HighWatermark() {
		return segment.ErrOffsetOutOfRange
	}
	if err := p.node.opts.CommitStart(p, current, offset); err != nil {
		return err
	}
	if t = p.Tier(); t != nil && t.Start < offset {
		return isr.ErrNotLeader
	}
	return nil
}

// DropTiered deletes this replica's records below offset, as far as the store has them or they are deleted, and no hold keeps
// them. It works in any role, and does not block.
func (p *Partition) DropTiered(offset int64) {
	p.mu.Lock()
	defer p.unlock()
	t, role := p.Tier(), p.Role()
	if t == nil || !t.Serves || p.swapping || role != isr.Leader && role != isr.Follower {
		return
	}
	offset = min(offset, t.End, t.KeepFrom, p.highWatermark.Load(), p.Log().DurableOffset())
	if held, _ := p.Log().Held(""); offset > held {
		offset = max(p.Log().LimitToHolds(offset), min(offset, t.Start))
	}
	if offset > p.Log().LogStartOffset() {
		p.followLogStart(offset)
	}
}
