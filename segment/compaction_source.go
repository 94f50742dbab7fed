package segment

import (
	"errors"
	"fmt"
	"io/fs"
	"math"
	"os"

	"millrace/index"
	"millrace/segment/batch"
	"millrace/segment/producer"
)

// This file is the view of a log that package compact reads. Cleanable lists the segments that may be compacted, and a Sealed
// reads one of them. Nothing keeps a listed segment in the log: retention or a truncation may remove it at any time.

// Sealed describes a sealed segment: one that takes no more appends, and is durable together with its indexes. The fields
// do not change. The methods return ErrSegmentGone if the segment has been deleted, truncated or replaced.
type Sealed struct {
	BaseOffset, NextOffset int64
	Size                   int64 // bytes

	log         *Log
	seg         *segment
	truncations int64 // Log.truncations when the segment was listed; after another truncation, Cleaned.Replace fails
}

// Cleanable describes the part of a log that may be compacted.
type Cleanable struct {
	Config     LogConfig
	FirstDirty int64 // first offset that has never been compacted
	HorizonMs  int64 // when the first tombstone or marker that the last pass has kept may be removed, or NoHorizon
	// End is one past the last offset that every consumer can read.
	End int64
	// Segments are the segments that may be compacted, in order, beginning with the one that contains the log start
	// offset.
	Segments []Sealed
}

// AbortedTxn is an aborted transaction.
type AbortedTxn = index.AbortedTxn

// LastRecord identifies the last batch of a producer.
type LastRecord = producer.LastRecord

// Config returns the log's current configuration.
func (l *Log) Config() LogConfig {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.cfg
}

// Cleanable returns the sealed segments that lie wholly below all of these offsets: the argument bound, the high
// watermark, the durable offset, the first open transaction and the recovery point. It returns no segments if the log's
// cleanup policy does not include compaction, compaction is paused, or the log cannot be written.
func (p *Compaction) Cleanable(bound int64) Cleanable {
	l := p.log
	l.mu.Lock()
	defer l.mu.Unlock()
	c := Cleanable{Config: l.cfg, HorizonMs: NoHorizon}
	if !l.cfg.Compact || p.pauseCount > 0 || !l.canMaintain() {
		return c
	}
	// Continue where the last pass has ended. A recorded offset beyond the end of the log is ignored.
	start := l.start.Load()
	c.FirstDirty = start
	if o, ok := l.dir.compaction.firstDirty.Get(l.topic, l.partition); ok && o <= l.end.Load() {
		c.FirstDirty = max(o, start)
	}
	if ms, ok := l.dir.compaction.horizons.Get(l.topic, l.partition); ok {
		c.HorizonMs = ms
	}
	c.End = min(bound, l.committedAndDurable())
	if open, ok := l.producers.FirstOpenOffset(); ok {
		c.End = min(c.End, open)
	}
	limit := min(c.End, l.checkpoint.recoveryPoint)
	for _, s := range l.segments {
		if !s.sealed() || s.nextOffset > limit {
			break
		}
		if s.nextOffset > start {
			c.Segments = append(c.Segments, Sealed{
				BaseOffset: s.baseOffset, NextOffset: s.nextOffset, Size: s.size,
				log: l, seg: s, truncations: l.truncations.Load(),
			})
		}
	}
	return c
}

// LastRecords appends the last batch of each active producer to dst.
func (l *Log) LastRecords(dst []LastRecord) []LastRecord {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.producers.LastRecords(dst)
}

// LargestTimestamp returns the segment's largest timestamp. If its records have none, it returns the file's
// modification time, as Kafka does. It waits for the disk.
func (s Sealed) LargestTimestamp() (int64, error) {
	ts, _, err := s.log.largestTimestamp(s.seg)
	if err != nil || ts >= 0 { // ts is negative if no record has a timestamp
		return ts, s.wrapIfGone(err)
	}
	fi, err := os.Stat(s.seg.path + logSuffix)
	if err != nil {
		return 0, s.wrapIfGone(err)
	}
	return s.log.dir.opts.FileTimeMs(fi.ModTime()), nil
}

// FirstTimestamp returns the largest timestamp in the segment's first batch, or -1. It waits for the disk.
func (s Sealed) FirstTimestamp() (int64, error) {
	s.log.mu.Lock()
	ts := s.seg.firstTimestamp
	s.log.mu.Unlock()
	if ts >= 0 { // already known
		return ts, nil
	}
	scan, err := s.log.dir.scanFile(s.seg)
	if err != nil {
		return 0, s.wrapIfGone(err)
	}
	defer scan.Close()
	// Read the first batch, and remember its timestamp for the next call.
	const anyLeaderEpoch, headerOnly = math.MinInt32, false
	b, err := scan.BatchAt(0, s.BaseOffset, anyLeaderEpoch, headerOnly)
	if err != nil || b == nil { // b is nil if the segment begins with no valid batch
		return -1, s.wrapIfGone(err)
	}
	s.log.mu.Lock()
	defer s.log.mu.Unlock()
	s.seg.firstTimestamp = b.MaxTimestamp()
	return s.seg.firstTimestamp, nil
}

// Scan calls f with each batch of the segment that ends at or after startOffset, after checking its CRC. The batch is
// valid only during the call. Scan uses direct I/O if the log dir has it, and stops at the first error. It returns
// ErrCorrupt if the segment is corrupt or does not end where the next one begins.
func (s Sealed) Scan(startOffset int64, f func(batch.Batch) error) error {
	if err := s.scan(startOffset, f); err != nil {
		return fmt.Errorf("scan %s: %w", s.seg.path+logSuffix, s.wrapIfGone(err))
	}
	return nil
}

func (s Sealed) scan(startOffset int64, f func(batch.Batch) error) error {
	l, seg := s.log, s.seg
	if _, bad := seg.badAt(0); bad { // finds the first known corrupt range at or after position 0
		return fmt.Errorf("%w: the segment has a corrupt range", ErrCorrupt)
	}
	// The index is needed only to start in the middle of the segment.
	var segIndexes *indexes
	if startOffset > s.BaseOffset {
		const mayBlock = true
		var err error
		if segIndexes, err = l.indexesOf(seg, mayBlock); err != nil {
			return err
		}
	}
	scan, err := l.dir.scanFile(seg)
	if err != nil {
		return err
	}
	defer scan.Close()
	scheduleReads(scan, l.compaction.diskQueue())
	// pos is the position of the next batch, and minOffset is the lowest base offset that this batch may have.
	pos, minOffset := seg.seek(scan, segIndexes, startOffset)
	const anyLeaderEpoch, withCRC = math.MinInt32, true
	for pos < s.Size {
		b, err := scan.BatchAt(pos, minOffset, anyLeaderEpoch, withCRC)
		if err != nil {
			return err
		}
		if b == nil || b.LastOffset() >= s.NextOffset {
			l.dir.scrubber.requestScrub(l, seg) // the background check of segments logs the corrupt range and marks it for readers
			return fmt.Errorf("%w: no valid batch at position %d, offset %d", ErrCorrupt, pos, minOffset)
		}
		pos, minOffset = pos+int64(b.Size()), b.NextOffset()
		if b.LastOffset() < startOffset {
			continue
		}
		if err := f(b); err != nil {
			return err
		}
	}
	// The segment must end where the next one begins. The exception is a log that Kafka has compacted, which may have gaps
	// between segments up to the offset gapsBelow.
	l.mu.Lock()
	gapAllowed := s.NextOffset <= l.compaction.gapsBelow
	l.mu.Unlock()
	endsEarly := minOffset != s.NextOffset // minOffset is now the offset after the last batch
	if endsEarly && !gapAllowed {
		return fmt.Errorf("%w: the segment ends before offset %d, but the next one begins at %d",
			ErrCorrupt, minOffset, s.NextOffset)
	}
	return nil
}

// Aborted appends to dst the aborted transactions that may have records in the segment. It may wait for the disk.
func (s Sealed) Aborted(dst []AbortedTxn) ([]AbortedTxn, error) {
	const mayBlock = true
	dst, err := s.log.Aborted(dst, s.BaseOffset, s.NextOffset, mayBlock)
	return dst, s.wrapIfGone(err)
}

// wrapIfGone classifies an error from the segment's files. If the segment has left the log, or the log is closed or being
// truncated, the result wraps ErrSegmentGone. If the segment is still in use but its file is missing, the result wraps
// ErrCorrupt. Any other error is returned unchanged. Log.mu must not be held.
func (s Sealed) wrapIfGone(err error) error {
	if err == nil || errors.Is(err, ErrSegmentGone) {
		return err
	}
	s.log.integrity.checkFilesAfter(err) // finds segments whose files can no longer be opened
	s.log.mu.Lock()
	defer s.log.mu.Unlock()
	if !s.log.canModify() || s.seg.dropped {
		return fmt.Errorf("%w: %w", ErrSegmentGone, err)
	}
	if errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("%w: %w", ErrCorrupt, err)
	}
	return err
}
