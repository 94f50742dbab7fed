package segment_test

import (
	"bytes"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"millrace/net/runtest"
	"millrace/segment"
	"millrace/segment/batch"
	"millrace/segment/journal"
)

// killedWithTwoLogs leaves the journal with one group for a batch of u, and then five for those of t.
func killedWithTwoLogs(t *testing.T) (h *harness, journalFile string) {
	h = inMemory(t)
	h.opts.Commit = "journal"
	d := h.open()
	l, other := h.log(d, "t"), h.log(d, "u")
	other.append(build(t, 1, 10, h.nowMs()))
	other.settle()
	for range 5 {
		l.append(build(t, 1, 100, h.nowMs()))
		l.settle()
	}
	h.crash()
	return h, filepath.Join(h.path, ".journal", "00000001")
}

func TestCorruptionInTheJournalDamagesOnlyTheLogsThatItMayHaveHit(t *testing.T) {
	runtest.SkipIfShort(t)
	t.Parallel()
	for name, c := range map[string]struct {
		at, bytes        int64
		damaged, another bool
	}{
		"a byte of the last group":       {5*journal.Block + inGroup + 20, 1, false, false},
		"a byte of an earlier group":     {2*journal.Block + inGroup + 20, 1, false, false},
		"records of the last group":      {5*journal.Block + inGroup + 20, 8, true, false},
		"records of an earlier group":    {2*journal.Block + inGroup + 20, 8, true, false},
		"the header of the last group":   {5*journal.Block + 8, 4, false, false},
		"the header of an earlier entry": {2*journal.Block + 60, 8, true, true},
		"the header of the last entry":   {5*journal.Block + 60, 8, true, true},
	} {
		t.Run(name, func(t *testing.T) {
			h, file := killedWithTwoLogs(t)
			corruptAt(t, file, c.at, c.at+c.bytes)
			h.open()
			h.crash() // before any log is opened
			d := h.open()
			l, other := h.log(d, "t"), h.log(d, "u")
			if l.Damaged() != c.damaged || other.Damaged() != c.another {
				t.Errorf("t is damaged: %v, and u: %v", l.Damaged(), other.Damaged())
			}
			if n, err := readable(l, 0, 5); !c.damaged && (n != 5 || err != nil) {
				t.Errorf("%d batches, %v", n, err)
			}
		})
	}
}

func TestNoFlippedBitInTheLastBatchesPassesForATornWrite(t *testing.T) {
	runtest.SkipIfShort(t)
	t.Parallel()
	h := inMemory(t)
	h.cfg.SegmentBytes = 8000
	l := h.log(h.open(), "t")
	for range 4 {
		l.append(build(t, 1, 100, h.nowMs()))
	}
	l.settle()
	size := l.Size() / 4
	h.crash()
	killed := h.path
	for pos := 2 * size; pos < 4*size; pos++ {
		if at := pos % size; at >= 12 && at < 16 || at > 30 && at%20 != 0 {
			continue // any higher leader epoch is possible, and a sample of the records is enough
		}
		h.crash()
		flipBit(t, h.logFile("t", 0, ".log"), pos, uint(pos%8))
		d := h.open()
		l := h.log(d, "t")
		if offset, damaged := l.FirstDamagedOffset(); !damaged || offset != pos/size || l.LogEndOffset() != 4 {
			t.Errorf("byte %d of batch %d: damaged: %v; the log ends at %d", pos%size, pos/size, damaged, l.LogEndOffset())
		}
		d.Close()
		h.path = killed
	}
	corruptAt(t, h.logFile("t", 0, ".log"), 3*size+80, 3*size+90)
	h.crash()
	h.log(h.open(), "t").wantDamage(3)
}

func TestATruncationThatCannotReadAMarkerDamagesTheLog(t *testing.T) {
	t.Parallel()
	h := inMemory(t)
	h.cfg.SegmentBytes = 1000
	d := h.open()
	l := h.log(d, "t")
	l.appendInTxn(7, 100)
	markerPos := l.Size()
	l.endTxn(7, commitMarker)
	l.appendInTxn(7, 100)
	l.append(build(t, 1, 900, h.nowMs()))
	_, l = h.restart(d)
	flipBit(t, h.logFile("t", 0, ".log"), markerPos+batch.HeaderSize+8, 0)
	l.truncate(2)
	l.wantDamage(1)
}

// The next marker of the producer would otherwise commit the aborted records.
func TestATransactionWhoseMarkerIsLostIsNotServed(t *testing.T) {
	t.Parallel()
	h := inMemory(t)
	l := h.log(h.open(), "t")
	l.append(build(t, 1, 100, h.nowMs()))
	l.appendInTxn(7, 100)
	markerPos := l.Size()
	l.endTxn(7, abortMarker)
	l.appendInTxn(7, 100)
	l.endTxn(7, commitMarker)
	l.settle()
	h.crash()
	flipBit(t, h.logFile("t", 0, ".log"), markerPos+batch.HeaderSize+8, 0)
	for range 2 {
		d := h.open()
		l = h.log(d, "t")
		for offset, readable := range []bool{true, false, false, true} {
			waitFor(t, func() bool {
				ranges, _, err := l.Read(nil, segment.ReadOptions{Offset: int64(offset), UpTo: 5, MaxBytes: 1 << 20, MinOne: true, Block: true, Mode: segment.ForConsumer, Committed: true})
				b, _ := bytesOf(ranges)
				if offset == 0 && len(b) != int(markerPos)-len(build(t, 1, 100, 0)) {
					t.Fatalf("a read before the transaction returns %d bytes, %v", len(b), err)
				}
				if !readable && !errors.Is(err, segment.ErrCorrupt) {
					t.Fatalf("offset %d is served, %v", offset, err)
				}
				return !readable || err == nil // after a scrub
			})
		}
		if err := d.Close(); err != nil {
			t.Fatal(err)
		}
	}
}

// Its followers would adopt the higher log start offset.
func TestALogWithoutItsFirstSegmentIsDamaged(t *testing.T) {
	t.Parallel()
	h := inMemory(t)
	stoppedLog(t, h)
	remove(t, h.logFile("t", 0, ".log"))
	for range 2 {
		h.log(h.open(), "t").wantDamage(0)
		h.crash()
	}
}

// failingTxnIndexDisk fails to write transaction indexes.
type failingTxnIndexDisk struct{ segment.RealDisk }

func (d failingTxnIndexDisk) Open(path string, flags int) (int, error) {
	if strings.HasSuffix(path, ".txnindex.tmp") {
		return -1, &os.PathError{Op: "open", Path: path, Err: unix.EIO}
	}
	return d.RealDisk.Open(path, flags)
}

func TestOneDiskFaultIsLoggedOncePerLogDir(t *testing.T) {
	t.Parallel()
	h := inMemory(t)
	var lines bytes.Buffer
	h.opts.Logger, h.opts.Disk, h.cfg.SegmentBytes = slog.New(slog.NewTextHandler(&lines, nil)), failingTxnIndexDisk{}, 1000
	d := h.open()
	for i := range 10 {
		l := h.log(d, fmt.Sprint("t", i))
		l.appendInTxn(7, 100)
		l.endTxn(7, abortMarker)
		for range 3 {
			l.append(build(t, 1, 900, h.nowMs()))
		}
		l.settle()
	}
	d.Close()
	if n := strings.Count(lines.String(), "failed to write leader epochs or a transaction index"); n != 1 {
		t.Errorf("%d warnings", n)
	}
}
