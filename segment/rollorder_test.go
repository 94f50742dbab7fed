package segment_test

import (
	"path/filepath"
	"testing"
	"time"

	"millrace/net/runtest"
	"millrace/segment/segmenttest"
)

// The end of a segment is written back from the journal before later segments are sealed, however fast they roll.
func TestRolledSegmentIsWrittenBeforeLaterOnesAreSealed(t *testing.T) {
	runtest.SkipIfShort(t)
	t.Parallel()
	onEach(t, func(t *testing.T, h *harness) {
		disk := segmenttest.NewDisk()
		h.opts.Disk = disk
		h.opts.JournalBytes = 16 << 10 // takes the small batch only
		h.cfg.SegmentBytes = 100_000
		d := h.open()
		l := h.log(d, "t")
		l.append(build(t, 1, 1000, h.nowMs()))
		l.settle()
		disk.Hold()
		l.append(build(t, 1, 1000, h.nowMs()))
		for range 20 {
			l.append(build(t, 1, 99_500, h.nowMs()))
		}
		for named := 0; named < 21; time.Sleep(time.Millisecond) {
			files, err := filepath.Glob(filepath.Join(h.path, "t-0", "0*.log"))
			if err != nil {
				t.Fatal(err)
			}
			named = len(files)
		}
		time.Sleep(20 * time.Millisecond) // nothing tells when the writer knows; sooner the test passes without having tested anything
		disk.Resume()
		l.settle()
		if err := d.Close(); err != nil {
			t.Fatal(err)
		}
		if n := len(h.log(h.open(), "t").contents()); n != 22 {
			t.Errorf("%d batches", n)
		}
	})
}
