package segment

import (
	"errors"
	"math"
	"time"
)

const (
	highWatermarkFile                      = "replication-offset-checkpoint"
	defaultHighWatermarkCheckpointInterval = 5 * time.Second
	// noHighWatermark is the high watermark of a log until SetHighWatermark is called. It is above every offset, so it
	// restricts neither retention nor compaction.
	noHighWatermark = math.MaxInt64
)

// SetHighWatermark tells the log that the records below offset are committed. Once a log has a high watermark, retention and
// compaction do not touch the records at or above it, and the log dir checkpoints it. SetHighWatermark takes Log.mu only when
// offset passes a transaction marker.
func (l *Log) SetHighWatermark(offset int64) {
	l.highWatermark.Store(offset)
	// A transaction is stable once the high watermark has passed its marker. If offset passes the marker of the earliest
	// unstable transaction, publishUnstable advances FirstUnstableOffset.
	if offset > l.unstable.markerOffset.Load() {
		l.mu.Lock()
		defer l.mu.Unlock()
		l.publishUnstable(l.highWatermark.Load())
	}
}

// CheckpointedHighWatermark returns the high watermark of the last checkpoint, limited to the offsets that the log has.
// It is a hint: the true high watermark may be higher.
func (l *Log) CheckpointedHighWatermark() int64 {
	offset, _ := l.dir.highWatermarks.Get(l.topic, l.partition)
	return max(min(offset, l.end.Load()), l.start.Load())
}

// committedAndDurable returns the offset below which records may be deleted or compacted.
func (l *Log) committedAndDurable() int64 { return min(l.highWatermark.Load(), l.durable.Load()) }

// noteHighWatermark brings the log's entry in highWatermarkFile up to date, in memory. An entry never exceeds the durable
// offset of its log, so a log that ends below its entry has lost records. A missing entry counts as 0.
func (l *Log) noteHighWatermark() {
	if l.highWatermark.Load() == noHighWatermark {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.lifecycle.closed() { // the partition may have been created again, and the entry then belongs to the new log
		return
	}
	// The durable offset cannot be relied on while a truncation lowers it, or until what recovery has found is synced.
	if l.truncating() || l.recovery.needsSync {
		return
	}
	checkpoints := l.dir.highWatermarks
	if stored, _ := checkpoints.Get(l.topic, l.partition); stored != l.committedAndDurable() {
		checkpoints.Set(l.topic, l.partition, l.committedAndDurable())
	}
}

// saveOffsets writes four checkpoint files: the first damaged offsets, the log start offsets, the durable end offsets
// and, if withHighWatermarks is set, the high watermarks. Logs change their entries in these files only in memory.
// saveOffsets skips unchanged files.
func (d *Dir) saveOffsets(withHighWatermarks bool) error {
	// Write the first damaged offsets before the high watermarks. Recovery detects lost records by a stored high watermark
	// above the log end offset, and that evidence is gone once a lower high watermark is on disk.
	if err := errors.Join(d.damage.Write(), d.startOffsets.Write()); err != nil {
		return err
	}
	if err := d.ends.Write(); err != nil {
		return err
	}
	if !withHighWatermarks {
		return nil
	}
	for _, l := range d.Logs() {
		l.noteHighWatermark()
	}
	return d.highWatermarks.Write()
}
