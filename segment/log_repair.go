package segment

import (
	"errors"
	"fmt"
	"slices"

	"golang.org/x/sys/unix"

	"millrace/segment/batch"
	"millrace/segment/scan"
)

// A log is corrupt if some of its offsets cannot be read. It is damaged if it may have lost records (log_damage.go). This
// file is about corruption. A corrupt log still knows its end, its epochs and its producers, so the same batches from
// another replica can replace the corrupt bytes:
//
//  1. A read that fails calls integrity.reportCorruptRead. That marks the segment as suspect, and notifies the log's
//     owner through LogOptions.OnCorrupt.
//  2. The scrubber, which verifies segments in the background, rereads the suspect segment and finds the exact corrupt ranges.
//  3. The owner gets them from CorruptRanges, fetches their batches from another replica, and calls Patch.
//
// Many reads may meet the same corruption. Three flags of the segment keep them from each requesting a scrub:
//
//	suspect           the segment may have corrupt ranges that are not known yet; a completed scrub clears the flag
//	scrubRequested    CorruptRanges and the reads of a suspect segment request a scrub only if they are the first to set it
//	corruptionLogged  a failed read logs the corruption and requests a scrub only if it is the first to set it
//
// A scrub that fails clears the last two after a delay, so that it is requested again.

// CorruptRange is a part of a segment file that holds no valid batch. From and To are positions in the file, and FromOffset and
// ToOffset bound the offsets that were stored there. Inside the package it is also called badRange.
type CorruptRange = scan.CorruptRange

// ErrPatchMismatch means that the batches given to Patch are not those that the corrupt range once held.
var ErrPatchMismatch = errors.New("the batches differ from those that were lost")

// Corrupt reports whether a segment has a corrupt range, or is suspected of one until it has been scrubbed. It does not
// block, and takes no lock unless the log is or was corrupt.
func (l *Log) Corrupt() bool {
	if !l.integrity.mayBeCorrupt.Load() {
		return false
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	const none = notDamaged // the result of firstCorruptOffset if there is no such offset
	corrupt := l.segments.firstCorruptOffset(l.start.Load()) != none
	l.integrity.mayBeCorrupt.Store(corrupt) // once the log is repaired, later calls need no lock
	return corrupt
}

// CorruptRanges returns the corrupt ranges that are known so far, in order, and requests a scrub of the suspect segments.
// It does not block.
func (l *Log) CorruptRanges() (ranges []CorruptRange) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, seg := range l.segments {
		if seg.suspect.Load() {
			if wasRequested := seg.scrubRequested.Swap(true); !wasRequested {
				l.dir.scrubber.requestScrub(l, seg)
			}
		}
		for _, b := range seg.badRanges() {
			if b.ToOffset > l.start.Load() {
				ranges = append(ranges, b)
			}
		}
	}
	return ranges
}

// noteFailedRead records the corruption that a read has found, if the log has other replicas to be repaired from. A range
// b without bytes (From == To) stands for a lost file, and is recorded as it is. Any other range is only an estimate, so
// the segment becomes suspect until a scrub has found the exact ranges. Log.mu must be held.
func (g *integrity) noteFailedRead(seg *segment, b badRange) {
	known := slices.ContainsFunc(seg.badRanges(), func(k badRange) bool { return k.From == b.From })
	// A segment whose file cannot be opened (openFailure) is already recorded as one corrupt range.
	if known || seg.dropped || seg.openFailure.Load() != nil || !g.log.replicated.Load() {
		return
	}
	isLostFile := b.From == b.To
	if isLostFile {
		seg.addBadRanges(b)
	} else if wasSuspect := seg.suspect.Swap(true); !wasSuspect {
		// The segment has just become suspect. Make the caller, reportCorruptRead, the one that requests its scrub.
		seg.scrubRequested.Store(true)
		seg.corruptionLogged.Store(false)
	}
	g.noteCorruption()
}

// noteCorruption tells the owner that the log is corrupt, unless the log already counts as corrupt. Log.mu must be held.
func (g *integrity) noteCorruption() {
	wasCorrupt := g.mayBeCorrupt.Swap(true)
	if !wasCorrupt && g.log.opts.OnCorrupt != nil && !g.log.lifecycle.closed() {
		g.log.dir.fileWorker.Submit(g.log.opts.OnCorrupt)
	}
}

// Patch durably overwrites a range from CorruptRanges with the batches that another replica has at its offsets.
//
// The batches must have this log's leader epochs, which shows that they are the same records. They must also fill the range
// exactly, which may be impossible if compaction has made the replicas differ. If they fail either test, the error is
// ErrPatchMismatch. The error is ErrSegmentGone if the log no longer has that corrupt range, and ErrWouldBlock if the
// range's segment is not sealed yet.
//
// Only corrupt bytes change, so a crash meanwhile loses nothing. Patch waits for the disk.
func (l *Log) Patch(r CorruptRange, batches []byte) error {
	p := &patch{log: l, target: r, batches: batches}
	if err := p.check(); err != nil {
		return err
	}
	err := p.apply()
	l.integrity.checkFilesAfter(err) // if a file is missing or unreadable, its whole segment becomes a corrupt range
	return err
}

// patch is one call of Patch. It changes the log only through beginPatch, markRepaired and endSwap.
type patch struct {
	log     *Log
	target  CorruptRange
	batches []byte
}

// apply writes the batches and makes the range readable again.
func (p *patch) apply() error {
	l, r := p.log, p.target
	seg, err := l.beginPatch(r)
	if err != nil {
		return err
	}
	defer l.endSwap() // clears Log.swapping, which beginPatch has set
	seg.openMu.Lock() // keeps integrity.checkFile from changing the corrupt ranges
	defer seg.openMu.Unlock()
	if !slices.Contains(seg.badRanges(), r) { // the ranges have changed since beginPatch
		return ErrSegmentGone
	}
	if err := p.overwrite(seg); err != nil {
		return fmt.Errorf("patch %s at %d: %w", seg.path+logSuffix, r.From, err)
	}
	if remaining := l.markRepaired(seg, r); remaining == 0 && !seg.suspect.Load() {
		seg.removeCorruptMarker(l.dir.disk) // the marker file would make the segment suspect again after a restart
	}
	return nil
}

// check returns an error unless the batches are intact, and match the size, offsets and leader epochs of the range.
func (p *patch) check() error {
	l, r, batches := p.log, p.target, p.batches
	if int64(len(batches)) != r.To-r.From || len(batches) == 0 {
		return fmt.Errorf("%w: %d bytes instead of %d", ErrPatchMismatch, len(batches), r.To-r.From)
	}
	if err := l.checkBatches(batches); err != nil {
		return err
	}
	for b := batch.Batch(batches); len(b) > 0; b = b[b.Size():] {
		if b.BaseOffset() < r.FromOffset || b.NextOffset() > r.ToOffset || b.LeaderEpoch() != l.EpochForOffset(b.LastOffset()) {
			return fmt.Errorf("%w: offsets %d to %d in leader epoch %d", ErrPatchMismatch, b.BaseOffset(), b.LastOffset(), b.LeaderEpoch())
		}
	}
	return nil
}

// overwrite durably writes the batches to the segment's file. seg.openMu must be held.
func (p *patch) overwrite(seg *segment) error {
	disk := p.log.dir.disk
	if err := seg.checkPathValid(); err != nil { // the path may belong to a re-created partition by now
		return err
	}
	if seg.openFailure.Load() != nil { // the file cannot be opened, so the range is the whole segment, and gets a new file
		return seg.restoreFile(disk, p.batches)
	}
	fd, err := disk.Open(seg.path+logSuffix, unix.O_RDWR)
	if err != nil {
		return err
	}
	defer unix.Close(fd)
	if err := disk.WriteAt(fd, p.batches, p.target.From); err != nil {
		return err
	}
	return disk.Fsync(fd)
}

// beginPatch finds the segment that has the range. It sets Log.swapping, which keeps truncation, retention and compaction
// away until endSwap.
func (l *Log) beginPatch(r CorruptRange) (*segment, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for l.swapping {
		l.changed.Wait()
	}
	if len(l.segments) == 0 || !l.canMaintain() {
		return nil, ErrSegmentGone
	}
	seg := l.segments.at(r.FromOffset)
	if !slices.Contains(seg.badRanges(), r) {
		return nil, ErrSegmentGone
	}
	if !seg.sealed() { // a write to the segment's last block could collide with the patch
		l.dir.scrubber.requestScrub(l, seg) // the scrubber rolls a suspect segment, so that a later attempt finds it sealed
		return nil, fmt.Errorf("%w: the segment is not sealed yet", ErrWouldBlock)
	}
	l.swapping = true
	return seg, nil
}

// markRepaired lets reads into the range again, and returns how many corrupt ranges the segment still has.
// seg.openMu must be held.
func (l *Log) markRepaired(seg *segment, r CorruptRange) int {
	l.mu.Lock()
	defer l.mu.Unlock()
	rest := slices.DeleteFunc(slices.Clone(seg.badRanges()), func(b badRange) bool { return b == r })
	seg.updatedBad.Store(&rest) // the list that badRanges returns from now on
	l.aborts.forgetCached()     // the range may hold abort markers that the cached transaction indexes lack
	return len(rest)
}

// MarkDamaged makes the log damaged from offset on, so that DiscardDamaged removes a corrupt range that cannot be patched.
func (l *Log) MarkDamaged(offset int64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.integrity.noteDamage(max(offset, l.start.Load()))
}

// reportCorruptRead is called by a read that has met the corrupt range b. It records the corruption, and returns the error for
// that read. The first call for a segment also logs the corruption and requests a scrub. No lock may be held.
func (g *integrity) reportCorruptRead(seg *segment, b badRange) error {
	l := g.log
	l.mu.Lock()
	dropped := seg.dropped
	g.noteFailedRead(seg, b)
	l.mu.Unlock()
	if dropped {
		// This is no corruption: the segment has left the log, and a truncation may have shortened its file.
		return l.explainOpenError(seg, ErrOffsetOutOfRange)
	}
	l.dir.stats.CorruptReads.Add(1)
	if failure := seg.openFailure.Load(); failure != nil && !failure.lost() {
		return failure.err // the file exists and may become readable again, so readers must not skip it as corrupt
	}
	if wasLogged := seg.corruptionLogged.Swap(true); !wasLogged {
		l.dir.scrubber.requestScrub(l, seg)
		l.dir.log.Error("a read hit a corrupt range of a segment", "file", seg.path+logSuffix, "from", b.From, "to", b.To,
			"from_offset", b.FromOffset, "to_offset", b.ToOffset)
	}
	isLostFile := b.From == b.To
	exact := isLostFile || slices.Contains(seg.badRanges(), b)
	return &corruptError{badRange: b, path: seg.path + logSuffix, exact: exact}
}

// corruptError is ErrCorrupt for a range of a segment file.
type corruptError struct {
	badRange
	path  string
	exact bool // the end of the range is known, and not just a read's estimate
}

func (e *corruptError) Error() string {
	return fmt.Sprintf("%v: %s bytes %d to %d (from offset %d)", ErrCorrupt, e.path, e.From, e.To, e.FromOffset)
}

func (e *corruptError) Unwrap() error { return ErrCorrupt }
