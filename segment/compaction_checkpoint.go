package segment

import (
	"errors"
	"math"
	"os"
	"path/filepath"

	"millrace/segment/checkpointfile"
	"millrace/segment/iosched"
	"millrace/segment/vfs"
)

// This file records how far each log is compacted, in two checkpoint files of the log dir: firstDirty and horizons (see
// compactionState).
//
// The same files tell recovery whether a gap in the offsets between two segments is legal. Millrace's compaction leaves no
// such gaps, so a gap normally means that a file was lost. But Millrace can run on a log dir that Apache Kafka has written,
// and Kafka's compaction does leave gaps. The rule is that a log with an entry in horizons has no legal gaps:
//
//  1. A start that finds that Kafka has run deletes all entries in horizons (invalidateAfterKafka).
//  2. The recovery of a log without an entry allows gaps in the part that Kafka may have compacted, for example below offset
//     500 (legalGapsBelow). The open log keeps that offset in Compaction.gapsBelow.
//  3. The first compaction that reaches offset 500 has rewritten that part, and gives the log its entry (Compaction.End).
//
// A log that has no legal gaps gets its entry at the beginning of its first compaction (Compaction.Begin).

// Compaction is the part of a log through which package compact works. A pass, which is one compaction of the log, calls
// Cleanable and Begin, then NewCleaned for each group of adjacent segments, and finally End. Each group is replaced by one
// segment that covers the same offsets. Only sealed segments below the recovery point are replaced.
type Compaction struct {
	log *Log // log.mu guards the other fields
	// gapsBelow is the offset below which there may be gaps between segments, because Kafka compacted them.
	// It is 0 if there may be none.
	gapsBelow int64
	// validBelow is the lowest offset to which the log was truncated since Begin, or MaxInt64. What the pass in progress has
	// read is valid only below this offset, because the records at or above it may have been replaced.
	validBelow int64
	pauseCount int            // calls of PauseCompaction without a matching ResumeCompaction
	queue      *iosched.Queue // nil until the first pass
}

// Compaction returns the operations by which the log is compacted.
func (l *Log) Compaction() *Compaction { return &l.compaction }

// Begin starts a pass, and must be called before Cleaned.Replace. It durably records that compaction may remove records
// from the log from now on. firstDirty is the first offset that has never been compacted. Only the first pass of a log
// stores firstDirty, so later passes normally have nothing to write.
func (p *Compaction) Begin(firstDirty int64) error {
	l := p.log
	c := &l.dir.compaction
	l.mu.Lock()
	if l.lifecycle.closed() { // the checkpoint entries may belong to a re-created partition by now
		l.mu.Unlock()
		return ErrClosed
	}
	p.validBelow = math.MaxInt64 // no truncation yet
	if _, ok := c.firstDirty.Get(l.topic, l.partition); !ok {
		c.firstDirty.Set(l.topic, l.partition, firstDirty)
		if p.gapsBelow == 0 { // an entry in horizons tells recovery that the log has no legal gaps between segments
			c.horizons.Set(l.topic, l.partition, NoHorizon)
		}
	}
	l.mu.Unlock()
	return c.write()
}

// End durably records a completed pass: everything below firstDirty is compacted, and the earliest remaining
// delete horizon is horizonMs, which may be NoHorizon.
func (p *Compaction) End(firstDirty, horizonMs int64) error {
	l := p.log
	c := &l.dir.compaction
	l.mu.Lock()
	if l.lifecycle.closed() { // the checkpoint entries may belong to a re-created partition by now
		l.mu.Unlock()
		return ErrClosed
	}
	// If the log was truncated during the pass, only the part below the truncation counts as compacted.
	c.firstDirty.Set(l.topic, l.partition, min(firstDirty, p.validBelow, l.end.Load()))
	if firstDirty >= p.gapsBelow { // the pass has rewritten all segments between which Kafka may have left gaps
		c.horizons.Set(l.topic, l.partition, max(horizonMs, 0))
		p.gapsBelow = 0
	}
	l.mu.Unlock()
	return c.write()
}

// PauseCompaction prevents the log's segments from being replaced until a matching ResumeCompaction. It waits for a
// replacement that is in progress.
//
// The pause protects a copy that is being made of the log. If compaction removed a tombstone after the record that it deletes
// had been copied, the copy would keep that record.
func (l *Log) PauseCompaction() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.compaction.pauseCount++
	for l.swapping {
		l.changed.Wait()
	}
}

// ResumeCompaction ends a PauseCompaction.
func (l *Log) ResumeCompaction() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.compaction.pauseCount--
}

// diskQueue returns the queue in which the reads and writes of the log's passes wait. It takes Log.mu.
func (p *Compaction) diskQueue() *iosched.Queue {
	p.log.mu.Lock()
	defer p.log.mu.Unlock()
	if p.queue == nil {
		p.queue = p.log.dir.Device().NewQueue()
	}
	return p.queue
}

// Files of a log dir that track compaction. The first is Kafka's. The second has the same format, with timestamps in
// milliseconds instead of offsets.
const (
	firstDirtyFile = "cleaner-offset-checkpoint"
	horizonFile    = "delete-horizon-checkpoint"
	// afterKafkaFile is an empty file that exists once Kafka may have compacted logs of the log dir.
	afterKafkaFile = ".millrace_after_kafka"
)

// NoHorizon is the delete horizon of a log in which no tombstone or marker is waiting to be removed. A delete horizon is the
// time at or after which a tombstone or transaction marker may be removed.
const NoHorizon = math.MaxInt64

// compactionState records how far the logs of a log dir are compacted.
//
// Each of the two checkpoint files has at most one entry for each log.
//
// firstDirty holds the first offset that has never been compacted. A log's entry is durable before any of its segments is
// replaced, so a log without an entry has lost no records to its own compaction.
//
// horizons holds the earliest delete horizon that the last pass left in a log. The presence of an entry also says that the
// log has no legal gaps between segments.
type compactionState struct {
	firstDirty, horizons *checkpointfile.File
	afterKafka           bool // afterKafkaFile exists
}

// load reads the state from the files of d. A corrupt checkpoint file only causes a warning.
func (c *compactionState) load(d *Dir) (err error) {
	const corrupt = "compaction checkpoint is corrupt; logs will be compacted from their start"
	if c.firstDirty, err = d.loadCheckpoint(firstDirtyFile, d.log.Warn, corrupt); err != nil {
		return err
	}
	if c.horizons, err = d.loadCheckpoint(horizonFile, d.log.Warn, corrupt); err != nil {
		return err
	}
	_, statErr := os.Stat(filepath.Join(d.opts.Path, afterKafkaFile))
	c.afterKafka = statErr == nil
	return nil
}

// legalGapsBelow returns the offset below which a log may have gaps between segments, or 0 if it may have none. lastBase
// is the base offset of its last segment.
func (r *logRecovery) legalGapsBelow(lastBase int64) int64 {
	c := &r.dir.compaction
	if _, recompacted := c.horizons.Get(r.topic, r.partition); recompacted {
		return 0
	}
	if c.afterKafka && r.cfg.Compact {
		// Kafka may have been stopped during a pass that its checkpoint does not record, so gaps may reach the last segment.
		return lastBase
	}
	// Without an entry in horizons, the compacted part of the log may be Kafka's work.
	offset, _ := c.firstDirty.Get(r.topic, r.partition) // 0 if the log was never compacted
	return offset
}

// invalidateAfterKafka durably records that Kafka may have compacted any log since horizons was written. It must be
// called before any log is opened.
func (c *compactionState) invalidateAfterKafka(d *Dir) error {
	if !c.afterKafka {
		c.afterKafka = true
		err := vfs.WriteAtomic(d.disk, filepath.Join(d.opts.Path, afterKafkaFile), nil)
		// A full disk does not fail this start. The price is that the next start, without the file, may report Kafka's gaps
		// as corruption.
		if err != nil && !vfs.IsNoSpace(err) {
			return err
		}
	}
	return c.horizons.Delete() // without their entries, all logs may have gaps again
}

// offsetFile is a file with one offset for each log. Set and Remove change only memory, until Write. Forget removes an
// entry durably.
type offsetFile interface {
	Get(topic string, partition int32) (int64, bool)
	Set(topic string, partition int32, offset int64)
	Remove(topic string, partition int32)
	Forget(topic string, partition int32) error
	Keys() []checkpointfile.Key
	Write() error
}

// checkpoints returns all checkpoint files that may have an entry for a log.
func (d *Dir) checkpoints() []offsetFile {
	return []offsetFile{
		d.damage, d.startOffsets, d.recoveryPoints, d.highWatermarks, &d.ends, d.compaction.firstDirty, d.compaction.horizons,
	}
}

// removeCheckpointEntries removes a log from all checkpoint files, in memory only.
func (d *Dir) removeCheckpointEntries(topic string, partition int32) {
	for _, c := range d.checkpoints() {
		c.Remove(topic, partition)
	}
}

// copyEntries is called on the destination when a log moves between log dirs. It gives logCopy the entries of the original
// log, in memory only. from is the compaction state of the original's log dir. If the original was never compacted, logCopy
// gets no entries.
func (c *compactionState) copyEntries(logCopy *Log, from *compactionState, original *Log) {
	dirty, ok := from.firstDirty.Get(original.topic, original.partition)
	if !ok {
		return
	}
	horizon, ok := from.horizons.Get(original.topic, original.partition)
	if !ok {
		horizon = NoHorizon // Millrace wrote the copy, which has no gaps between segments even if the original has
	}
	c.firstDirty.Set(logCopy.topic, logCopy.partition, dirty)
	c.horizons.Set(logCopy.topic, logCopy.partition, horizon)
}

// forget durably removes the entries of l.
func (c *compactionState) forget(l logID) error {
	return errors.Join(c.firstDirty.Forget(l.topic, l.partition), c.horizons.Forget(l.topic, l.partition))
}

// truncateFromEnd records in memory that the log was truncated to offset. The records that are appended from there on have
// not been compacted.
func (c *compactionState) truncateFromEnd(l *Log, offset int64) {
	l.compaction.validBelow = min(l.compaction.validBelow, offset)
	if o, ok := c.firstDirty.Get(l.topic, l.partition); ok && o > offset {
		c.firstDirty.Set(l.topic, l.partition, offset)
	}
}

// write makes all earlier changes to both files durable.
func (c *compactionState) write() error {
	return errors.Join(c.firstDirty.Write(), c.horizons.Write())
}

// SyncRecoveryPoints makes the current recovery points durable, so that a restart does not rewrite data below them.
func (d *Dir) SyncRecoveryPoints() error { return d.recoveryPoints.Write() }

// MayBeCompactedFrom reports whether a truncation to offset may remove a record that has replaced an older one in a
// compaction. For example, a key has records at the offsets 10 and 50, and compaction removes the one at 10. A truncation
// to 40 then leaves the key without any record.
func (l *Log) MayBeCompactedFrom(offset int64) bool {
	if !l.WasCompacted() {
		return false
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	// Compaction never reads the active segment, so no record in it has caused a removal. A truncation at or above the
	// log end offset removes nothing.
	seg := l.segments.active()
	beforeActiveSegment := seg == nil || offset < seg.baseOffset
	return offset < l.end.Load() && beforeActiveSegment
}

// WasCompacted reports whether compaction may have removed records from the log, whatever its cleanup policy is now.
func (l *Log) WasCompacted() bool {
	_, ok := l.dir.compaction.firstDirty.Get(l.topic, l.partition)
	return ok
}
