package segment

import (
	"errors"
	"os"
	"testing"
)

// damageHeader stops the dir, makes the header of a batch unreadable, and starts it again. All batches are of one size.
func damageHeader(t *testing.T, l *ticking, seg *segment, offset int64) {
	t.Helper()
	size := seg.size / (seg.nextOffset - seg.baseOffset)
	if err := l.dir.Close(); err != nil {
		t.Fatal(err)
	}
	f, err := os.OpenFile(seg.path+logSuffix, os.O_WRONLY, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	if _, err := f.WriteAt([]byte{0xff}, (offset-seg.baseOffset)*size+16); err != nil { // the magic byte
		t.Fatal(err)
	}
	l.Log = openLog(t, openDir(t, DirOptions{Path: l.dir.opts.Path}), "t", ticks)
}

// A look-up that meets the damage takes the index for a bad one and has it rebuilt.
func TestBatchesAfterACorruptHeaderStayIndexed(t *testing.T) {
	t.Parallel()
	l := openTicking(t, openDir(t, DirOptions{}), ticks)
	first := l.roll()
	damageHeader(t, l, first, 1000)
	if _, _, err := l.Read(nil, ReadOptions{Offset: 1000, UpTo: l.LogEndOffset(), MaxBytes: 100, MinOne: true, Block: true}); !errors.Is(err, ErrCorrupt) {
		t.Fatalf("read of the damaged batch: %v", err)
	}
	ranges, _, err := l.Read(nil, ReadOptions{Offset: 1001, UpTo: l.LogEndOffset(), MaxBytes: 100, MinOne: true, Block: true})
	if err != nil {
		t.Errorf("read of the next one: %v", err)
	}
	for _, r := range ranges {
		r.Ref.Release()
	}
	checkFirstSegment(t, l, ticks)
}

func TestCorruptionInALaterSegmentDoesNotAffectTimestampLookups(t *testing.T) {
	t.Parallel()
	l := openTicking(t, openDir(t, DirOptions{}), ticks)
	l.roll()
	second := l.roll()
	damageHeader(t, l, second, second.baseOffset)
	checkFirstSegment(t, l, ticks)
}
