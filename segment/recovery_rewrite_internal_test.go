package segment

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"testing"

	"golang.org/x/sys/unix"

	"millrace/net/runtest"
	"millrace/segment/vfs"
)

// tally counts what a start does to the disk.
type tally struct {
	RealDisk
	full    bool // segments cannot be written, as where files are copied on write
	flushes atomic.Int64

	mu      sync.Mutex
	written map[string]int // bytes, by suffix
}

func (d *tally) WriteAt(fd int, b []byte, off int64) error {
	path, _ := os.Readlink(fmt.Sprintf("/proc/self/fd/%d", fd))
	if d.full && filepath.Ext(path) == logSuffix {
		return unix.ENOSPC
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	d.written[filepath.Ext(path)] += len(b)
	return d.RealDisk.WriteAt(fd, b, off)
}

func (d *tally) Fsync(fd int) error {
	d.flushes.Add(1)
	return d.RealDisk.Fsync(fd)
}

// stopUncleanly leaves a dir with all written, and nothing that says so.
func stopUncleanly(t *testing.T, d *Dir) (path string) {
	t.Helper()
	path = d.opts.Path
	err := errors.Join(d.Close(), os.Remove(filepath.Join(path, ".kafka_cleanshutdown")), os.Remove(filepath.Join(path, ".millrace_stopped")))
	if err != nil {
		t.Fatal(err)
	}
	return path
}

var redoConfig = LogConfig{
	SegmentBytes: 8 << 20, SegmentMs: 1 << 60, SegmentIndexBytes: 1 << 20, IndexIntervalBytes: 4096, RetentionMs: -1, RetentionBytes: -1,
	FlushMessages: 1 << 60,
}

func TestRecoveryRewritesOnlyWhatMayBeUnflushed(t *testing.T) {
	runtest.SkipIfShort(t)
	t.Parallel()
	const batches, recoveryPoint = 28, 5 // in two segments
	b := oneRecord(t, 512<<10)
	for _, c := range []struct {
		name       string
		durability Durability
		full       bool
		want       int
	}{
		{"flush, but maybe async until just before: all above the recovery point", Flush, false, (batches - recoveryPoint) * len(b)},
		{"async: all above the recovery point", Async, false, (batches - recoveryPoint) * len(b)},
		{"without space it starts all the same", Flush, true, 0},
	} {
		t.Run(c.name, func(t *testing.T) {
			d := openDir(t, DirOptions{})
			l := openLog(t, d, "t", redoConfig)
			for range batches {
				if _, err := l.Append(b, 0); err != nil {
					t.Fatal(err)
				}
				awaitDurable(t, l)
			}
			disk := &tally{full: c.full, written: map[string]int{}}
			d = openDir(t, DirOptions{Path: stopUncleanly(t, d), Disk: disk})
			d.recoveryPoints.Set("t", 0, recoveryPoint)
			cfg := redoConfig
			cfg.Durability = c.durability
			if end := openLog(t, d, "t", cfg).LogEndOffset(); end != batches {
				t.Errorf("ends at %d, want %d", end, batches)
			}
			disk.mu.Lock()
			defer disk.mu.Unlock()
			if w := disk.written; w[logSuffix] != c.want || w[offsetSuffix] == 0 || w[timeSuffix] == 0 {
				t.Errorf("written %v, want %d bytes of segments, and the indexes of the first", w, c.want)
			}
		})
	}
}

// oldKernel is a disk whose syncfs may hide errors.
type oldKernel struct{ Disk }

func (oldKernel) SyncfsReportsErrors() bool { return false }

func TestIdleLogsShareAFlushAfterACrashOnOldKernelsToo(t *testing.T) {
	runtest.SkipIfShort(t)
	t.Parallel()
	const logs = vfs.MaxSingleSyncs + 1
	d := openDir(t, DirOptions{})
	for i := range logs {
		appendDurably(t, openLog(t, d, fmt.Sprint("t", i), redoConfig), 0)
	}
	disk := &tally{written: map[string]int{}}
	d = openDir(t, DirOptions{Path: stopUncleanly(t, d), Disk: oldKernel{disk}})
	for i := range logs {
		openLog(t, d, fmt.Sprint("t", i), redoConfig)
	}
	if err := d.SyncRecovered(); err != nil {
		t.Fatal(err)
	}
	if n := disk.flushes.Load(); n >= logs {
		t.Errorf("%d flushes for %d idle logs", n, logs)
	}
}
