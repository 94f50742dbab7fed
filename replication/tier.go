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

// With tiered storage, a partition's older records are in a remote store, and its newer ones in the local log. The two
// ranges usually overlap. This file makes them look like one log: offsets below the start of the local log are read from
// the store.
//
// An isr.Tier, which comes from the metadata, says that the store has the offsets [Start, End). If its field Serves is
// set, the store serves consumers, and Start is the partition's log start offset. Otherwise the store is only a backup.

var (
	// ErrTierBusy means that the records are being loaded from the remote store. The partition's watchers are notified afterwards.
	ErrTierBusy = fmt.Errorf("the records are being loaded from remote storage: %w", segment.ErrWouldBlock)
	// ErrTierFailed means that the remote store has failed to return the records. The watchers are notified when it is worth
	// trying again.
	ErrTierFailed = fmt.Errorf("remote storage has failed: %w", segment.ErrWouldBlock)
	// ErrTierUnreadable means that an object in the remote store, or the key that decrypts it, is missing or corrupt.
	ErrTierUnreadable = errors.New("the records in remote storage cannot be read")
)

// LostRangeError is an ErrTierUnreadable for an object that is missing or corrupt. Next is the first offset after the
// lost records, at which a reader can continue.
type LostRangeError struct {
	Next int64
	Err  error
}

func (e *LostRangeError) Error() string {
	return fmt.Sprintf("%v before offset %d: %v", ErrTierUnreadable, e.Next, e.Err)
}

func (e *LostRangeError) Unwrap() error { return ErrTierUnreadable }

// TierReader reads the records that an isr.Tier describes from the remote store. No method blocks. If the data is not
// in memory, a method fails with one of three errors. Each is followed by a call of p.Wake:
//   - After ErrTierBusy, the call comes when the load has succeeded or failed, or when there may be room to start it.
//   - After ErrTierFailed and ErrTierUnreadable, the call comes by the time the failed load may be tried again.
type TierReader interface {
	// Read is like segment.Log.Read, but returns only whole batches. found is false if the store has no batch at or above
	// o.Offset.
	Read(p *Partition, u fair.User, t *isr.Tier, dst []segment.Range, o segment.ReadOptions) (
		_ []segment.Range, _ []segment.AbortedTxn, found bool, _ error)
	// FindTime returns the offsets [from, upTo) of the first chunk that has a timestamp of at least the given one. The
	// search begins at offset. A chunk is a run of batches that the store indexes as a unit. The range is empty if there is
	// no such chunk.
	FindTime(p *Partition, u fair.User, t *isr.Tier, offset, timestamp int64) (from, upTo int64, _ error)
	// EndOfEpoch returns the largest leader epoch in the store that is at most epoch, and the offset at which it ends. It
	// is epoch.Cache.EndOffsetFor, for a log that ends at t.End.
	EndOfEpoch(p *Partition, t *isr.Tier, epoch int32) (foundEpoch int32, end int64, _ error)
}

// Tier returns what the remote store has of the partition, or nil. It takes no lock.
func (p *Partition) Tier() *isr.Tier { return p.tier.Load() }

// setTier publishes the state of tiered storage. It also keeps local retention from deleting the records that tiered
// storage still needs in the local log. p.mu must be held.
//
// setTier must be called before the replica's Update. Update may give the replica a role in which clients read from it,
// and those reads depend on the Tier.
func (p *Partition) setTier(t *isr.Tier) {
	if old := p.tier.Swap(t); old != nil && t != nil && old.Start != t.Start { // the log start offset has changed
		p.waiters.wakeWatchers()
	}
	p.limitRetention()
}

// limitRetention tells the log the offset at or above which retention must keep all records, for tiered storage and for
// followers that are catching up. p.mu must be held.
func (p *Partition) limitRetention() {
	var limit int64
	switch t := p.Tier(); {
	case t == nil:
		limit = math.MaxInt64 // no limit
	case t.Serves && !p.storeIntact.Load():
		limit = 0 // keep everything, because the store may have lost records; see SetStoreIntact
	default:
		limit = t.KeepFrom // from the metadata: the first offset that tiered storage wants kept locally
	}
	forFollowers := p.KeptFrom() // unrelated to t.KeepFrom: the first offset that a follower needs to catch up
	p.Log().LimitRetention(min(limit, forFollowers))
}

// SetStoreIntact says whether the remote store is known to still have everything that was uploaded. While that is not
// known, local retention deletes no tiered records, because the local log may hold their last copy. SetStoreIntact does
// not block.
func (p *Partition) SetStoreIntact(intact bool) {
	if p.storeIntact.Swap(intact) != intact {
		p.mu.Lock()
		defer p.unlock() // releases p.mu, and then runs the callbacks that were queued under it
		p.limitRetention()
	}
}

// logStart returns the partition's log start offset, given the start of the local log. The two differ only with tiered
// storage.
//
// localStart is a parameter so that it is read before the Tier. Records are uploaded first and deleted locally afterwards.
// If both happened between the two reads, an old Tier with a new localStart would show those records in neither place.
func (p *Partition) logStart(localStart int64) int64 {
	switch t := p.Tier(); {
	case t == nil || !t.Serves:
		return localStart
	case t.Start < t.End: // the store has records
		return t.Start
	default: // the store is empty, but the records below t.Start still count as deleted
		return max(localStart, t.Start)
	}
}

// Wake notifies the partition's watchers, such as waiting fetches (see Watch). It does not block.
func (p *Partition) Wake() {
	p.mu.Lock()
	defer p.unlock()
	p.waiters.wakeWatchers()
}

// readTier reads from the remote store, at an offset below localStart, the start of the local log. It returns dst with
// the records appended, their aborted transactions, continueAt and an error. continueAt tells two outcomes apart:
//   - If it is -1, the other three results are the answer to the read.
//   - Otherwise the replica leads, and the store has nothing at or above o.Offset. The caller must read the local log at
//     continueAt.
func (p *Partition) readTier(
	u fair.User, dst []segment.Range, o segment.ReadOptions, localStart int64,
) (_ []segment.Range, _ []segment.AbortedTxn, continueAt int64, _ error) {
	const answered = -1
	t := p.Tier()
	if t == nil || o.Offset < p.logStart(localStart) {
		return dst, nil, answered, segment.ErrOffsetOutOfRange
	}
	if o.Offset < t.End {
		if out, aborted, found, err := p.node.opts.Tier.Read(p, u, t, dst, o); found || err != nil {
			return out, aborted, answered, err
		}
	}
	// The records are in neither place. A follower cannot conclude that they are gone, because it may delete its local
	// records before its metadata shows their upload.
	if !p.IsLeader() {
		return dst, nil, answered, isr.ErrOffsetNotAvailable
	}
	// The offsets from o.Offset to localStart are a gap: retention deleted them before they were uploaded.
	return dst, nil, localStart, nil
}

// tierTimeout bounds a wait for the remote store, because the waiting caller may hold resources that other requests
// need.
const tierTimeout = 5 * time.Second

// NonBlocking wraps a batch.Slot. A read with it fails with ErrTierBusy instead of waiting for the store. A request for
// many partitions can thus start all its loads before it waits.
//
// A slot bounds the memory of a request's reads. In this file it also carries two facts about the request: whether it may
// wait (awaitTier looks for this wrapper), and who its user is (userOf looks for a method User).
type NonBlocking struct{ batch.Slot }

// awaitTier calls try until it returns something other than ErrTierBusy, for at most tierTimeout. Between two calls it
// waits for a notification of the partition's watchers. With a NonBlocking slot it calls try only once. slot may be
// nil.
func (p *Partition) awaitTier(slot batch.Slot, try func() error) error {
	err := try()
	if _, nonBlocking := slot.(NonBlocking); nonBlocking || err != ErrTierBusy {
		return err
	}
	woken := make(signal, 1)
	expired := time.After(tierTimeout)
	p.Watch(woken)
	defer p.Unwatch(woken)
	// The loop begins with another try, because the records may have arrived before Watch.
	for err = try(); err == ErrTierBusy; err = try() {
		select {
		case <-woken:
		case <-expired:
			return err
		case <-p.node.repairs.ctx.Done(): // the node is closed
			return segment.ErrClosed
		}
	}
	return err
}

// userOf returns the user whose request a slot serves, or fair.Node if the slot names none. Reads from the remote store
// count against that user's share of the cache. If all reads counted against the node's share, one user could fill that
// share and make all other users wait.
func userOf(slot batch.Slot) fair.User {
	if nonBlocking, ok := slot.(NonBlocking); ok {
		slot = nonBlocking.Slot
	}
	if owned, ok := slot.(interface{ User() fair.User }); ok {
		return owned.User()
	}
	return fair.Node
}

// readTierBatches makes one read from the remote store, and passes each batch to f. The size of the read is o.MaxBytes, or
// 1 MiB if that is 0. It returns the offset after the last batch, or o.Offset if there is none. The batches are copied into
// o.Buffer, which must not be nil.
func (p *Partition) readTierBatches(t *isr.Tier, o segment.BatchOptions, f func(batch.Batch) error) (next int64, err error) {
	var ranges []segment.Range
	read := segment.ReadOptions{Offset: o.Offset, UpTo: o.UpTo, MaxBytes: cmp.Or(o.MaxBytes, 1<<20), MinOne: true}
	err = p.awaitTier(o.Slot, func() (err error) {
		ranges, _, _, err = p.node.opts.Tier.Read(p, userOf(o.Slot), t, nil, read)
		return err
	})
	defer segment.Trim(ranges, 0, 0) // releases all ranges
	next = o.Offset
	if err != nil || len(ranges) == 0 {
		return next, err
	}
	if o.Slot == nil {
		o.Slot = batch.Unlimited{}
	}
	// Reserve memory for the copy. The first batch may be larger than MaxBytes.
	err = o.Slot.Hold(max(ranges[0].Len, read.MaxBytes), func() (err error) {
		o.Buffer.Bytes, err = segment.EachBatch(o.Buffer.Bytes, ranges, o.Offset, func(b batch.Batch) error {
			next = b.NextOffset()
			return f(b)
		})
		return err
	})
	return next, err
}

// batchesAcrossTier is Batches for a partition with tiered storage. It reads the offsets below the local log from the
// remote store, and the others from the local log.
//
// If o.MaxBytes is 0, it reads up to o.UpTo. Otherwise it stops after the first read that returns batches, from either
// place. That read returns the first batch, whatever its size, and as many later ones as fit in o.MaxBytes.
func (p *Partition) batchesAcrossTier(o segment.BatchOptions, f func(batch.Batch) error) error {
	if o.Buffer == nil {
		o.Buffer = new(segment.BatchBuffer)
	}
	for {
		log := p.Log()
		localStart := log.LogStartOffset()
		t := p.Tier()
		// Read the local log, if it has the offset.
		if o.Offset >= localStart {
			from := o.Offset
			err := log.Batches(o, func(b batch.Batch) error {
				o.Offset = b.NextOffset()
				return f(b)
			})
			justDeletedLocally := errors.Is(err, segment.ErrOffsetOutOfRange) && o.Offset < log.LogStartOffset()
			mayReadMore := o.MaxBytes == 0 || o.Offset == from // with a size limit, only one read may return batches
			if justDeletedLocally && mayReadMore {
				continue // the remote store may have the records
			}
			return err
		}
		// Otherwise read once from the store, and decide where to continue.
		if t == nil || o.Offset < p.logStart(localStart) {
			return segment.ErrOffsetOutOfRange
		}
		next, err := p.readTierBatches(t, o, f)
		foundBatches := next > o.Offset
		sizeLimitUsed := foundBatches && o.MaxBytes != 0
		switch {
		case err != nil || next >= o.UpTo || sizeLimitUsed:
			return err
		case foundBatches:
			o.Offset = next
		case o.UpTo <= t.End: // the store covers the rest of the range, and has no batch in it
			return nil
		case !p.IsLeader(): // a follower's metadata may not show the upload yet, as in readTier
			return isr.ErrOffsetNotAvailable
		default: // skip the gap between the remote store and the local log
			o.Offset = localStart
		}
	}
}

// abortedInTier returns the aborted transactions of the records in [from, upTo) that the store has.
func (p *Partition) abortedInTier(t *isr.Tier, from, upTo int64) (all []segment.AbortedTxn, err error) {
	for err == nil && from < min(upTo, t.End) {
		var ranges []segment.Range
		var aborted []segment.AbortedTxn
		err = p.awaitTier(nil, func() (err error) {
			o := segment.ReadOptions{Offset: from, UpTo: upTo, MaxBytes: 1 << 20, MinOne: true, Committed: true}
			ranges, aborted, _, err = p.node.opts.Tier.Read(p, fair.Node, t, nil, o)
			return err
		})
		all = append(all, aborted...)
		// Continue after the last batch. The batches were verified, so EachHeader cannot fail.
		next := int64(math.MaxInt64) // ends the loop if there is no batch
		const block = true           // may wait for the disk
		_ = segment.EachHeader(ranges, block, func(h batch.Batch) bool {
			next = h.NextOffset()
			return true
		})
		from = next
		segment.Trim(ranges, 0, 0) // releases all ranges
	}
	return all, err
}

// EndOffsetForEpoch is segment.Log.EndOffsetForEpoch, but also knows the epochs whose records are only in the remote
// store. It may wait for the store. If the store fails, such an epoch is reported to end at the start of the local log.
// That offset may be too high but never too low, so no client truncates too much.
func (p *Partition) EndOffsetForEpoch(epoch int32) (foundEpoch int32, end int64) {
	foundEpoch, end, _ = p.findEpochEnd(epoch) // the results are usable despite an error
	return foundEpoch, end
}

// findEpochEnd is like EndOffsetForEpoch, but also returns the error of the store.
func (p *Partition) findEpochEnd(epoch int32) (foundEpoch int32, end int64, err error) {
	foundEpoch, end = p.Log().EndOffsetForEpoch(epoch)
	t := p.Tier()
	storeHasRecords := t != nil && t.Serves && t.Start < t.End
	// The local answer stands if the log knows no epoch at all (foundEpoch < 0), or if the epoch ends within the local log.
	if !storeHasRecords || foundEpoch < 0 || end > p.Log().LogStartOffset() {
		return foundEpoch, end, nil
	}
	err = p.awaitTier(nil, func() error {
		tieredEpoch, tieredEnd, err := p.node.opts.Tier.EndOfEpoch(p, t, epoch)
		// The store's answer replaces the local one if the store knows an epoch, and that epoch ends within the store.
		if err == nil && tieredEpoch >= 0 && tieredEnd <= t.End {
			foundEpoch, end = tieredEpoch, tieredEnd
		}
		return err
	})
	return foundEpoch, end, err
}

// commitTieredLogStart raises the log start offset of a tiered partition in the metadata. That must happen before
// any local deletion, because the remote store may have the records too, and would go on serving them (KAFKA-15352).
func (p *Partition) commitTieredLogStart(offset int64, epoch int32) error {
	t := p.Tier()
	if t == nil || offset <= t.Start {
		return nil
	}
	// The caller's epoch may be -1, which accepts any epoch. opts.CommitStart needs a definite one, which is read before
	// the check. An epoch read after the check could be a newer one, in which this replica does not lead.
	currentEpoch := p.LeaderEpoch()
	if err := p.CheckLeaderEpoch(epoch); err != nil {
		return err
	}
	if offset > p.HighWatermark() {
		return segment.ErrOffsetOutOfRange
	}
	if err := p.node.opts.CommitStart(p, currentEpoch, offset); err != nil {
		return err
	}
	// CommitStart has no effect if the leader epoch has ended. The start in the metadata is then still below offset.
	t = p.Tier()
	if t != nil && t.Start < offset {
		return isr.ErrNotLeader
	}
	return nil
}

// DropTiered deletes this replica's local records below offset, for tiered storage. It works on leaders and followers, and
// does not block. It does nothing in any other role, or while a Swap is replacing the log. It deletes a record only if
// all of these are true:
//
//   - The record is committed and flushed.
//   - The remote store has the record, and Tier.KeepFrom does not keep it.
//   - No hold keeps the record, or the record is below the partition's log start offset. (A hold marks records that its
//     owner still needs; see segment.Log.Held.)
func (p *Partition) DropTiered(offset int64) {
	p.mu.Lock()
	defer p.unlock()
	t := p.Tier()
	role := p.Role()
	leadsOrFollows := role == isr.Leader || role == isr.Follower
	if t == nil || !t.Serves || p.swapping || !leadsOrFollows {
		return
	}
	offset = min(offset, t.End, t.KeepFrom, p.highWatermark.Load(), p.Log().DurableOffset())
	const allHolds = ""
	if firstHeld, _ := p.Log().Held(allHolds); offset > firstHeld {
		// LimitToHolds also records offset in the log. The owners of the holds read it with Log.Held, and so learn how far
		// to raise their holds.
		upToHold := p.Log().LimitToHolds(offset)
		belowLogStart := min(offset, t.Start) // no hold keeps these records
		offset = max(upToHold, belowLogStart)
	}
	if offset > p.Log().LogStartOffset() {
		p.followLogStart(offset) // raises the start of the local log, and writes it in the background
	}
}
