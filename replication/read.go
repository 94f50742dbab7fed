package replication

import (
	"cmp"
	"errors"

	"millrace/net/fair"
	"millrace/segment"
	"millrace/segment/batch"
)

// ErrRepairing means that the records are corrupt on this replica. Another replica, or a later attempt, can serve them.
var ErrRepairing = errors.New("the replica is corrupt and is being repaired")

// Isolation is the isolation level of a reader.
type Isolation int8

// The isolation levels of the protocol.
const (
	ReadUncommitted Isolation = 0
	ReadCommitted   Isolation = 1
)

// readBound returns the first offset that a reader with the given isolation level may not see.
func (p *Partition) readBound(iso Isolation) int64 {
	if iso == ReadCommitted {
		return p.LastStableOffset()
	}
	return p.HighWatermark()
}

// ReadFor reads for a consumer, like segment.Log.Read: it appends the locations of batches to dst. The caller must release
// the returned ranges, even after an error. ReadFor does not check the role: see CheckLeaderEpoch and CheckFollowerRead.
//
// ReadFor overwrites o.Committed and o.UpTo according to the isolation level, so that the read ends at the high watermark or
// at the last stable offset. An offset between that bound and the log end offset yields no ranges and no error. o.Mode
// defaults to ForConsumer.
//
// With tiered storage, records from the remote store are loaded into a cache, and count against the user's share of it.
// ReadFor does not wait for the remote store, even with o.Block: see ErrTierBusy.
func (p *Partition) ReadFor(u fair.User, dst []segment.Range, iso Isolation, o segment.ReadOptions) ([]segment.Range, []segment.AbortedTxn, error) {
	o.UpTo = p.readBound(iso)
	o.Committed = iso == ReadCommitted
	o.Mode = cmp.Or(o.Mode, segment.ForConsumer)
	// The loop repeats only if the records have moved during the read: to another log, or to the remote store.
	for {
		log := p.Log()
		// Offsets below the local log can only be in the remote store. readTier refuses them if there is no store.
		if localStart := log.LogStartOffset(); o.Offset < localStart {
			out, aborted, continueAt, err := p.readTier(u, dst, o, localStart)
			if continueAt < 0 { // readTier has the answer, which may be an error
				return out, aborted, err
			}
			o.Offset = continueAt // the store has nothing from o.Offset on, so continue in the local log
		}
		if o.Offset > log.LogEndOffset() {
			return dst, nil, segment.ErrOffsetOutOfRange
		}
		// With tiered storage, the metadata can show a record as deleted while the local log still has it.
		if p.Tier() != nil && o.Offset < p.LogStartOffset() {
			return dst, nil, segment.ErrOffsetOutOfRange
		}
		if o.Offset >= o.UpTo {
			return dst, nil, nil
		}
		out, info, err := log.Read(dst, o)
		if errors.Is(err, segment.ErrClosed) && log != p.Log() { // the replica has moved to another log dir; see Swap
			dst = out
			continue
		}
		// If the records were deleted locally during the read, the remote store may have them.
		if errors.Is(err, segment.ErrOffsetOutOfRange) && o.Offset < log.LogStartOffset() {
			dst = out
			continue
		}
		return out, info.Aborted, p.ReadError(err)
	}
}

// ReadError returns the error that a client gets for a failed read of the log: ErrRepairing if the records are corrupt and
// other replicas have them, and otherwise err.
func (p *Partition) ReadError(err error) error {
	if errors.Is(err, segment.ErrCorrupt) && len(p.State().Replicas) > 1 {
		return ErrRepairing
	}
	return err
}

// Batches calls f with each batch that o selects, like segment.Log.Batches. Unlike ReadFor, it does not stop at the high
// watermark, and waits a few seconds for records in the remote store. With o.SkipCorrupt it reads only the local log.
func (p *Partition) Batches(o segment.BatchOptions, f func(batch.Batch) error) error {
	if p.Tier() == nil || o.SkipCorrupt {
		return p.Log().Batches(o, f)
	}
	return p.batchesAcrossTier(o, f)
}

// Aborted returns the aborted transactions that overlap the offsets [from, upTo). With tiered storage it waits like
// Batches, and may return a transaction twice: once from the remote store and once from the local log.
func (p *Partition) Aborted(from, upTo int64) ([]segment.AbortedTxn, error) {
	const waitForDisk = true
	found, err := p.Log().Aborted(nil, from, upTo, waitForDisk)
	localStart := p.Log().LogStartOffset()
	t := p.Tier()
	beginsInStore := from < localStart && t != nil && t.Serves // without Serves, the store is only a backup
	if err == nil && beginsInStore {
		tiered, err := p.abortedInTier(t, max(from, t.Start), min(upTo, localStart))
		return append(tiered, found...), err
	}
	return found, err
}
