package speed

import (
	"os"
	"testing"
	"testing/synctest"
	"time"

	"golang.org/x/sys/unix"

	"millrace/segment/vfs"
)

func TestOnlyFastOperationsRunInParallel(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for slow, want := range map[time.Duration]float64{time.Millisecond: 1, time.Minute: maxParallel} {
			got, err := Rate(t.Context(), 1000, slow, func() error { <-time.After(time.Second); return nil })
			if err != nil || got > want || got < 0.95*want {
				t.Errorf("got %v operations per second and %v, want %v", got, err, want)
			}
		}
	})
}

func TestAFileHasNoNameAndDoesNotGrow(t *testing.T) {
	dir := t.TempDir()
	f, err := Create(dir, vfs.BlockSize, 2)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	if _, err := Rate(t.Context(), 5, time.Minute, f.WriteBlock); err != nil {
		t.Fatal(err)
	}
	var stat unix.Stat_t
	_ = unix.Fstat(f.fd, &stat)
	if names, _ := os.ReadDir(dir); len(names) > 0 || stat.Size != 2*vfs.BlockSize {
		t.Errorf("the directory has %v, and the file has %d bytes", names, stat.Size)
	}
}
