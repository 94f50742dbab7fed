package segment

import (
	"errors"
	"os"

	"millrace/segment/space"
)

// open recovers the log from its directory. A log without a directory gets one
// with its first segment, so partitions that were never written cost nothing on disk.
func (r *logRecovery) open() error {
	if _, err := os.Lstat(r.path); errors.Is(err, os.ErrNotExist) {
		return r.openWithoutDirectory()
	} else if err != nil {
		return err
	}
	r.directory.set(directoryCreated)
	if s := r.dir.manifest.forget(topicPartition{r.topic, r.partition}); s != nil && r.openFromManifest(s) {
		r.directory.set(directoryDurable)
		r.loadDamage()
		r.checkRecoveredEnd()
		return nil
	}
	if r.dir.manifest.loaded() { // OpenDir has skipped this check, but the files may have changed since the shutdown
		if err := r.dir.checkMessageFormat(r.path); err != nil {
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
	r.replayedTo = max(r.dir.replayed.end(r.name), r.acknowledgedEnd())
	if err := r.recover(); err != nil {
		return err
	}
	r.checkRecoveredEnd()
	if err := r.dropEmptyFirstSegment(); err != nil {
		return err
	}
	if len(r.segments) > 0 {
		r.directory.set(directoryDurable)
	} else if !r.dir.clean { // a failed flush of this file may be why there is no segment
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

// openWithoutDirectory opens a log that has no directory. Usually the log is new. If the checkpoint files know offsets
// of it, the directory was removed from outside, and the log continues after those offsets: consumers must never see
// two different records at one offset.
func (r *logRecovery) openWithoutDirectory() error {
	recoveryPoint, _ := r.dir.RecordedEnd(r.topic, r.partition)
	start, _ := r.dir.startOffsets.Get(r.topic, r.partition)
	if recoveryPoint > 0 {
		r.dir.log.Error("partition directory is missing and its records are lost; offsets continue after them",
			"dir", r.path, "offset", max(recoveryPoint, start))
		r.dir.stats.CorruptRanges.Add(1)
		r.start = max(recoveryPoint, start)
		r.end = r.start
		r.checkpoint.recoveryPoint = recoveryPoint
		r.dir.recoveryPoints.Set(r.topic, r.partition, recoveryPoint)
		r.loadDamage()
		r.noteDamage(start)
		r.checkRecoveredEnd()
		return r.dir.compaction.forget(r.logID)
	}
	// The files on disk may still describe a deleted log of the same name. They are rewritten now, because the new
	// directory can reach the disk at any time, and a start after a crash would apply the old entries to it.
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

// recoverRestart completes the Restart that a crash has interrupted, if there is one.
func (r *logRecovery) recoverRestart() error {
	offsets, err := listOffsets(r.path, restartSuffix)
	if err != nil || len(offsets) == 0 {
		return err
	}
	r.dir.log.Info("completing an interrupted restart of a log", "dir", r.path, "offset", offsets[0])
	r.dir.replayed.forget(r.name)
	return r.completeRestart(offsets[0])
}

// acknowledgedEnd returns an offset that the log had reached on disk before the crash, and that it must not assign again.
// It returns 0 for internal topics: their owners must be able to read every offset, and no client remembers their offsets.
func (r *logRecovery) acknowledgedEnd() int64 {
	if r.cfg.SpacePriority != space.Data {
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

// checkRecoveredEnd looks for damage that only the log as a whole shows, when it has been opened.
func (r *logRecovery) checkRecoveredEnd() {
	end := r.end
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
	r.lowerStoredEnds(end)
	if r.dir.replayed.mayHaveHeld(&r.logFiles, end) && len(r.segments) > 0 {
		r.noteDamage(end)
	}
	if r.damagedAt != notDamaged {
		r.noteDamage(end) // a crash may have interrupted a truncation
	}
}

// noteDamage records that records from offset on may be missing.
func (r *logRecovery) noteDamage(offset int64) {
	if offset >= r.damagedAt {
		return
	}
	r.damagedAt = offset
	if !r.afterTruncation { // for an open log, Log.integrity updates Dir.damage
		r.dir.damage.Set(r.topic, r.partition, offset) // thousands of logs may be damaged, so housekeeping saves those together
	}
}

// damageOf returns the first offset that a corrupt range makes damaged, or notDamaged if its records are deleted. Recovery
// derives the epochs and the producers from the batches, so those may be wrong from there on.
func damageOf(b badRange, start int64) int64 {
	if b.FromOffset >= start || b.ToOffset > start {
		return max(b.FromOffset, start)
	}
	return notDamaged
}
