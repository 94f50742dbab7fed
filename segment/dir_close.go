package segment

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"millrace/segment/dirmeta"
	"millrace/segment/vfs"
)

// Close drains and flushes all logs, truncates their files to size, and writes producer snapshots and checkpoint files.
// If all of that succeeds, it writes the clean-shutdown marker. Appends return ErrClosed as soon as Close begins.
//
// A failure does not end Close early. The later steps still run, but keep what the next start needs for a recovery: the old
// recovery points, and the journal, which is the write-ahead log that all logs share.
func (d *Dir) Close() error {
	d.mu.Lock()
	if d.closed.Load() {
		d.mu.Unlock()
		return nil
	}
	d.closed.Store(true)
	d.mu.Unlock()
	offlineBefore := d.Err() != nil // such a failure has already been reported, so Close need not return it

	// Stop the background work.
	d.scrubber.close()
	d.housekeeping.close()
	d.deleter.Close()
	d.segmentCreator.close()

	// errs collects the results of the steps. closeLogs and closeJournal also read it, to learn whether anything has failed.
	logs := d.Logs()
	errs := d.drainLogs(logs)
	d.prepareToCloseLogs(logs)
	errs = d.closeLogs(logs, errs)
	errs = append(errs, d.writeFinalCheckpoints()...)
	errs = d.closeJournal(errs)

	err := errors.Join(errs...)
	if err == nil && !offlineBefore {
		err = d.Err() // something failed after the logs were drained
	}
	if err == nil && d.Err() == nil { // err may be nil if the log dir was offline before Close began
		err = d.markCleanShutdown(logs)
	}
	d.releaseResources()
	if err != nil {
		return fmt.Errorf("close log dir %s: %w", d.opts.Path, err)
	}
	return nil
}

// anythingFailed reports whether errs holds an error other than nil, or the log dir is offline.
func (d *Dir) anythingFailed(errs []error) bool { return errors.Join(errs...) != nil || d.Err() != nil }

// drainLogs makes the logs refuse appends, and waits until everything that was appended is in the segment files.
func (d *Dir) drainLogs(logs []*Log) (errs []error) {
	for _, l := range logs {
		l.beginClose()
	}
	for _, l := range logs {
		if err := l.write.drain(); err != nil {
			repeated := len(errs) > 0 && d.Err() != nil // all logs of an offline log dir fail with the same error
			if !repeated {
				errs = append(errs, err)
			}
		}
	}
	return errs
}

// prepareToCloseLogs stops the goroutines that serve the writes. Then, while the logs are still open, it brings three things up
// to date: the list of damaged logs (those that have lost records), the leader epochs and the high watermarks.
func (d *Dir) prepareToCloseLogs(logs []*Log) {
	d.ends.stop() // d.ends is the file of end offsets, which records how far each log is on disk
	d.checkpointer.stop()
	d.preallocator.stop()
	d.fileWorker.Drain()
	if d.Err() == nil {
		d.saveDamage() // must precede the advance of the recovery points, because the old ones are the evidence of the damage
		d.replaceStaleEpochFiles(logs)
		for _, l := range logs {
			l.noteHighWatermark()
		}
	}
	if d.space.Low() {
		// Give up the disk space reserve, a preallocated file, to make room for the producer snapshots, which speed up the next
		// start. That start recreates the reserve.
		d.space.Release()
	}
}

// closeLogs closes the logs, and makes all of them durable with one sync of the file system. Unless anything has failed, it
// then advances their recovery points. It returns errs, the results of the earlier steps, with its own appended.
func (d *Dir) closeLogs(logs []*Log, errs []error) []error {
	errs = append(errs, vfs.Parallel(len(logs), func(i int) error { return logs[i].close() }))
	d.writer.Close()
	if err := d.syncfs(); err != nil {
		errs = append(errs, fmt.Errorf("syncfs: %w", err))
	}
	// A log is abandoned if it was closed while batches waited for disk space. Such a log keeps its recovery point, and the
	// next start recovers it as after a crash.
	var abandoned []string
	for _, l := range logs {
		if l.lifecycle == logAbandoned {
			abandoned = append(abandoned, l.name)
		} else if !d.anythingFailed(errs) {
			l.markClosedCleanly()
		}
	}
	if len(abandoned) > 0 { // the error also keeps the journal, and prevents the clean-shutdown marker
		errs = append(errs, fmt.Errorf("%w: the last records of %d logs, such as %s, could not be written", ErrNoSpace, len(abandoned), abandoned[0]))
	}
	d.locator.Close()
	d.fileWorker.Close() // also saves the recovery points
	return errs
}

// writeFinalCheckpoints writes the checkpoint files other than that of the recovery points.
func (d *Dir) writeFinalCheckpoints() (errs []error) {
	errs = append(errs, d.RetryWithReserve(d.startOffsets.Write))
	// The old high watermarks and end offsets may be the only evidence on disk that a log has lost records. They are therefore
	// overwritten only once the list of damaged logs is on disk.
	if err := d.RetryWithReserve(d.damage.Write); err != nil {
		errs = append(errs, err)
	} else if err := errors.Join(d.highWatermarks.Write(), d.ends.Write()); err != nil {
		d.log.Warn("failed to write the high watermarks or the end offsets", "dir", d.opts.Path, "err", err)
	}
	errs = append(errs, d.RetryWithReserve(d.compaction.write))
	// If a write above has failed, a late call of a Log method could still retry it. Closing the files of start offsets and
	// damage prevents such a write after the log dir is unlocked.
	d.startOffsets.Close()
	d.damage.Close()
	return errs
}

// closeJournal removes the journal. If anything has failed, it keeps the journal for the next start to replay. It returns
// errs, the results of the earlier steps, with its own appended.
func (d *Dir) closeJournal(errs []error) []error {
	// The file of end offsets also lists the journal's files. The next start would report a listed file that is missing as
	// lost, so unlistJournal first takes them off that list.
	if !d.anythingFailed(errs) {
		errs = append(errs, d.unlistJournal())
	}
	d.ends.Close()
	keepJournal := d.anythingFailed(errs) // unlistJournal may have failed too
	return append(errs, d.journal.Close(keepJournal))
}

// markCleanShutdown removes what only a recovery needs, and writes the clean-shutdown marker unless a log still needs recovery.
// All earlier steps of Close must have succeeded.
func (d *Dir) markCleanShutdown(logs []*Log) (err error) {
	// The file .millrace_replayed says how far the journal held records of the logs that are not open yet. Remove the
	// logs that have been opened from it.
	d.replayed.prune(d)
	// Apache Kafka refuses a log dir that has a directory other than a partition, so the journal's directory must go.
	// After a crash that refusal is useful, because the journal then holds data that Kafka would miss.
	if d.preallocator.journalDirDurable {
		err = d.disk.Remove(filepath.Join(d.opts.Path, journalDir))
	}
	// If the last process crashed (d.wasClean is false), write the marker only if every log has been recovered since. The
	// marker would make Kafka skip the recovery of the other logs.
	if d.wasClean || d.allOpened() {
		err = errors.Join(err, d.ends.remove(), d.writeCleanShutdown(logs))
	}
	return err
}

// releaseResources frees the log dir's memory, closes its remaining files and unlocks it.
func (d *Dir) releaseResources() {
	// A writer is dead if its I/O engine has failed. Its writes in flight then never finish, so their memory must not be freed.
	if !d.writer.Dead() {
		d.pool.Close()
	}
	d.files.AwaitClosed()
	d.linkedDisks.Close()
	d.stalls.stop()
	d.root.Close()
	d.lockFile.Close()
}

// allOpened reports whether every partition directory has been opened, and so recovered. That is not the case if
// opening one failed, or the start ended early.
func (d *Dir) allOpened() bool {
	entries, err := os.ReadDir(d.opts.Path)
	if err != nil {
		return false
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, e := range entries {
		topic, partition, ok := dirmeta.ParsePartition(e.Name())
		if !ok {
			continue
		}
		isOpen := d.logs[topicPartition{topic, partition}] != nil
		if !isOpen && vfs.IsDir(d.opts.Path, e) {
			return false
		}
	}
	return true
}
