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

// undecided is the LastStableOffset of an index entry that stands for transactions whose outcome is unknown, because
// their markers may lie in a corrupt range. The entry reaches from the first offset of the earliest one to that range.
// Millrace serves none of these offsets to read_committed consumers. Kafka takes the earliest one for aborted.
const undecided = -1

// undecidedError is the error for a read that overlaps such an entry.
type undecidedError struct {
	path string
	txn  AbortedTxn
}

func (e *undecidedError) Error() string {
	return fmt.Sprintf("%v: %s: the marker of the transaction that begins at offset %d may be in the corrupt range at offset %d",
		ErrCorrupt, e.path, e.txn.FirstOffset, e.txn.LastOffset)
}

func (e *undecidedError) Unwrap() error { return ErrCorrupt }

// addUndecided records that the open transactions may have ended in a corrupt range.
func (a *segmentAborts) addUndecided(r skippedRange, producers *producer.State) {
	first, open := producers.FirstOpenOffset()
	if open && r.mayHoldMarker && first <= r.offset && r.offset >= a.txns.EndOffset() {
		producers := producers.Producers()
		i := slices.IndexFunc(producers, func(p producer.Info) bool { return p.CurrentTxnStartOffset == first })
		a.txns = append(a.txns, AbortedTxn{ProducerID: producers[i].ProducerID, FirstOffset: first, LastOffset: r.offset, LastStableOffset: undecided})
		a.dirty = true
	}
}

// load returns the aborted transactions of a rolled segment. It derives them from the log if the transaction index does not
// match its checksum file, or if both files may have been lost. It returns errReplaced if the log has changed meanwhile.
// No lock may be held but abortIndex.loadMu.
func (x *abortIndex) load(seg *segment) (index.Txns, error) {
	l := x.log
	var stored index.Txns
	seg.openMu.Lock() // compaction must not be renaming the files
	cause := seg.checkPathValid()
	if cause == nil {
		stored, cause = index.ReadCheckedTxns(seg.path+txnSuffix, seg.baseOffset)
	}
	missing := false
	if cause == nil && len(stored) == 0 {
		_, err := os.Stat(seg.path + txnChecksumSuffix)
		missing = err != nil
	}
	seg.openMu.Unlock()
	unchecked := errors.Is(cause, index.ErrNoChecksum)
	corrupt := errors.Is(cause, index.ErrCorrupt)
	mayBeLost := missing && x.mayHaveAborts(seg)
	if !unchecked && !corrupt && !mayBeLost {
		return stored, cause
	}
	derived, complete, err := x.derive(seg)
	switch {
	case err != nil:
		return nil, err
	case unchecked && !complete:
		return stored, nil // a corrupt range prevents the comparison, so trust the stored index
	case missing:
		if len(derived) > 0 {
			l.dir.log.Warn("transaction index is missing; rebuilt it from the log", "file", seg.path+txnSuffix)
		}
	case !unchecked || !slices.Equal(stored, derived):
		l.dir.log.Warn("transaction index does not match its checksum; rebuilt it from the log", "file", seg.path+txnSuffix, "cause", cause)
	}
	if complete { // otherwise a patch may yet restore the missing batches
		x.storeRebuilt(seg, derived)
	}
	return derived, nil
}

// mayHaveAborts reports whether a rolled segment may hold an abort marker, according to the current producer state and
// to the snapshot at the segment's end. A log that has never had an abort needs no file for the answer.
func (x *abortIndex) mayHaveAborts(seg *segment) bool {
	x.log.mu.Lock()
	abortsEnd := x.log.producers.AbortsEnd()
	next := seg.nextOffset
	x.log.mu.Unlock()
	if abortsEnd <= seg.baseOffset {
		return false
	}
	atEnd := producer.New(0)
	err := atEnd.ReadSnapshot(x.log.files.snapshotPath(next))
	return err != nil || atEnd.AbortsEnd() > seg.baseOffset
}

// derive reads the aborted transactions of a rolled segment from the log. complete is false if it has skipped a
// corrupt range.
func (x *abortIndex) derive(seg *segment) (txns index.Txns, complete bool, err error) {
	l := x.log
	l.mu.Lock()
	l.write.awaitWriteback()
	i := slices.Index(l.segments, seg)
	segments := slices.Clone(l.segments[:i+1])
	gapsBelow := l.compaction.gapsBelow
	written := seg.written == seg.size
	l.mu.Unlock()
	if i < 0 {
		return nil, false, errReplaced
	}
	if !written {
		return nil, false, ErrBusy
	}
	snapshots, err := l.files.snapshotOffsets()
	if err != nil {
		return nil, false, err
	}
	producers, from := l.files.producersAt(snapshots, segments[0].baseOffset, seg.baseOffset, l.Config().ProducerExpirationMs)
	var found segmentAborts
	complete = true
	replay := batchReplay{
		batch: func(b batch.Batch) {
			t, ended := producers.Update(b, b.BaseOffset(), 0)
			if ended && t.Aborted && t.LastOffset >= seg.baseOffset {
				found.add(t, producers)
			}
		},
		skipped: func(r skippedRange) {
			complete = false
			if r.offset >= seg.baseOffset {
				found.addUndecided(r, producers)
			}
		},
	}
	for _, s := range segments {
		if s.nextOffset <= from {
			continue
		}
		s.openMu.Lock()
		err := s.checkPathValid()
		if err == nil {
			err = l.files.replayBatchesOf(s, from, gapsBelow, replay)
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

// storeRebuilt replaces the transaction index of a rolled segment. Like installRebuilt it is a file operation. After a
// failure the index is rebuilt again when it is next loaded. An empty index is stored as a checksum alone, so that the
// segment is not searched again.
func (x *abortIndex) storeRebuilt(seg *segment, txns index.Txns) {
	l := x.log
	seg.openMu.Lock()
	defer seg.openMu.Unlock()
	l.mu.Lock()
	defer l.mu.Unlock()
	l.awaitFileOp()
	if seg.checkPathValid() != nil || !l.canMaintain() || seg.dropped || l.swapping {
		return
	}
	_ = l.runFileOp(func() error {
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
