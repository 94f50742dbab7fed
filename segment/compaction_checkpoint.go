package segment

import (
	"errors"
	"math"
	"os"
	"path/filepath"

	"millrace/segment/checkpointfile"
	"millrace/segment/vfs"
)

// logCompactionState is what one log knows about its compaction. Guarded by Log.mu.
type logCompactionState struct {
	// gapsBelow is the offset below which there may be gaps between segments, because Kafka compacted them.
	gapsBelow int64
	pauses    int  // calls of PauseCompaction without a matching ResumeCompaction
	swapping  bool // segments are being removed from the log, or replaced
}

// Checkpoints of compaction in a log dir. The first is Kafka's; the second has its format, and milliseconds in the place
// of offsets.
const (
	firstDirtyFile = "cleaner-offset-checkpoint"
	horizonFile    = "delete-horizon-checkpoint"
	// kafkaFile is empty. It is there since Kafka may have compacted logs of the dir.
	kafkaFile = ".millrace_after_kafka"
)

// NoHorizon: nothing that compaction has left waits for its delete horizon.
const NoHorizon = math.MaxInt64

// compactionState is how far the logs of a dir are compacted.
//
// firstDirty has the offset from which on a log was never compacted. Its entry is on the disk before a log's first segment
// is replaced, so that one without has no gaps between its offsets. horizons has the earliest delete horizon that a pass
// has left in a log. It has an entry once all that Kafka may have compacted has been compacted again here: Kafka leaves
// gaps between segments, and Millrace does not.
type compactionState struct {
	firstDirty, horizons *checkpointfile.File
	kafka                bool // kafkaFile is there
}

func (c *compactionState) load(d *Dir) (err error) {
	read := func(name string) (*checkpointfile.File, error) {
		x, err := checkpointfile.Load(d.disk, filepath.Join(d.opts.Path, name))
		if errors.Is(err, checkpointfile.ErrCorrupt) {
			d.log.Warn("checkpoint of compaction unreadable; logs are compacted from their start", "err", err)
			err = nil
		}
		return x, err
	}
	if c.firstDirty, err = read(firstDirtyFile); err != nil {
		return err
	}
	if c.horizons, err = read(horizonFile); err != nil {
		return err
	}
	_, missing := os.Stat(filepath.Join(d.opts.Path, kafkaFile))
	c.kafka = missing == nil
	return nil
}

// gapsBelow is the offset below which a log may have gaps between its segments, 0 if nowhere. last is where its last segment
// begins: Kafka may have been stopped amid a pass, of which its checkpoint does not know.
func (c *compactionState) gapsBelow(l *Log, last int64) int64 {
	if _, ours := c.horizons.Get(l.topic, l.partition); ours {
		return 0
	}
	if c.kafka && l.cfg.Compact {
		return last
	}
	offset, _ := c.firstDirty.Get(l.topic, l.partition)
	return offset
}

// distrust is called when Kafka may have compacted any log since horizons was written, before anything else uses it. When it
// returns nil that is on the disk.
func (c *compactionState) distrust(d *Dir) error {
	if !c.kafka {
		c.kafka = true
		err := vfs.WriteAtomic(d.disk, filepath.Join(d.opts.Path, kafkaFile), nil)
		if err != nil && !vfs.IsNoSpace(err) { // without it the next start may take a gap of Kafka's for damage, and answer it so
			return err
		}
	}
	return c.horizons.Delete()
}

// checkpoints are all that have an entry for a log.
func (d *Dir) checkpoints() []*checkpointfile.File {
	return []*checkpointfile.File{d.startOffsets, d.recoveryPoints, d.compaction.firstDirty, d.compaction.horizons}
}

// take enters for l, a copy of another log, what is known of that.
func (c *compactionState) take(l *Log, from *compactionState, other *Log) {
	dirty, ok := from.firstDirty.Get(other.topic, other.partition)
	if !ok {
		return
	}
	horizon, ok := from.horizons.Get(other.topic, other.partition)
	if !ok {
		horizon = NoHorizon
	}
	c.firstDirty.Set(l.topic, l.partition, dirty)
	c.horizons.Set(l.topic, l.partition, horizon)
}

// PauseCompaction keeps the log's segments from being replaced until ResumeCompaction, which is to be called as often:
// while somebody copies the log, a tombstone must not vanish between what it deletes and itself. It waits for a
// replacement under way, for milliseconds.
func (l *Log) PauseCompaction() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.compaction.pauses++
	for l.compaction.swapping {
		l.changed.Wait()
	}
}

// ResumeCompaction ends a PauseCompaction.
func (l *Log) ResumeCompaction() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.compaction.pauses--
}

// forget is remove, and when it returns nil there is no entry on the disk either.
func (c *compactionState) forget(l *Log) error {
	return errors.Join(c.firstDirty.Forget(l.topic, l.partition), c.horizons.Forget(l.topic, l.partition))
}

// truncateFromEnd notes that a log ends at offset.
func (c *compactionState) truncateFromEnd(l *Log, offset int64) {
	if o, ok := c.firstDirty.Get(l.topic, l.partition); ok && o > offset {
		c.firstDirty.Set(l.topic, l.partition, offset)
	}
}

// write makes all changes before it durable.
func (c *compactionState) write() error {
	return errors.Join(c.firstDirty.Write(), c.horizons.Write())
}

// SyncRecoveryPoints makes the recovery points reached so far durable: what is below them will not be written again by a
// restart.
func (d *Dir) SyncRecoveryPoints() error { return d.recoveryPoints.Write() }

// BeginCompaction makes it durable, once, that the log may have gaps between its offsets from now on. Before Replace.
func (l *Log) BeginCompaction(firstDirty int64) error {
	c := &l.dir.compaction
	l.mu.Lock()
	if l.lifecycle.closed() { // as in Compacted: a successor would be taken for compacted up to there
		l.mu.Unlock()
		return ErrClosed
	}
	if _, ok := c.firstDirty.Get(l.topic, l.partition); !ok {
		c.firstDirty.Set(l.topic, l.partition, firstDirty)
		if l.compaction.gapsBelow == 0 {
			c.horizons.Set(l.topic, l.partition, NoHorizon)
		}
	}
	l.mu.Unlock()
	return c.write()
}

// WasCompacted says that records may have been taken from the log by compaction, whatever its configuration is now.
func (l *Log) WasCompacted() bool {
	_, ok := l.dir.compaction.firstDirty.Get(l.topic, l.partition)
	return ok
}

// Compacted notes that a pass over the whole log is done: everything below firstDirty is compacted, and the earliest
// delete horizon of what is left is horizonMs, or NoHorizon. It is durable when nil is returned.
func (l *Log) Compacted(firstDirty, horizonMs int64) error {
	c := &l.dir.compaction
	l.mu.Lock()
	if l.lifecycle.closed() { // the entries may be those of a successor
		l.mu.Unlock()
		return ErrClosed
	}
	c.firstDirty.Set(l.topic, l.partition, min(firstDirty, l.end.Load()))
	if firstDirty >= l.compaction.gapsBelow {
		c.horizons.Set(l.topic, l.partition, max(horizonMs, 0))
		l.compaction.gapsBelow = 0
	}
	l.mu.Unlock()
	return c.write()
}
