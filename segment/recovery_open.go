package segment

import (
	"errors"
	"os"

	"millrace/segment/space"
)

// This file is where OpenLog enters recovery. A log is opened in one of three ways: without a directory, from the
// manifest, which is the state of the logs at the last clean shutdown (recovery_manifest.go), or by recovering its files
// (recovery.go).
//
// A log that has lost its newest records still looks valid. So its end is compared with what the log dir has stored about it:
//   - dir.recoveryPoints: the offset below which the segment files were flushed. It lags by several seconds.
//   - dir.ends, the stored end offset: how far the log was on disk. It is updated a moment after each durable write.
//   - dir.highWatermarks: the checkpointed high watermark.
//   - dir.replayed: how far the journal, the log dir's write-ahead log, held records of the log.
//
// For example, a log that ends at 90 although its stored end offset is 100 has lost records. It still opens, but is marked as
// damaged from offset 90 on. The mark is kept in dir.damage, and so survives a restart; see Log.Damaged.

// open recovers the log from its directory, if it has one. The directory is created only with the first segment, so
// partitions that were never written cost nothing on disk.
func (r *logRecovery) open() error {
	if _, err := os.Lstat(r.path); errors.Is(err, os.ErrNotExist) {
		return r.openWithoutDirectory()
	} else if err != nil {
		return err
	}
	r.directory.set(directoryCreated)
	// After a clean shutdown, use the log's entry in the manifest if the files still match it.
	entry := r.dir.manifest.take(topicPartition{r.topic, r.partition})
	if entry != nil && r.openFromManifest(entry) {
		r.directory.set(directoryDurable)
		r.loadDamage()
		r.checkRecoveredEnd()
		return nil
	}
	return r.openFromFiles()
}

// openFromFiles recovers a log that has a directory, but no usable entry in the manifest.
func (r *logRecovery) openFromFiles() error {
	// If there is a manifest, OpenDir has skipped its check for old message formats. Do that check here, because this log's
	// files may have changed since the shutdown.
	if r.dir.manifest.loaded() {
		if err := r.dir.checkPartitionFormat(r.path); err != nil {
			return err
		}
	}
	if err := r.checkPartitionMeta(&r.directory); err != nil {
		return err
	}
	if err := r.recoverRestart(); err != nil {
		return err
	}
	r.loadDamage()
	r.start, _ = r.dir.startOffsets.Get(r.topic, r.partition)
	// Both the journal and the stored end offset show how far the log was on disk before the crash.
	r.endBeforeCrash = max(r.dir.replayed.end(r.name), r.acknowledgedEnd())
	if err := r.recover(); err != nil {
		return err
	}
	r.checkRecoveredEnd()
	if err := r.dropEmptyFirstSegment(); err != nil {
		return err
	}
	if len(r.segments) > 0 {
		r.directory.set(directoryDurable)
	} else if !r.dir.wasClean {
		// The last shutdown was unclean, and the directory has no segment. The cause may be a failed flush of
		// partition.metadata. Flushing that file again would write nothing, so rewrite it (recovery_rewrite.go).
		meta := r.metadataPath()
		if err := r.dir.rewriteFile(meta); err != nil {
			return err
		}
		r.directory.metadataMtimeNs = mtimeNs(meta)
	}
	return nil
}

// dropEmptyFirstSegment removes the log's only segment if that is empty and begins at offset 0. In that case the
// directory and partition.metadata may never have been synced. The next append creates the segment again, which syncs
// them.
func (r *logRecovery) dropEmptyFirstSegment() error {
	if len(r.segments) != 1 || r.segments[0].baseOffset != 0 || r.segments[0].size != 0 {
		return nil
	}
	s := r.segments[0]
	s.handle.Close()
	s.forgetIndexes()
	r.segments = nil
	return removeSegmentFiles(r.dir.disk, s.path)
}

// openWithoutDirectory opens a log that has no directory. Usually the log is new. But if the checkpoint files show that
// the log had records, someone else has removed the directory. The log then continues after the recorded offsets, because
// consumers must never see two different records at one offset.
func (r *logRecovery) openWithoutDirectory() error {
	recordedEnd, _ := r.dir.RecordedEnd(r.topic, r.partition) // the higher of the recovery point and the stored end offset
	oldStart, _ := r.dir.startOffsets.Get(r.topic, r.partition)
	if recordedEnd > 0 {
		r.dir.log.Error("partition directory is missing and its records are lost; offsets continue after them",
			"dir", r.path, "offset", max(recordedEnd, oldStart))
		r.dir.stats.CorruptRanges.Add(1)
		r.start = max(recordedEnd, oldStart)
		r.end = r.start
		r.checkpoint.recoveryPoint = recordedEnd
		r.dir.recoveryPoints.Set(r.topic, r.partition, recordedEnd)
		r.loadDamage()
		r.noteDamage(oldStart) // all records are lost
		r.checkRecoveredEnd()
		return r.dir.compaction.forget(r.logID)
	}
	// The log is new, but the checkpoint files may still have entries of a deleted log of the same name. Remove those
	// durably now. The new directory can reach the disk at any time, and a start after a crash would apply the old
	// entries to it.
	for _, c := range []offsetFile{r.dir.highWatermarks, &r.dir.ends, r.dir.recoveryPoints, r.dir.startOffsets} {
		if offset, ok := c.Get(r.topic, r.partition); ok && offset == 0 {
			continue // harmless, and Kafka writes such an entry for every partition
		}
		if err := c.Forget(r.topic, r.partition); err != nil {
			return err
		}
	}
	return errors.Join(r.dir.damage.Forget(r.topic, r.partition), r.dir.compaction.forget(r.logID))
}

// recoverRestart completes a call of Log.Restart that a crash has interrupted, if there is one. Such a call leaves a file
// OFFSET.restart, and is completed by emptying the log and making it start at OFFSET.
func (r *logRecovery) recoverRestart() error {
	offsets, err := listOffsets(r.path, restartSuffix)
	if err != nil || len(offsets) == 0 {
		return err
	}
	r.dir.log.Info("completing an interrupted restart of a log", "dir", r.path, "offset", offsets[0])
	r.dir.replayed.forget(r.name) // the offsets from the journal describe the log before the restart
	return r.completeRestart(offsets[0])
}

// acknowledgedEnd returns an offset that the log had reached on disk before the crash. The offsets below it must not be
// assigned again, even if their records are lost: recovery marks lost offsets as a corrupt range.
//
// For internal topics it returns 0, so that lost offsets are assigned again. The broker must be able to read every offset
// of such a topic, and no client remembers them.
func (r *logRecovery) acknowledgedEnd() int64 {
	isInternal := r.cfg.SpacePriority != space.Data
	if isInternal {
		return 0
	}
	end, _ := r.dir.ends.Get(r.topic, r.partition)
	return end
}

// loadDamage restores the damage that an earlier run has recorded.
func (r *logRecovery) loadDamage() {
	if offset, ok := r.dir.damage.Get(r.topic, r.partition); ok {
		r.damagedAt = offset
	}
}

// checkRecoveredEnd marks the log as damaged at its end if the stored offsets or the journal show that the log was once longer.
func (r *logRecovery) checkRecoveredEnd() {
	end := r.end
	// The high watermark proves a loss only with Flush durability. The other modes acknowledge records from memory, so their
	// high watermark may be ahead of what was on disk.
	if stored, _ := r.dir.highWatermarks.Get(r.topic, r.partition); end < stored && r.cfg.Durability == Flush {
		r.dir.log.Error("log ends below its checkpointed high watermark; committed records are missing",
			"dir", r.path, "end_offset", end, "high_watermark", stored)
		r.noteDamage(end)
	}
	if stored, _ := r.dir.ends.Get(r.topic, r.partition); end < stored {
		r.dir.log.Error("log ends below the offset that it had on disk; the journal or its last segment has lost records",
			"dir", r.path, "end_offset", end, "previous_end_offset", stored)
		r.noteDamage(end)
	}
	r.lowerStoredEnds(end) // lowers both stored offsets, now that any loss is recorded as damage
	// A corrupt or lost part of the journal may have held later records.
	if r.dir.replayed.mayHaveHeld(&r.logFiles, end) && len(r.segments) > 0 {
		r.noteDamage(end)
	}
	// Damage that was recorded earlier may lie beyond the end, if a crash has interrupted a truncation. Lower it to the end.
	if r.damagedAt != notDamaged {
		r.noteDamage(end)
	}
}

// noteDamage records, in memory, that records at or after offset may be missing. The lowest such offset is kept.
func (r *logRecovery) noteDamage(offset int64) {
	if offset >= r.damagedAt {
		return
	}
	r.damagedAt = offset
	// Log.Truncate also runs a recovery. The log is open then, and Log.integrity records the damage in the log dir instead.
	if !r.afterTruncation {
		// Housekeeping writes the file later, once for what may be thousands of damaged logs.
		r.dir.damage.Set(r.topic, r.partition, offset)
	}
}

// firstDamagedOffset returns the offset from which a corrupt range makes a log damaged. The result is notDamaged if the whole
// range is below logStart. Everything after the range counts as damaged too: recovery derives the leader epochs and the
// producer state from the batches, so both may be wrong from there on.
func firstDamagedOffset(corrupt badRange, logStart int64) int64 {
	if corrupt.FromOffset >= logStart || corrupt.ToOffset > logStart {
		return max(corrupt.FromOffset, logStart)
	}
	return notDamaged
}
