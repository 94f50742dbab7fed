package segment

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"

	"millrace/index"
	"millrace/segment/batch"
	"millrace/segment/producer"
	"millrace/segment/vfs"
)

// This file loads the transaction index of a rolled segment when a read_committed consumer needs it. A wrong or missing
// index would show aborted records to the consumer. So Millrace keeps a checksum file (.txnsum) beside each index, and
// rebuilds an index that it cannot trust by replaying the segment's batches. load makes that decision, derive replays, and
// storeRebuilt writes the result.
//
// A replay skips corrupt ranges, the parts of a segment that hold no valid batches. Its result is then incomplete, until a
// patch overwrites those ranges with the batches of another replica.

// undecided marks an index entry that stands for transactions whose outcome is unknown, because their markers may lie in
// a corrupt range. Such an entry has these fields:
//
//	FirstOffset       the first offset of the earliest of those transactions
//	LastOffset        where the corrupt range begins
//	LastStableOffset  undecided
//
// Millrace serves none of these offsets to read_committed consumers. If Kafka reads the file, it treats the earliest
// transaction as aborted.
const undecided = -1

// undecidedError is the error for a read that overlaps an undecided entry.
type undecidedError struct {
	path string
	txn  AbortedTxn
}

func (e *undecidedError) Error() string {
	return fmt.Sprintf("%v: %s: the marker of the transaction that begins at offset %d may be in the corrupt range at offset %d",
		ErrCorrupt, e.path, e.txn.FirstOffset, e.txn.LastOffset)
}

func (e *undecidedError) Unwrap() error { return ErrCorrupt }

// addUndecided is called when a replay skips a corrupt range. It adds an undecided entry if an open transaction may have
// ended in that range. producers is the state of the replay at the start of the range.
func (a *segmentAborts) addUndecided(skipped skippedRange, producers *producer.State) {
	firstOpen, anyOpen := producers.FirstOpenOffset()
	mayEndInRange := anyOpen && firstOpen <= skipped.offset && skipped.mayHoldMarker
	// The entries must stay in the order of their LastOffset. This also skips a range that has an entry already.
	followsEntries := skipped.offset >= a.txns.EndOffset()
	if mayEndInRange && followsEntries {
		infos := producers.Producers()
		i := slices.IndexFunc(infos, func(p producer.Info) bool { return p.CurrentTxnStartOffset == firstOpen })
		a.txns = append(a.txns, AbortedTxn{
			ProducerID: infos[i].ProducerID, FirstOffset: firstOpen, LastOffset: skipped.offset, LastStableOffset: undecided,
		})
		a.dirty = true
	}
}

// load returns the aborted transactions of a rolled segment. It derives them from the log instead of trusting the files
// in three cases:
//
//   - unchecked: the index has no checksum file, as when Kafka wrote it.
//   - corrupt: the index is invalid, or does not match its checksum file.
//   - mayBeLost: neither file exists, but the producer state shows that the segment may hold an abort marker.
//
// It returns errReplaced if a segment that it needs has left the log meanwhile. The caller must hold no lock other than
// abortIndex.loadMu.
func (x *abortIndex) load(seg *segment) (index.Txns, error) {
	l := x.log
	stored, missing, cause := readStoredTxns(seg) // cause is why the stored index cannot be used, or nil
	unchecked := errors.Is(cause, index.ErrNoChecksum)
	corrupt := errors.Is(cause, index.ErrCorrupt)
	mayBeLost := missing && x.mayHaveAborts(seg)
	if needsRebuild := unchecked || corrupt || mayBeLost; !needsRebuild {
		return stored, cause // either the index is good, or cause is an error that a rebuild would not cure
	}
	derived, complete, err := x.derive(seg)
	if err != nil {
		return nil, err
	}
	if unchecked && !complete {
		return stored, nil // a corrupt range prevents the comparison, so trust the stored index
	}
	// The derived index is the result. Warn if the files were wrong.
	switch {
	case mayBeLost:
		if len(derived) > 0 {
			l.dir.log.Warn("transaction index is missing; rebuilt it from the log", "file", seg.path+txnSuffix)
		}
	case unchecked && slices.Equal(stored, derived): // the index lacks only its checksum, which needs no warning
	default:
		l.dir.log.Warn("transaction index does not match its checksum; rebuilt it from the log", "file", seg.path+txnSuffix, "cause", cause)
	}
	// An incomplete result is not stored, because a patch from another replica may yet restore the skipped batches.
	if complete {
		x.storeRebuilt(seg, derived)
	}
	return derived, nil
}

// readStoredTxns reads the transaction index of a rolled segment from its files. missing reports that there are no entries
// and no checksum file, which is normal for a segment without aborts. With index.ErrNoChecksum, stored has the entries.
func readStoredTxns(seg *segment) (stored index.Txns, missing bool, err error) {
	seg.openMu.Lock() // compaction must not be renaming the files
	err = seg.checkPathValid()
	if err == nil {
		stored, err = index.ReadCheckedTxns(seg.path+txnSuffix, seg.baseOffset)
	}
	if err == nil && len(stored) == 0 {
		_, statErr := os.Stat(seg.path + txnChecksumSuffix)
		missing = statErr != nil
	}
	seg.openMu.Unlock()
	return stored, missing, err
}

// mayHaveAborts reports whether a rolled segment may hold an abort marker. A producer state knows the offset after its
// last abort marker (AbortsEnd). The current state is asked first, because that needs no I/O, and then the snapshot at
// the segment's end. If that snapshot cannot be read, the answer is true.
func (x *abortIndex) mayHaveAborts(seg *segment) bool {
	x.log.mu.Lock()
	abortsEnd := x.log.producers.AbortsEnd()
	segmentEnd := seg.nextOffset
	x.log.mu.Unlock()
	if abortsEnd <= seg.baseOffset {
		return false
	}
	atEnd := producer.New(0) // the expiration time of producers does not matter here
	err := atEnd.ReadSnapshot(x.log.files.snapshotPath(segmentEnd))
	return err != nil || atEnd.AbortsEnd() > seg.baseOffset
}

// derive computes the aborted transactions of a rolled segment by replaying batches. complete is false if it has skipped
// a corrupt range. It returns errReplaced if a segment that it needs has left the log, and ErrBusy if a part of seg is
// not in its file yet.
func (x *abortIndex) derive(seg *segment) (txns index.Txns, complete bool, err error) {
	l := x.log
	l.mu.Lock()
	l.write.awaitWriteback()                   // the replay reads only the segment files
	i := slices.Index(l.segments, seg)         // -1 if seg has left the log
	segments := slices.Clone(l.segments[:i+1]) // seg and all before it
	gapsBelow := l.compaction.gapsBelow        // below this offset, a gap between segments comes from Kafka's compaction
	fullyWritten := seg.written == seg.size
	l.mu.Unlock()
	if i < 0 {
		return nil, false, errReplaced
	}
	if !fullyWritten {
		return nil, false, ErrBusy
	}
	// A transaction may begin in an earlier segment than its marker. So start from the newest producer snapshot at or
	// before the base offset of seg, or else from the start of the log.
	snapshots, err := l.files.snapshotOffsets()
	if err != nil {
		return nil, false, err
	}
	producers, replayFrom := l.files.producersAt(snapshots, segments[0].baseOffset, seg.baseOffset, l.Config().ProducerExpirationMs)
	var found segmentAborts
	complete = true
	replay := batchReplay{
		onBatch: func(b batch.Batch) {
			const nowMs = 0 // these producers are discarded after the replay, so their age does not matter
			t, ended := producers.Update(b, b.BaseOffset(), nowMs)
			if ended && t.Aborted && t.LastOffset >= seg.baseOffset {
				found.add(t, producers)
			}
		},
		onSkipped: func(r skippedRange) {
			complete = false
			if r.offset >= seg.baseOffset {
				found.addUndecided(r, producers)
			}
		},
	}
	// Replay from the snapshot to the end of seg. Holding openMu keeps compaction from renaming a segment's files.
	for _, s := range segments {
		if s.nextOffset <= replayFrom {
			continue
		}
		s.openMu.Lock()
		err := s.checkPathValid()
		if err == nil {
			err = l.files.replayBatchesOf(s, replayFrom, gapsBelow, replay)
		}
		s.openMu.Unlock()
		if errors.Is(err, fs.ErrNotExist) && errors.Is(l.explainOpenError(s, err), ErrOffsetOutOfRange) {
			err = errReplaced // retention has deleted it
		}
		if err != nil {
			return nil, false, err
		}
	}
	return found.txns, complete, nil
}

// storeRebuilt replaces the transaction index of a rolled segment. It writes within runFileOp, so truncation, deletion,
// closing and retention wait until it is done. An empty index is stored as a checksum file alone, so that load does not
// consider it lost and replay the segment again.
//
// Storing is optional: if it fails or is skipped, the index is rebuilt again when it is next loaded.
func (x *abortIndex) storeRebuilt(seg *segment, txns index.Txns) {
	l := x.log
	seg.openMu.Lock()
	defer seg.openMu.Unlock()
	l.mu.Lock()
	defer l.mu.Unlock()
	l.awaitFileOp()
	// Skip the write if the segment has left the log, if the log is closing, truncating or offline, or if retention,
	// compaction or a patch is changing the sealed segments.
	if seg.checkPathValid() != nil || !l.canMaintain() || seg.dropped || l.swapping {
		return
	}
	_ = l.runFileOp(func() error { // a failed write is logged below
		return l.withoutLock(func() error {
			err := replaceTxnIndex(l.dir.disk, seg.path, txns)
			if err == nil && len(txns) == 0 {
				err = vfs.WriteAtomic(l.dir.disk, seg.path+txnChecksumSuffix, txns.Checksum())
			}
			if err != nil {
				l.dir.log.Warn("failed to write a rebuilt transaction index", "file", seg.path+txnSuffix, "err", err)
			}
			return nil
		})
	})
}
