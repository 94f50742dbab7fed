package segment

import (
	"errors"
	"math"
	"os"
	"path/filepath"
	"testing"
	"time"
)

// A reader of a deleted log that is between two steps while the topic is made anew does not touch the new log's files.
func TestAReaderOfADeletedLogDoesNotTouchTheRecreatedLog(t *testing.T) {
	t.Parallel()
	d := openDir(t, DirOptions{})
	written := func(records int64) *Log {
		c := unlimited
		c.SegmentBytes = 2 << 20
		l := openLog(t, d, "t", c)
		for range records {
			if _, err := l.Append(oneRecord(t, 100_000), 0); err != nil {
				t.Fatal(err)
			}
			awaitDurable(t, l)
		}
		return l
	}
	old := written(25) // two segments
	until(t, func() bool { return len(old.sealedSegments()) > 0 })
	seg := old.segments[0]
	if err := old.Delete(); err != nil {
		t.Fatal(err)
	}
	anew := written(12) // so large that its index has a file
	d.fileWorker.Drain()
	index := anew.segments[0].path + offsetSuffix
	before, err := os.Stat(index)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := old.blockingReader().readHeaders(seg, make([]byte, 4096), 0, 4096); !errors.Is(err, ErrClosed) {
		t.Errorf("read: %v", err)
	}
	if _, err := old.indexesOf(seg, true); !errors.Is(err, ErrClosed) {
		t.Errorf("look-up: %v", err)
	}
	if seg.handle.Get() != nil {
		t.Error("the successor's file is open")
	}
	if _, err := old.Compaction().NewCleaned([]Sealed{{log: old, seg: seg, NextOffset: seg.nextOffset, Size: seg.size}}, 4096); !errors.Is(err, ErrSegmentGone) {
		t.Errorf("compaction: %v", err)
	}
	if files, _ := filepath.Glob(seg.path + "*" + cleanedSuffix); len(files) > 0 {
		t.Errorf("compaction has left %v", files)
	}
	if after, err := os.Stat(index); err != nil || after.Size() != before.Size() {
		t.Errorf("index of %d bytes is %v, %v", before.Size(), after, err)
	}
}

func awaitDurable(t *testing.T, l *Log) {
	t.Helper()
	for deadline := time.Now().Add(10 * time.Second); l.DurableOffset() < l.LogEndOffset(); time.Sleep(time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatal("not durable")
		}
	}
}

// Regression: the longest delay removed the files at once.
func TestTheLongestDeleteDelayKeepsFiles(t *testing.T) {
	d := openDir(t, DirOptions{})
	c := unlimited
	c.FileDeleteDelayMs = math.MaxInt64
	l := openLog(t, d, "t", c)
	if _, err := l.Append(oneRecord(t, 100), 0); err != nil {
		t.Fatal(err)
	}
	awaitDurable(t, l)
	if err := l.Delete(); err != nil {
		t.Fatal(err)
	}
	if next := d.deleter.UntilNextDue(); next < time.Hour { // the longest it waits at once
		t.Errorf("files are removed in %v", next)
	}
}

// Otherwise a log that is recreated under the same name would count as compacted, and keep records that its tombstones delete.
func TestCompactionOfADeletedLogLeavesNoMark(t *testing.T) {
	d := openDir(t, DirOptions{})
	l := openLog(t, d, "t", unlimited)
	appendDurably(t, l, 0)
	if err := l.Delete(); err != nil {
		t.Fatal(err)
	}
	if err := l.Compaction().Begin(1); !errors.Is(err, ErrClosed) {
		t.Errorf("begun: %v", err)
	}
	if openLog(t, d, "t", unlimited).WasCompacted() {
		t.Error("the new log counts as compacted")
	}
}
