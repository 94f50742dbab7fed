package segment

import (
	"errors"
	"math"
	"sync/atomic"
	"time"

	"millrace/segment/checkpointfile"
)

const (
	highWatermarkFile                      = "replication-offset-checkpoint"
	defaultHighWatermarkCheckpointInterval = 5 * time.Second
	// noHighWatermark is the high watermark of a log whose owner has set none. It bounds nothing.
	noHighWatermark = math.MaxInt64
)

// highWatermarks is the checkpoint of a log dir's high watermarks. An entry never exceeds the durable offset of its log,
// so a log that ends below its entry has lost records. A log without an entry has 0.
type highWatermarks struct {
	*checkpointfile.File
	changed atomic.Bool // an entry may be out of date
}

func (h *highWatermarks) markChanged() {
	if !h.changed.Load() { // all logs share the flag, so do not write it needlessly
		h.changed.Store(true)
	}
}

// SetHighWatermark tells the log that the records below offset are committed. From the first call on, retention and
// compaction leave the records from offset on alone, and the log dir checkpoints the offset. It takes Log.mu only when
// the offset passes a transaction marker.
func (l *Log) SetHighWatermark(offset int64) {
	l.highWatermark.Store(offset)
	l.dir.highWatermarks.markChanged()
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

// noteHighWatermark brings the log's checkpoint entry up to date, in memory.
func (l *Log) noteHighWatermark() {
	if l.highWatermark.Load() == noHighWatermark {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.lifecycle.closed() { // the entry may belong to a re-created partition
		return
	}
	h := &l.dir.highWatermarks
	if l.truncating() || l.recovery.needsSync { // the durable offset cannot be relied on
		h.markChanged()
		return
	}
	if l.durable.Load() < min(l.highWatermark.Load(), l.end.Load()) {
		h.markChanged()
	}
	if stored, _ := h.Get(l.topic, l.partition); stored != l.committedAndDurable() {
		h.Set(l.topic, l.partition, l.committedAndDurable())
	}
}

// saveOffsets writes the checkpoint files that logs change in memory only, if they have changed. The high watermarks are
// included only if withHighWatermarks is set.
func (d *Dir) saveOffsets(withHighWatermarks bool) error {
	// A lower high watermark must not reach the disk before the damage that the old one has revealed.
	if err := errors.Join(d.damage.Write(), d.startOffsets.Write()); err != nil {
		return err
	}
	if err := d.ends.Write(); err != nil || !withHighWatermarks {
		return err
	}
	if d.highWatermarks.changed.Swap(false) {
		for _, l := range d.Logs() {
			l.noteHighWatermark()
		}
	}
	return d.highWatermarks.Write()
}
