package segment_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestTheLossOfTheOldestSegmentsIsNotTakenForRetention(t *testing.T) {
	t.Parallel()
	for _, how := range []string{"crash", "shutdown"} {
		t.Run(how, func(t *testing.T) {
			h := inMemory(t)
			stop := func(l *watched) {
				if how == "crash" {
					h.crash()
				} else if err := l.Dir().Close(); err != nil {
					t.Fatal(err)
				}
			}
			h.opts.Commit, h.cfg.SegmentBytes = "direct", 3000
			m, l := &writtenLog{}, h.log(h.open(), "t")
			for range 5 {
				m.append(l, build(t, 1, 1300, h.nowMs()))
			}
			if err := l.Dir().Close(); err != nil {
				t.Fatal(err)
			}
			stop(h.log(h.open(), "t"))
			files, _ := filepath.Glob(strings.TrimSuffix(h.logFile("t", 0, ".log"), "log") + "*")
			for _, f := range files {
				if err := os.Remove(f); err != nil {
					t.Fatal(err)
				}
			}
			for range 2 {
				l = h.log(h.open(), "t")
				if offset, damaged := l.FirstDamagedOffset(); !damaged || offset != 0 {
					t.Fatalf("damaged = %v from offset %d, want from 0", damaged, offset)
				}
				stop(l)
			}
			l = h.log(h.open(), "t")
			if err := l.ClearDamage(); err != nil {
				t.Fatal(err)
			}
			stop(l)
			if h.log(h.open(), "t").Damaged() {
				t.Error("the loss was reported again after it had been accepted")
			}
		})
	}
}
