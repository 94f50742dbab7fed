package meta

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"

	"millrace/segment/batch"
	"millrace/segment/vfs"
)

// CorruptionError reports where the metadata log is corrupt. It prevents the node from starting.
type CorruptionError struct {
	Path     string // segment file, or the log's directory if no file is known
	Offset   int64  // of the batch
	Position int64  // byte position of the batch in the file; -1: unknown
	Err      error
}

func (e *CorruptionError) Error() string {
	return fmt.Sprintf("metadata log %s is corrupt at position %d (offset %d): %v", e.Path, e.Position, e.Offset, e.Err)
}

func (e *CorruptionError) Unwrap() error { return e.Err }

// replay builds the image from the whole log. unfinished reports whether the log ends inside a transaction, whose
// changes are left out of the image.
func (s *Store) replay(clusterID string) (im *Image, unfinished bool, err error) {
	base := &Image{Version: -1, ClusterID: clusterID, NodeID: s.static.NodeID, static: s.static}
	d := newDraft(base)
	d.lenient = func(err error) {
		s.logger.Warn("ignoring an invalid config in the metadata log", "err", err)
	}
	r := replayer{draft: d}
	if s.log.StartOffset() != 0 {
		if err := s.replaySnapshot(&r); err != nil {
			return nil, false, err
		}
	}
	err = s.log.ReadBatches(r.next, s.log.EndOffset(), func(b batch.Batch) error {
		if err := r.batch(b); err != nil {
			return s.corruption(r.next, err)
		}
		return nil
	})
	if err != nil {
		var corrupt *CorruptionError
		if !errors.As(err, &corrupt) {
			err = s.corruption(r.next, err)
		}
		return nil, false, fmt.Errorf("replay metadata log %s: %w", s.log.Path(), err)
	}
	if end := s.log.EndOffset(); r.next != end {
		return nil, false, s.corruption(r.next, fmt.Errorf("log ends at offset %d, not at %d", r.next, end))
	}
	im, err = d.index()
	if err != nil {
		return nil, false, fmt.Errorf("replay metadata log %s: %w", s.log.Path(), err)
	}
	im.Version = r.next - 1
	s.removed = im.Removed()
	return im, r.open, nil
}

// replaySnapshot replays the snapshot with which Apache Kafka has replaced the start of the log. A snapshot is a file
// of batches, named for its end offset and epoch. Of several usable snapshots it takes the oldest, so that as much of
// the log as possible is read and checked.
func (s *Store) replaySnapshot(r *replayer) error {
	start := s.log.StartOffset()
	files, err := filesWithSuffix(s.log.Path(), ".checkpoint")
	if err != nil {
		return fmt.Errorf("list metadata snapshots: %w", err)
	}
	for _, f := range files { // sorted; the numbers have leading zeros
		name, _, _ := strings.Cut(filepath.Base(f), "-")
		upTo, err := strconv.ParseInt(name, 10, 64)
		if err != nil || upTo < start || upTo > s.log.EndOffset() {
			continue
		}
		content, err := os.ReadFile(f)
		if err != nil {
			return fmt.Errorf("read metadata snapshot: %w", err)
		}
		for at := 0; at < len(content); {
			b := batch.Batch(content[at:])
			if err := r.batch(b); err != nil {
				return &CorruptionError{f, r.next, int64(at), err}
			}
			at += b.Size()
		}
		r.next = upTo
		return nil
	}
	return &CorruptionError{s.log.Path(), start, -1, fmt.Errorf("log starts at offset %d, not at 0, and no snapshot covers the earlier records", start)}
}

// replayer applies batches in order. It holds back the records of a transaction until the transaction ends.
type replayer struct {
	draft   *draft
	next    int64 // offset of the next batch
	open    bool  // inside a transaction
	pending []Change
}

func (r *replayer) batch(b batch.Batch) error {
	if len(b) >= batch.HeaderSize && b.BaseOffset() != r.next {
		return fmt.Errorf("batch has base offset %d, expected %d", b.BaseOffset(), r.next)
	}
	if err := eachRecord(b, r.record); err != nil {
		return err
	}
	r.next = b.NextOffset()
	return nil
}

func (r *replayer) record(value []byte) error {
	c, err := DecodeRecord(value)
	if err != nil {
		return err
	}
	switch c.(type) {
	case *beginTransactionRecord:
		if r.open {
			return errNestedTransaction
		}
		r.open = true
	case *endTransactionRecord:
		if !r.open {
			return errNestedTransaction
		}
		for _, c := range r.pending {
			if err := c.apply(r.draft); err != nil {
				return err
			}
		}
		r.open, r.pending = false, nil
	case *abortTransactionRecord:
		if !r.open {
			return errNestedTransaction
		}
		r.open, r.pending = false, nil
	default:
		if r.open {
			r.pending = append(r.pending, c)
			return nil
		}
		return c.apply(r.draft)
	}
	return nil
}

// corruption returns a CorruptionError with the segment file and position of the batch at offset.
func (s *Store) corruption(offset int64, cause error) error {
	e := &CorruptionError{Path: s.log.Path(), Offset: offset, Position: -1, Err: cause}
	files, err := filesWithSuffix(s.log.Path(), ".log")
	if err != nil {
		return e
	}
	base := int64(-1)
	for _, f := range files {
		name := filepath.Base(f)
		if o, err := strconv.ParseInt(name[:len(name)-len(".log")], 10, 64); err == nil && o <= offset && o > base {
			base, e.Path = o, f
		}
	}
	if base >= 0 {
		e.Position = positionOf(e.Path, offset)
	}
	return e
}

// positionOf returns the byte position in a segment file of the first batch that ends after offset or has an invalid
// header. It returns -1 if the file cannot be opened.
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
		if b.Magic() != 2 || b.Length() <= 0 || b.LastOffsetDelta() < 0 || b.NextOffset() > offset {
			return position
		}
		position += int64(b.Size())
	}
}

// filesWithSuffix returns the sorted paths of the files in dir whose names end in suffix. It does not use
// filepath.Glob, which would treat characters such as '[' in dir as a pattern.
func filesWithSuffix(dir, suffix string) ([]string, error) {
	entries, err := os.ReadDir(dir)
	if err != nil {
		return nil, err
	}
	var paths []string
	for _, e := range entries {
		if strings.HasSuffix(e.Name(), suffix) {
			paths = append(paths, filepath.Join(dir, e.Name()))
		}
	}
	return paths, nil
}

var partitionDir = regexp.MustCompile(`^(.+)-\d+$`)

// HasLog reports whether a log dir has a metadata log, even an empty one.
func HasLog(dir string) bool {
	segments, err := filesWithSuffix(filepath.Join(dir, ClusterMetadata+"-0"), ".log")
	return err == nil && len(segments) > 0
}

// CheckNoPartitions returns an error if the log dir holds partitions. Call it when the metadata log is missing or
// empty: partitions then mean that the log was lost, and starting with an empty one would lose their topics.
func CheckNoPartitions(dir string) error {
	entries, err := os.ReadDir(dir)
	if err != nil {
		return fmt.Errorf("list log dir %s: %w", dir, err)
	}
	for _, e := range entries {
		m := partitionDir.FindStringSubmatch(e.Name())
		if m != nil && m[1] != ClusterMetadata && ValidateTopicName(m[1]) == nil && vfs.IsDir(dir, e) {
			return &CorruptionError{filepath.Join(dir, ClusterMetadata+"-0"), 0, 0,
				fmt.Errorf("the log is missing or empty, but log dir %s holds partition %s; if Apache Kafka ran with metadata.log.dir, "+
					"set it here too", dir, e.Name())}
		}
	}
	return nil
}
