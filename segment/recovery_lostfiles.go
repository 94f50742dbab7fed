package segment

import (
	"os"
	"slices"

	"millrace/segment/space"
	"millrace/segment/vfs"
)

// This file detects segment files that something other than the broker has removed, and marks the log as damaged so that
// it can be repaired from another replica. The remaining segments do not always show such a loss, so recovery uses two
// other kinds of evidence: leftover time indexes, and the leader epochs.
//
// When the broker deletes a segment, it first adds the suffix .deleted to the names of its files. A BASE.timeindex
// without either BASE.log or BASE.log.deleted therefore shows that the .log file was lost.

// lostSegments returns, in ascending order, the base offsets that have a time index, but neither a .log nor a .log.deleted
// file. entries is a listing of the partition directory.
func lostSegments(entries []os.DirEntry) (bases []int64) {
	names := namesIn(entries)
	for _, base := range offsetsIn(entries, timeSuffix) {
		if name := baseName(base) + logSuffix; !names[name] && !names[name+deletedSuffix] {
			bases = append(bases, base)
		}
	}
	return bases
}

// noteLostSegments durably records the damage from lost segments, before their indexes, which are the evidence, are removed.
// entries is a listing of the partition directory.
func (r *logRecovery) noteLostSegments(entries []os.DirEntry) error {
	bases := offsetsIn(entries, logSuffix)
	recoveryPoint, _ := r.dir.recoveryPoints.Get(r.topic, r.partition)
	for _, lostBase := range lostSegments(entries) {
		i, _ := slices.BinarySearch(bases, lostBase) // bases[i] is the first existing segment after the lost one
		if i == len(bases) {
			continue // the last segment is lost, which recovery detects by the recovery point
		}
		lastBase := bases[len(bases)-1]
		if bases[i] <= max(r.start, r.legalGapsBelow(lastBase)) {
			continue // the lost offsets are below the log start offset, or where Kafka's compaction may have left a gap
		}
		if hasPrevious := i > 0; hasPrevious {
			if bases[i] >= recoveryPoint {
				continue // recovery reads that part of the log, and may itself have removed the segment
			}
			// Read the previous segment, to see whether it covers the offsets of the lost one.
			previous := newSegment(r.path, bases[i-1])
			end, err := r.nextOffsetOfFile(previous.path+logSuffix, previous.baseOffset)
			if err != nil {
				return err
			}
			if end > lostBase {
				continue // compaction has merged the missing segment into the previous one, so nothing is lost
			}
			// Transactions of the previous segment may have been aborted in the lost one. An empty checksum file matches
			// no index, so it makes the log rebuild the transaction index of the previous segment.
			if err := vfs.WriteAtomic(r.dir.disk, previous.path+txnChecksumSuffix, nil); err != nil {
				return err
			}
		}
		r.dir.log.Error("a segment file is missing, and its records are lost", "dir", r.path,
			"from_offset", lostBase, "to_offset", bases[i])
		r.noteDamage(max(lostBase, r.start))
		r.dir.saveDamage()
	}
	return nil
}

// noteLostStart durably records the loss of the oldest segments. Such a loss must not be taken for retention, or
// followers would adopt the new log start offset and delete their copies.
//
// The log is expected to begin at the start of its first leader epoch, or at the stored log start offset if that is higher.
// If the first segment begins later, there are two explanations:
//
//   - A crash interrupted the deletion of the earlier segments (dropSegments). Their .log.deleted files still exist.
//   - The earlier segments were lost.
func (r *logRecovery) noteLostStart(entries []os.DirEntry) error {
	bases := offsetsIn(entries, logSuffix)
	epochs := r.epochs.Entries()
	// The metadata log is skipped, because its start is checked against its snapshot.
	if len(bases) == 0 || len(epochs) == 0 || r.cfg.SpacePriority == space.Metadata {
		return nil
	}
	expectedStart := max(epochs[0].StartOffset, r.start)
	if expectedStart >= bases[0] {
		return nil
	}
	deleted := offsetsIn(entries, logSuffix+deletedSuffix)
	deletionInterrupted := len(deleted) > 0 && deleted[0] < bases[0]
	if !deletionInterrupted {
		r.dir.log.Error("the oldest segments are missing, and their records are lost", "dir", r.path,
			"from_offset", expectedStart, "to_offset", bases[0])
		r.noteDamage(expectedStart)
		r.dir.saveDamage()
	}
	// In both cases the log now starts at its first segment. Store that before the caller removes the .log.deleted files,
	// or the next recovery would take a deletion for a loss.
	r.storeStartOffset(bases[0])
	err := r.dir.RetryWithReserve(func() error { return r.dir.saveOffsets(false /* withHighWatermarks */) })
	// Continue if disk space or file descriptors are lacking. Removing the .log.deleted files may be what frees space.
	if IsTransient(err) {
		r.dir.log.Warn("failed to write the log start offsets; retrying", "dir", r.path, "err", err)
		return nil
	}
	return err
}
