package segment

import (
	"errors"
	"math"
	"path/filepath"
	"sync/atomic"

	"millrace/segment/checkpointfile"
	"millrace/segment/dirmeta"
)

// A log can have two kinds of faults:
//
//   - It is damaged (Log.Damaged) if it may lack records that were once on disk. Such a replica must not be trusted to have
//     everything that it acknowledged, and can be repaired from another one. Damage is mostly found by recovery, and is
//     remembered across restarts.
//   - It is corrupt (Log.Corrupt) while it has unreadable ranges. A range that recovery finds also makes the log damaged.
//     One that is found later makes it only corrupt. Reads find such ranges, and so does the scrubber, which verifies
//     segments in the background.

const (
	// damageFile is a checkpoint file with the first damaged offset of each damaged log.
	damageFile = ".millrace_damaged"
	// notDamaged is the first damaged offset of a log that has no damage.
	notDamaged = math.MaxInt64
	// damagedAtEnd stands for the log end offset in damageFile, as long as the log has not been opened and its end is unknown.
	// Such a log may have lost records after its end.
	damagedAtEnd = notDamaged - 1
)

// integrity records what an open log has lost or cannot read. Reads, the scrubber and checks of files report to it, and it
// tells the log's owner. It repairs nothing: that is left to Patch and Truncate. Its fields are written under Log.mu.
type integrity struct {
	log           *Log
	damagedOffset atomic.Int64 // first damaged offset, or notDamaged; setDamage copies it to the log's entry in damageFile
	mayBeCorrupt  atomic.Bool  // if false, Log.Corrupt returns false without a lock; may stay true after a repair
}

// Damaged reports whether the log may lack records that were once on disk. That is the case if recovery has found
//
//   - a corrupt range or a lost segment,
//   - a corrupt part of the commit journal that may have held records of the log,
//   - a log end below the recovery point or below the stored end offset, or
//   - with Flush durability, a log end below the checkpointed high watermark.
//
// The log stays damaged, across restarts, until Truncate, Restart or retention removes the damaged part, or ClearDamage is
// called. Damaged takes no lock. For what reads and the scrubber find, see Corrupt.
func (l *Log) Damaged() bool { return l.integrity.damagedOffset.Load() != notDamaged }

// FirstDamagedOffset returns the offset at or above which records may be missing, or false if the log is not damaged. The
// offset is below the log start offset if all files of the log were lost.
func (l *Log) FirstDamagedOffset() (int64, bool) {
	offset := l.integrity.damagedOffset.Load()
	return offset, offset != notDamaged
}

// LostProducers reports whether a log that has just been opened may have lost producer state. That is the case if a producer
// snapshot is missing, or if batches below the log start offset that recovery needs for the state are lost or corrupt. The
// log's offsets do not show such a loss.
//
// Without Flush durability LostProducers always reports false, because such a log may lose producer state in any power loss.
func (l *Log) LostProducers() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.recovery.lostProducers && l.cfg.Durability == Flush
}

// DiscardDamaged removes everything from the first damaged offset on, so that a follower can copy it again. It does
// nothing if the log is not damaged. Otherwise it is like Truncate or Restart.
func (l *Log) DiscardDamaged() error {
	offset, damaged := l.FirstDamagedOffset()
	if !damaged {
		return nil
	}
	if offset < l.start.Load() {
		return l.Restart(offset)
	}
	return l.Truncate(offset)
}

// ClearDamage durably marks the log as not damaged. It is for a damaged replica that becomes the leader because no better
// one exists. Corrupt ranges remain unreadable. ClearDamage waits for the disk.
func (l *Log) ClearDamage() error {
	l.mu.Lock()
	if l.lifecycle.closed() {
		l.mu.Unlock()
		return ErrClosed
	}
	l.integrity.setDamage(notDamaged)
	l.mu.Unlock()
	return l.dir.space.RetryWithReserve(l.dir.damage.Write)
}

// clearTruncatedDamage is called after the log was truncated to newEnd. If the first damaged offset was in the removed part,
// that offset is computed anew. The log then stays damaged only if recovery has found a corrupt range in the remaining
// segments. repaired reports whether the log was damaged and no longer is. Log.mu must be held.
func (g *integrity) clearTruncatedDamage(newEnd int64) (repaired bool) {
	l := g.log
	offset, damaged := l.FirstDamagedOffset()
	damageWasRemoved := damaged && offset >= newEnd
	if !damageWasRemoved || l.lifecycle.closed() {
		return false
	}
	g.setDamage(l.segments.firstCorruptAtRecovery(l.start.Load()))
	return !l.Damaged()
}

// setDamage sets the first damaged offset, and updates the log dir's list of damaged logs in memory. It does not write
// damageFile. Log.mu must be held.
func (g *integrity) setDamage(offset int64) {
	l := g.log
	switch old := g.damagedOffset.Swap(offset); {
	case old == offset: // the entry is up to date
	case offset == notDamaged:
		l.dir.damage.Remove(l.topic, l.partition)
	default:
		l.dir.damage.Set(l.topic, l.partition, offset)
	}
}

// noteDamage records that records from offset on may be missing. Log.mu must be held. It does nothing if the log is closed,
// or already damaged at or before offset.
func (g *integrity) noteDamage(offset int64) {
	if offset >= g.damagedOffset.Load() || g.log.lifecycle.closed() {
		return
	}
	g.setDamage(offset)
	g.log.dir.fileWorker.Submit(g.log.dir.saveDamage)
}

// DamageFile returns the path of the list of damaged logs. Without that file, no log counts as damaged until damage is
// found again.
func (d *Dir) DamageFile() string { return filepath.Join(d.opts.Path, damageFile) }

// saveDamage writes the damaged offsets. After a failure, housekeeping tries again.
func (d *Dir) saveDamage() {
	if err := d.space.RetryWithReserve(d.damage.Write); err != nil {
		d.log.Warn("failed to write the list of damaged logs; retrying", "dir", d.opts.Path, "err", err)
	}
}

// loadDamage reads damageFile. If the file is corrupt, it may have listed any log, so all logs count as damaged at their
// end.
func (d *Dir) loadDamage() (err error) {
	d.damage, err = checkpointfile.LoadOwn(d.disk, d.DamageFile()) // d.damage is an empty list after an error
	if err == nil && d.damage.Len() == 0 {
		return d.damage.Delete() // an empty list is not kept, because its corruption would mark all logs as damaged
	}
	if !errors.Is(err, checkpointfile.ErrCorrupt) {
		return err
	}
	d.log.Error("list of damaged logs is corrupt; every log of the log dir counts as damaged", "err", err)
	names, err := d.Subdirectories()
	for name := range names {
		if partition, ok := dirmeta.ParseFuture(name); ok {
			// A future log is one that is being copied from another log dir. Its entry has the directory name as the topic.
			d.damage.Set(name, partition, damagedAtEnd)
		} else if topic, partition, ok := dirmeta.ParsePartition(name); ok {
			d.damage.Set(topic, partition, damagedAtEnd)
		}
	}
	return err
}

// EndOfCorruptRange returns the offset after the corrupt range that contains offset. If the exact end is not known, it asks
// the scrubber to examine the segment, and returns false. It waits for the disk.
func (l *Log) EndOfCorruptRange(offset int64) (int64, bool) {
	_, err := l.blockingReader().locate(offset) // in a corrupt range the lookup fails, and its error describes the range
	if e, ok := errors.AsType[*corruptError](err); ok && e.exact && e.ToOffset > offset {
		return e.ToOffset, true
	}
	l.ScrubAt(offset)
	return 0, false
}

// ScrubAt has the scrubber verify the segment that contains offset. Call it when a follower has received a corrupt
// batch. Reads for followers (ForReplica) do not check CRCs, so the log would otherwise go on sending that batch.
// ScrubAt does not block.
func (l *Log) ScrubAt(offset int64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.segments) > 0 && !l.lifecycle.closed() {
		l.dir.scrubber.requestScrub(l, l.segments.at(offset))
	}
}
