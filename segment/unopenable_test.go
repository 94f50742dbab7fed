package segment_test

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"millrace/segment"
	"millrace/segment/batch"
)

func replaceWithDirectory(path string) error {
	return errors.Join(os.Remove(path), os.Mkdir(path, 0o755))
}

// fileLosses are ways to lose the records of a closed segment.
var fileLosses = map[string]func(path string) error{
	"removed":   os.Remove,
	"directory": replaceWithDirectory,
	"emptied":   func(path string) error { return os.Truncate(path, 0) },
	"removed with its indexes": func(path string) error {
		stem := strings.TrimSuffix(path, ".log")
		return errors.Join(os.Remove(path), os.Remove(stem+".index"), os.Remove(stem+".timeindex"))
	},
}

// loseWhileRunning opens a log with segments at offsets 0, 2 and 4, and then applies lose to the second one. It returns
// the former content of that file.
func loseWhileRunning(t *testing.T, h *harness, lose func(path string) error) (*watched, []byte) {
	t.Helper()
	stoppedLog(t, h)
	l, path := h.log(h.open(), "t"), h.logFile("t", 2, ".log")
	intact, err := os.ReadFile(path)
	if err = errors.Join(err, lose(path)); err != nil {
		t.Fatal(err)
	}
	return l, intact
}

func ignoreBatch(batch.Batch) error { return nil }

func TestEveryReaderReportsASegmentThatIsLostWhileRunning(t *testing.T) {
	t.Parallel()
	readers := map[string]func(l *watched) error{
		"consumer": func(l *watched) error {
			_, _, err := l.Read(nil, segment.ReadOptions{Offset: 2, UpTo: 6, MaxBytes: 1 << 20, MinOne: true, Block: true, Mode: segment.ForConsumer})
			return err
		},
		"follower": func(l *watched) error {
			_, _, err := l.Read(nil, segment.ReadOptions{Offset: 2, MaxBytes: 1 << 20, Block: true, Mode: segment.ForReplica})
			return err
		},
		"broker":   func(l *watched) error { return l.Batches(segment.BatchOptions{UpTo: 6}, ignoreBatch) },
		"scrubber": func(l *watched) error { l.ScrubAt(2); return segment.ErrCorrupt },
	}
	for loss, lose := range fileLosses {
		for reader, read := range readers {
			t.Run(loss+"/"+reader, func(t *testing.T) {
				h := inMemory(t)
				l, intact := loseWhileRunning(t, h, lose)
				l.SetReplicated(true)
				if err := read(l); !errors.Is(err, segment.ErrCorrupt) {
					t.Fatalf("the read returned %v", err)
				}
				r := l.awaitCorruptRange()
				if r.FromOffset != 2 || r.ToOffset != 4 {
					t.Fatalf("the corrupt range is %+v", r)
				}
				if err := errors.Join(l.Batches(segment.BatchOptions{UpTo: 2}, ignoreBatch), l.Batches(segment.BatchOptions{Offset: 4, UpTo: 6}, ignoreBatch)); err != nil {
					t.Fatalf("read the other segments: %v", err)
				}
				if err := l.Patch(r, intact); err != nil {
					t.Fatal(err)
				}
				waitFor(t, func() bool { return !l.Corrupt() })
				if now, _ := os.ReadFile(h.logFile("t", 2, ".log")); !bytes.Equal(now, intact) || len(l.contents()) != 6 {
					t.Error("the log is not as it was")
				}
			})
		}
	}
}

func TestASegmentThatIsLostWhileRunningIsSkippedAndDiscarded(t *testing.T) {
	t.Parallel()
	for loss, lose := range fileLosses {
		t.Run(loss, func(t *testing.T) {
			h := inMemory(t)
			l, _ := loseWhileRunning(t, h, lose)
			if next, err := l.readOn(0); next != 2 || !errors.Is(err, segment.ErrCorrupt) {
				t.Fatalf("read up to offset %d: %v", next, err)
			}
			l.awaitCorruptRange()
			good := 0
			if err := l.Batches(segment.BatchOptions{UpTo: 6, SkipCorrupt: true}, func(batch.Batch) error { good++; return nil }); err != nil || good != 4 {
				t.Fatalf("%d good batches: %v", good, err)
			}
			l.MarkDamaged(2)
			l.truncate(2)
			l.appendRange(h.placed(2, 1, 0))
			if l.Corrupt() || l.Damaged() || len(l.contents()) != 3 {
				t.Errorf("corrupt %v, damaged %v, %d batches", l.Corrupt(), l.Damaged(), len(l.contents()))
			}
		})
	}
}

func TestATruncationIntoALostSegmentSucceedsWhenItIsRepeated(t *testing.T) {
	l, _ := loseWhileRunning(t, inMemory(t), os.Remove)
	_ = l.Truncate(3)
	l.truncate(3)
	l.wantOffsets(0, 2)
}

// A loop of symbolic links stands in for missing permissions, which do not stop root.
func TestASegmentThatCannotBeOpenedIsServedAgainOnceItCan(t *testing.T) {
	t.Parallel()
	h := inMemory(t)
	path, aside := h.logFile("t", 2, ".log"), filepath.Join(h.path, "aside")
	l, _ := loseWhileRunning(t, h, func(string) error { return errors.Join(os.Rename(path, aside), os.Symlink(path, path)) })
	for range 2 { // ErrCorrupt would let readers give the records up
		if err := l.Batches(segment.BatchOptions{Offset: 2, UpTo: 4}, ignoreBatch); err == nil || errors.Is(err, segment.ErrCorrupt) || !l.Corrupt() {
			t.Fatalf("the read returned %v; corrupt: %v", err, l.Corrupt())
		}
	}
	if err := l.Batches(segment.BatchOptions{UpTo: 6, SkipCorrupt: true}, ignoreBatch); err == nil {
		t.Error("SkipCorrupt has skipped records that still exist")
	}
	if err := os.Rename(aside, path); err != nil {
		t.Fatal(err)
	}
	waitFor(t, func() bool { return !l.Corrupt() })
	if n := len(l.contents()); n != 6 {
		t.Errorf("%d batches", n)
	}
}

func TestAnIndexThatIsLostWhileRunningIsRebuilt(t *testing.T) {
	t.Parallel()
	for _, suffix := range []string{".index", ".timeindex"} {
		for _, loss := range []string{"removed", "directory"} {
			h := inMemory(t)
			l, _ := loseWhileRunning(t, h, func(string) error { return fileLosses[loss](h.logFile("t", 2, suffix)) })
			if _, err := byTime(l.Log).MaxTimestamp(); err != nil || len(l.contents()) != 6 || l.Corrupt() {
				t.Errorf("%s %s: %v; corrupt: %v", suffix, loss, err, l.Corrupt())
			}
		}
	}
}

func TestTheLossOfAnIdleLastSegmentTakesTheLogDirOffline(t *testing.T) {
	for name, use := range map[string]func(h *harness, l *watched){
		"read":   func(_ *harness, l *watched) { _ = l.Batches(segment.BatchOptions{Offset: 4, UpTo: 6}, ignoreBatch) },
		"append": func(h *harness, l *watched) { _, _ = l.Append(build(t, 1, 1, h.nowMs()), 0) },
	} {
		t.Run(name, func(t *testing.T) {
			h := inMemory(t)
			l, _ := loseWhileRunning(t, h, func(string) error { return os.Remove(h.logFile("t", 4, ".log")) })
			use(h, l)
			waitFor(t, func() bool { return l.Dir().Err() != nil })
		})
	}
}
