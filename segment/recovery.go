package segment

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"math"
	"os"
	"path/filepath"
	"sort"
	"strconv"
	"strings"

	"millrace/segment/epoch"
	"millrace/segment/producer"
	"millrace/segment/scan"
	"millrace/segment/vfs"
)

// recoveryState is what recovery knows about a log until its findings are on disk. Guarded by Log.mu.
type recoveryState struct {
	needsSync   bool  // what recovery found may not be on disk yet
	modified    bool  // recovery found new batches or truncated a file
	recoveredTo int64 // becomes the recovery point after the sync
	replayedTo  int64 // the journal held records up to this offset; 0 once the log is open

	abortsMissing bool // the transaction indexes may lack the abort markers from offset abortsFrom on
	abortsFrom    int64
}

// recover brings the log up from its directory. Segments wholly below the recovery point are taken as they are;
// the rest is read, and a batch accepted only by length, CRC, offsets that rise and epochs that do not fall. It is
// idempotent: a crash in it leaves what it can start from again.
func (l *Log) recover() error {
	bases, err := l.cleanDirectory()
	if err != nil {
		return err
	}
	if l.epochs, err = epoch.ReadFile(filepath.Join(l.path, epochFileName)); err != nil {
		l.dir.log.Warn("leader epochs unreadable, taken from the batches", "err", err)
	}
	onDisk := l.epochs.Format()
	rp, _ := l.dir.recoveryPoints.Get(l.topic, l.partition)
	l.checkpoint.recoveryPoint = rp
	for _, base := range bases {
		l.segments = append(l.segments, newSegment(l.path, base))
	}
	if n := len(bases); n > 0 {
		l.compaction.gapsBelow = l.dir.compaction.gapsBelow(l, bases[n-1])
	}
	for i := 0; i < len(l.segments); i++ {
		if err := l.recoverSegment(i, rp); err != nil {
			return err
		}
	}
	end := l.start.Load()
	if n := len(l.segments); n > 0 {
		end = l.segments[n-1].nextOffset
		l.start.Store(max(l.start.Load(), l.segments[0].baseOffset))
	} else if rp > end {
		l.dir.log.Error("all segments are missing; offsets go on behind them", "dir", l.path, "was", rp)
		end = rp
		l.start.Store(end)
	}
	end = max(end, l.start.Load())
	l.end.Store(end)
	l.durable.Store(end)
	l.epochs.TruncateFromEnd(end + 1) // an epoch that starts at the end has no batch yet
	if err := l.recoverProducers(end); err != nil {
		return err
	}
	if l.segmentsEndOffset() < end {
		// Deleted records were lost, and nobody knows how far their producers were: any next batch is as good as for a new one.
		l.producers = producer.New(l.cfg.ProducerExpirationMs)
	}
	l.recovery.needsSync, l.recovery.recoveredTo = end > rp || len(l.unsyncedRecoveredFiles()) > 0, rp
	// The batches that tell of an epoch are not read again once the recovery point has passed them.
	if err := l.saveRecoveredEpochs(onDisk, rp); err != nil {
		l.epochFile.set(epochsWriteFailed)
		l.dir.log.Warn("leader epochs not written", "dir", l.path, "err", err)
		return nil
	}
	if err := l.writeTxnIndexes(); err != nil {
		l.dir.log.Warn("failed to write a rebuilt transaction index; retrying at the next checkpoint", "dir", l.path, "err", err)
		return nil
	}
	if !l.recovery.needsSync {
		return nil
	}
	l.recovery.recoveredTo = min(end, l.segmentsEndOffset())
	if !l.snapshotDue() {
		return nil // the next start reads that much again sooner than every log's snapshot is written
	}
	path := filepath.Join(l.path, baseName(end)+snapshotSuffix)
	if err := l.replaceSnapshot(path, l.producers.AppendSnapshot(nil)); err != nil {
		l.dir.log.Warn("producer snapshot not written", "file", path, "err", err)
	} else {
		l.checkpoint.snapshotPath, l.checkpoint.bytesSinceSnapshot = path, 0
	}
	return nil
}

// saveRecoveredEpochs makes the leader epochs durable unless they are what is on the disk.
func (l *Log) saveRecoveredEpochs(onDisk []byte, rp int64) error {
	content := l.epochs.Format()
	path := filepath.Join(l.path, epochFileName)
	if !bytes.Equal(content, onDisk) {
		return vfs.WriteAtomic(l.dir.disk, path, content)
	}
	if l.dir.clean || rp > 0 {
		return nil
	}
	l.epochFile.markUnsynced() // the first ones are flushed by the first checkpoint, and there has been none
	return l.dir.rewriteFile(path)
}

// segmentsEndOffset is one past the last offset in the segments; it is below the end only if data below the log start
// offset was lost.
func (l *Log) segmentsEndOffset() int64 {
	if n := len(l.segments); n > 0 {
		return l.segments[n-1].nextOffset
	}
	return l.end.Load()
}

// cleanDirectory removes what a crash left half made and lists the segments.
func (l *Log) cleanDirectory() (bases []int64, err error) {
	entries, err := os.ReadDir(l.path)
	if err != nil {
		return nil, err
	}
	var names []string
	for _, e := range entries {
		names = append(names, e.Name())
	}
	if err := l.recoverSwaps(names); err != nil {
		return nil, err
	}
	if entries, err = os.ReadDir(l.path); err != nil {
		return nil, err
	}
	logs := map[int64]bool{}
	for _, e := range entries {
		name := e.Name()
		stem, suffix := splitName(name)
		base, perr := strconv.ParseInt(stem, 10, 64)
		switch {
		case strings.HasSuffix(name, deletedSuffix), strings.HasSuffix(name, ".tmp"), strings.HasSuffix(name, cleanedSuffix):
			_ = l.dir.disk.Remove(filepath.Join(l.path, name))
		case suffix == logSuffix && perr == nil && base >= 0 && stem == baseName(base):
			logs[base] = true
			bases = append(bases, base)
		}
	}
	for _, e := range entries {
		stem, suffix := splitName(e.Name())
		base, perr := strconv.ParseInt(stem, 10, 64)
		// An index, or a mark, whose segment is gone.
		if (suffix == offsetSuffix || suffix == timeSuffix || suffix == txnSuffix || suffix == corruptMarkerSuffix) && perr == nil && !logs[base] {
			_ = l.dir.disk.Remove(filepath.Join(l.path, e.Name()))
		}
	}
	sort.Slice(bases, func(i, j int) bool { return bases[i] < bases[j] })
	return bases, nil
}

func splitName(name string) (stem, suffix string) {
	if i := strings.IndexByte(name, '.'); i >= 0 {
		return name[:i], name[i:]
	}
	return name, ""
}

// recoverSegment recovers segment i. It may remove empty segments behind it.
func (l *Log) recoverSegment(i int, rp int64) error {
	seg := l.segments[i]
	fi, err := os.Stat(seg.path + logSuffix)
	if err != nil {
		return err
	}
	// A recovery point behind the base of the next segment was set after this one was sealed. One right there may
	// be older than the roll: the file may still have its preallocated tail.
	last := i == len(l.segments)-1
	seg.suspect.Store(seg.hasCorruptMarker())
	seg.scrubRequested.Store(false) // a truncation comes here, too
	if !last && l.segments[i+1].baseOffset < rp {
		if i > 0 && fi.Size() == 0 {
			return l.dropEmptySegment(i, rp)
		}
		seg.size = fi.Size()
		seg.nextOffset = l.segments[i+1].baseOffset
		seg.endUnverified = true
		l.markRecoveredSealed(seg)
		return nil
	}
	// What follows decides what damage at the end of this segment means: a later segment is written only
	// after all of this one.
	next, begun := int64(-1), false
	for j := i + 1; j < len(l.segments) && !begun; j++ {
		if begun, err = l.beginsWithBatch(l.segments[j]); err != nil {
			return err
		}
	}
	if begun || !last && l.recovery.replayedTo > l.segments[i+1].baseOffset { // also if it begins with damage
		next = l.segments[i+1].baseOffset
	}
	r := &segmentRecovery{log: l, seg: seg, recoveryPoint: rp, next: next, async: l.cfg.Durability == Async}
	if err := r.run(fi.Size()); err != nil {
		return fmt.Errorf("recover %s: %w", seg.path+logSuffix, err)
	}
	l.dir.stats.recoveredBytes.Add(r.read)
	if len(seg.bad) == 0 && l.epochs.DropContradicted(r.epoch, seg.nextOffset, seg.baseOffset) {
		l.dir.log.Warn("leader epochs newer than the batches are not believed", "dir", l.path, "epoch", r.epoch)
	}
	if next >= 0 && seg.nextOffset > next && !begun {
		if blank, err := l.allUnwritten(l.segments[i+1:]); err != nil {
			return err
		} else if blank {
			next = -1 // a file was made, and then the log went on without it
		}
	}
	if next >= 0 && !r.hasSuccessor() {
		l.dir.log.Warn("log was not flushed up to its last segments; they are removed", "file", seg.path+logSuffix,
			"offset", seg.nextOffset, "next", next)
		next = -1
	}
	if next < 0 {
		if err := l.dropSegmentsAfter(i); err != nil {
			return err
		}
	} else if seg.nextOffset > next {
		return fmt.Errorf("recover %s: %w: offsets up to %d overlap the next segment", seg.path+logSuffix, ErrCorrupt, seg.nextOffset)
	}
	l.markRecoveredSealed(seg)
	if i == len(l.segments)-1 && !seg.endsBad() {
		seg.setState(segmentIdle) // appended to again
	}
	return nil
}

// dropEmptySegment removes segment i, an empty file amid the log, and recovers the one that takes its place. Either Kafka's cleaner
// has left nothing in it, or it is no segment of this log, or all of it is lost; then reads find that the one before it ends
// too early.
func (l *Log) dropEmptySegment(i int, rp int64) error {
	seg := l.segments[i]
	if l.segments[i+1].baseOffset > l.compaction.gapsBelow {
		l.dir.log.Error("segment amid the log is empty; removed, what was in it answers an error", "file", seg.path+logSuffix)
	}
	if err := removeSegmentFiles(l.dir.disk, seg.path); err != nil {
		return err
	}
	l.segments = append(l.segments[:i], l.segments[i+1:]...)
	l.segments[i-1].nextOffset = l.segments[i].baseOffset
	return l.recoverSegment(i, rp)
}

func (l *Log) markRecoveredSealed(seg *segment) {
	seg.state, seg.named = segmentSealed, true
	seg.durablePos, seg.written, seg.flushed, seg.allocated = seg.size, seg.size, seg.size, seg.size
	seg.durableOffset, seg.writtenOffset = seg.nextOffset, seg.nextOffset
}

// dropSegmentsAfter removes the segments behind i, none of which has a batch that counts, but for one that begins where i ends.
func (l *Log) dropSegmentsAfter(i int) error {
	keep := i + 1
	for j := i + 1; j < len(l.segments); j++ {
		s := l.segments[j]
		if j == i+1 && s.baseOffset == l.segments[i].nextOffset {
			keep = j + 1
			continue
		}
		l.dir.log.Info("segment behind the end of the log removed", "file", s.path+logSuffix)
		if err := removeSegmentFiles(l.dir.disk, s.path); err != nil {
			return err
		}
	}
	if keep == len(l.segments) {
		return nil
	}
	l.segments = l.segments[:keep]
	return vfs.SyncDir(l.dir.disk, l.path)
}

// removeSegmentFiles unlinks a segment's files.
func removeSegmentFiles(disk Disk, path string) error {
	for _, suffix := range []string{logSuffix, offsetSuffix, timeSuffix, txnSuffix, corruptMarkerSuffix} {
		if err := disk.Remove(path + suffix); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	return nil
}

// beginsWithBatch says that a segment begins with a valid batch.
func (l *Log) beginsWithBatch(seg *segment) (bool, error) {
	s, f, err := l.scanFile(seg)
	if err != nil {
		return false, err
	}
	defer f.Release()
	defer s.Close()
	b, err := s.BatchAt(0, seg.baseOffset, math.MinInt32, true)
	if b == nil && err == nil {
		err = refuseOldMessage(s, seg.path+logSuffix, 0)
	}
	return b != nil, err
}

// allUnwritten says that nothing was written to the beginnings of segments.
func (l *Log) allUnwritten(segments []*segment) (bool, error) {
	for _, seg := range segments {
		s, f, err := l.scanFile(seg)
		if err != nil {
			return false, err
		}
		b, err := s.Bytes(0, headerSize)
		blank := scan.AllZero(b)
		s.Close()
		f.Release()
		if err != nil || !blank {
			return false, err
		}
	}
	return true, nil
}
