package segment

import (
	"errors"
	"path/filepath"
	"sync"
	"time"

	"millrace/net/wait"
	"millrace/segment/endfile"
)

// A log that has lost its newest records still looks valid. Its recovery point cannot reveal the loss either, because it lags
// by several seconds. So the log dir also stores each log's durable offset: the offset up to which the log is on disk.
// Recovery compares the log with that offset. The offset is stored a moment after each commit (a durable write of appended
// records), and the commit does not wait for that.

const (
	// endsFile exists from the first commit until a clean shutdown. See package endfile.
	endsFile = ".millrace_ends"
	// After each update of the file, its goroutine pauses for endsPauseFactor times the duration of the update. The pause
	// is at least minEndsPause and at most maxEndsPause.
	minEndsPause    = 10 * time.Millisecond
	maxEndsPause    = time.Second
	endsPauseFactor = 50
)

// durableEnds is endsFile, and the goroutine that updates it. The file has an entry for each log, which never exceeds the
// log's durable offset. So a log that ends below its entry has lost records. Housekeeping flushes the file every second.
type durableEnds struct {
	*endfile.File
	*worker
	dir *Dir

	mu          sync.Mutex
	changedLogs []*Log // logs whose entry must be updated; each has Log.endQueued set
}

// load reads the file. A clean shutdown leaves no such file, so a file that exists after one is stale, and load removes it
// first. That happens if Millrace crashed, and Kafka or an older Millrace then used the log dir and shut down cleanly.
func (e *durableEnds) load(d *Dir) (err error) {
	e.dir = d
	e.worker = newWorker()
	if d.wasClean {
		if err := e.remove(); err != nil {
			return err
		}
	}
	e.File, err = endfile.Load(d.disk, filepath.Join(d.opts.Path, endsFile))
	return err
}

func (e *durableEnds) remove() error {
	return ignoreMissing(e.dir.disk.Remove(filepath.Join(e.dir.opts.Path, endsFile)))
}

// markChanged queues a log whose durable offset has advanced. It does not block.
func (e *durableEnds) markChanged(l *Log) {
	if l.endQueued.Load() { // queued already; this check saves the atomic write below
		return
	}
	if wasQueued := l.endQueued.Swap(true); wasQueued {
		return
	}
	e.mu.Lock()
	e.changedLogs = append(e.changedLogs, l)
	e.mu.Unlock()
	e.wake()
}

// run is the goroutine's loop. It writes the durable offsets of the queued logs to the page cache, without a flush. It pauses
// after each update, so that many commits share the next one.
func (e *durableEnds) run() {
	defer close(e.done)
	var logs []*Log
	for e.wait() {
		begun := time.Now()
		e.mu.Lock()
		logs, e.changedLogs = e.changedLogs, logs[:0] // takes the queue, and reuses the previous one's memory
		e.mu.Unlock()
		for _, l := range logs {
			l.noteDurableEnd()
		}
		clear(logs)
		e.updateFile()
		wait.Sleep(e.quit, min(max(endsPauseFactor*time.Since(begun), minEndsPause), maxEndsPause))
	}
}

// updateFile writes the entries to the page cache. It ignores failures, because housekeeping tries again and reports them.
func (e *durableEnds) updateFile() {
	if e.dir.Err() != nil {
		return
	}
	// If recovery found a log shorter than its entry, that entry is the evidence of the loss. So the list of damaged logs,
	// which records the loss, must be on disk before a lower offset replaces the entry.
	if err := e.dir.damage.Write(); err != nil {
		return
	}
	_ = e.Update()
}

// Write makes all entries durable. It takes the log dir offline if the flush fails.
func (e *durableEnds) Write() error { return e.failDirOnFlushError(e.File.Write()) }

// Forget durably removes the entry of a log. It takes the log dir offline if the flush fails.
func (e *durableEnds) Forget(topic string, partition int32) error {
	return e.failDirOnFlushError(e.File.Forget(topic, partition))
}

// failDirOnFlushError takes the log dir offline if err is a failed flush, after which the file's content is unknown. It
// returns err.
func (e *durableEnds) failDirOnFlushError(err error) error {
	if errors.Is(err, endfile.ErrFlush) {
		e.dir.failSoon(err)
	}
	return err
}

// noteDurableEnd brings the log's entry up to date, in memory.
func (l *Log) noteDurableEnd() {
	l.endQueued.Store(false) // first, so that a commit after the read below queues the log again
	l.mu.Lock()
	defer l.mu.Unlock()
	// The entry is left alone whenever it could come to exceed what is on disk:
	//   - The entry of a closed log may belong to a re-created partition.
	//   - A truncation is removing records below the durable offset.
	//   - What recovery found has not been synced yet.
	//   - The log dir is offline, perhaps because a truncation failed after it had removed records.
	if l.lifecycle.closed() || l.truncating() || l.recovery.needsSync || l.dir.Err() != nil {
		return
	}
	l.dir.ends.Set(l.topic, l.partition, l.durable.Load())
}
