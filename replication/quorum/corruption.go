package quorum

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"millrace/segment/batch"
)

// CorruptionError reports where the metadata log or a snapshot is corrupt. It stops the node.
type CorruptionError struct {
	Path     string // segment or snapshot file, or the log's directory if no file is known
	Offset   int64  // the offset of the corrupt batch, or the end offset of the corrupt snapshot
	Position int64  // byte position of the batch in the file, or -1 if unknown
	Err      error
}

func (e *CorruptionError) Error() string {
	if e.Position < 0 {
		return fmt.Sprintf("metadata log %s is corrupt (offset %d): %v", e.Path, e.Offset, e.Err)
	}
	return fmt.Sprintf("metadata log %s is corrupt at position %d (offset %d): %v", e.Path, e.Position, e.Offset, e.Err)
}

func (e *CorruptionError) Unwrap() error { return e.Err }

// applyError reports that the StateMachine has refused a committed batch. A Node turns it into a CorruptionError.
type applyError struct {
	offset int64
	err    error
}

func (e *applyError) Error() string {
	return fmt.Sprintf("apply the metadata batch at offset %d: %v", e.offset, e.err)
}

func (e *applyError) Unwrap() error { return e.err }

// checkComplete returns a CorruptionError if the log may have lost records at or after snapshotEnd, the offset at which
// the snapshot ends. Reading the batches would not be enough, because a log that has lost its end is valid in itself. The
// log dir notices such a loss by its checkpoints, and marks the log as damaged.
func (s *storage) checkComplete(snapshotEnd int64) error {
	damagedAt, damaged := s.log.FirstDamagedOffset()
	if !damaged {
		return nil
	}
	if damagedAt < snapshotEnd && s.log.LogEndOffset() > snapshotEnd {
		// The snapshot covers the damaged offset, and the log continues after the snapshot, so nothing needed is missing.
		return nil
	}
	if damagedAt >= s.log.LogEndOffset() { // only records after the present end can be missing
		return s.corruption(damagedAt, fmt.Errorf("its records are intact, but later ones may be lost; a single node starts without "+
			"those if you remove %s", s.dir.DamageFile()))
	}
	return s.corruption(damagedAt, errors.New("records that were on disk are missing or unreadable"))
}

// corruption returns a CorruptionError with the segment file and position of the batch at offset. Any goroutine may
// call it.
func (s *storage) corruption(offset int64, cause error) error {
	e := &CorruptionError{Path: s.path, Offset: offset, Position: -1, Err: cause}
	// Find the last segment that begins at or before offset. Segments are named for their base offsets, and ReadDir sorts
	// by name. If ReadDir fails, the CorruptionError names only the directory.
	entries, _ := os.ReadDir(s.path)
	for _, entry := range entries {
		name, isSegment := strings.CutSuffix(entry.Name(), ".log")
		baseOffset, err := strconv.ParseInt(name, 10, 64)
		if !isSegment || err != nil {
			continue
		}
		if baseOffset <= offset {
			e.Path = filepath.Join(s.path, entry.Name())
		}
	}
	if foundSegment := e.Path != s.path; foundSegment {
		e.Position = positionOf(e.Path, offset)
	}
	return e
}

// positionOf returns the byte position in a segment file of the first batch that ends after offset or has an invalid
// header. If there is no such batch, it returns the position at which no further header can be read. It returns -1 if the
// file cannot be opened.
func positionOf(file string, offset int64) int64 {
	f, err := os.Open(file)
	if err != nil {
		return -1
	}
	defer f.Close()
	var header [batch.HeaderSize]byte
	for position := int64(0); ; {
		if _, err := f.ReadAt(header[:], position); err != nil {
			return position
		}
		b := batch.Batch(header[:])
		invalid := b.Magic() != 2 || b.Length() <= 0 || b.LastOffsetDelta() < 0 // 2 is the only batch format in the log
		if invalid || b.NextOffset() > offset {
			return position
		}
		position += int64(b.Size())
	}
}
