package segment_test

import (
	"os"
	"testing"
	"time"
)

// Retention goes by the time of the file where records have no timestamp, or one in the future.
func TestRecoveryKeepsTheModificationTimeOfIdleSegments(t *testing.T) {
	h := inMemory(t)
	d := h.open()
	h.log(d, "t").append(build(t, 1, 1000, -1))
	if err := d.Close(); err != nil {
		t.Fatal(err)
	}
	h.log(h.open(), "t")
	h.crash()
	file, written := h.logFile("t", 0, ".log"), time.Unix(1_600_000_000, 0)
	if err := os.Chtimes(file, written, written); err != nil {
		t.Fatal(err)
	}
	h.log(h.open(), "t")
	fi, err := os.Stat(file)
	if err != nil {
		t.Fatal(err)
	}
	if !fi.ModTime().Equal(written) {
		t.Errorf("last written %v, want %v", fi.ModTime(), written)
	}
}
