package segment

import (
	"errors"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"millrace/segment/batch"
)

// scrubWith fills a segment with copies of b and scrubs it, reading as pread does.
func scrubWith(t *testing.T, segmentBytes int32, b batch.Batch, pread func(fd int, b []byte, off int64) (int, error)) (*segmentScrub, error) {
	t.Helper()
	c := unlimited
	c.SegmentBytes = segmentBytes
	l := openLog(t, openDir(t, DirOptions{}), "t", c)
	for range int(segmentBytes)/len(b) + 1 {
		if _, err := l.Append(b, 0); err != nil {
			t.Fatal(err)
		}
	}
	for len(l.sealedSegments()) == 0 {
		time.Sleep(time.Millisecond)
	}
	pass := &segmentScrub{log: l, seg: l.sealedSegments()[0]}
	if opened, err := pass.open(func(int64) bool { return true }); err != nil || !opened {
		t.Fatal(pass, err)
	}
	defer pass.Scanner.Close()
	pass.Scanner.Pread = pread
	return pass, pass.Run()
}

// A sector that the disk cannot read any more costs the batches that lie in it, and nothing else.
func TestUnreadableSectorCountsAsCorruption(t *testing.T) {
	const sector = 5 * blockSize
	b := oneRecord(t, 3000)
	pass, err := scrubWith(t, 64<<10, b, func(fd int, b []byte, off int64) (int, error) {
		if off <= sector && sector < off+int64(len(b)) {
			return 0, unix.EIO
		}
		return unix.Pread(fd, b, off)
	})
	size := int64(len(b))
	first, behind := sector/size, (sector+blockSize-1)/size+1
	want := badRange{From: first * size, To: behind * size, FromOffset: first, ToOffset: behind}
	if err != nil || len(pass.Found) != 1 || pass.Found[0] != want {
		t.Errorf("damage %+v, %v; want %+v", pass.Found, err, want)
	}
}

// If the whole disk is unreadable, nothing shows that its data is corrupt.
func TestUnreadableDiskIsNotReportedAsCorruption(t *testing.T) {
	pass, err := scrubWith(t, 8<<20, oneRecord(t, 1<<20), func(int, []byte, int64) (int, error) { return 0, unix.EIO })
	if !errors.Is(err, unix.EIO) || len(pass.Found) > 0 {
		t.Errorf("damage %+v, %v", pass.Found, err)
	}
}

// On a missing disk, a small segment looks like a few bad sectors. Marking it corrupt would make consumers skip good records.
func TestMissingDiskDoesNotMarkSmallSegmentsCorrupt(t *testing.T) {
	c := unlimited
	c.SegmentBytes = 8000
	d := openDir(t, DirOptions{})
	l := openLog(t, d, "t", c)
	for range 4 {
		if _, err := l.Append(oneRecord(t, 3000), 0); err != nil {
			t.Fatal(err)
		}
	}
	for len(l.sealedSegments()) == 0 {
		time.Sleep(time.Millisecond)
	}
	preadFile = func(int, []byte, int64) (int, error) { return 0, unix.EIO }
	defer func() { preadFile = unix.Pread }()
	d.scrubber.scrub(l, l.sealedSegments()[0])
	if d.Stats().CorruptRanges.Load() != 0 {
		t.Errorf("%d damaged ranges", d.Stats().CorruptRanges.Load())
	}
}
