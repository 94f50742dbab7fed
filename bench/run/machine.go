package main

import (
	"crypto/rand"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"time"

	"golang.org/x/sys/unix"

	"millrace/bench/load/histogram"
	"millrace/bench/load/pace"
	"millrace/bench/load/proc"
	"millrace/bench/load/result"
)

// describeMachine returns a one-line description of the machine and of the disk that holds dir. It takes about five seconds.
func describeMachine(dir string) string {
	s := proc.DescribeMachine() + ", " + runtime.Version()
	diskMBPerS, ms, err := probeDisk(dir, 1<<30)
	if err != nil {
		return s + fmt.Sprintf("; failed to measure the disk: %v", err)
	}
	return s + fmt.Sprintf("; sequential durable writes: %.0f MB/s with 4 MiB writes; 4 KiB writes at 1,000/s take p50 %.2f ms, p99 %.2f, p99.9 %.2f",
		diskMBPerS, ms["p50"], ms["p99"], ms["p99.9"])
}

// bareWrite is the contender in the rows of durable writes without a broker.
const bareWrite = "bare-write"

// nearBareWrite is the goal for the median end-to-end latency of one node, in milliseconds.
var nearBareWrite = goal{factor: 1, than: bareWrite, plus: 0.15}

// keepBareWrite records the latency of small durable writes as a round of a latency trial.
func (b *bench) keepBareWrite(t trial, round int) error {
	_, ms, err := probeDisk(b.o.dir, 16<<20)
	if err != nil {
		return fmt.Errorf("measure the disk: %w", err)
	}
	return b.keep(t, &peer{contender: contender{name: bareWrite}}, round)(result.Phase{Phase: "e2e", Partitions: 1, Rate: pacedRate, E2EMs: ms})
}

// probeDisk measures durable direct writes without a broker: the speed of large ones that fill a file, and the latency
// quantiles of small ones. The cost of a flush varies widely between disks, and limits every broker that flushes before it
// acknowledges.
func probeDisk(dir string, fileBytes int64) (mbPerS float64, smallMs map[string]float64, err error) {
	const large, small = 4 << 20, 4 << 10
	path := filepath.Join(dir, "flush-probe")
	f, err := os.OpenFile(path, os.O_CREATE|os.O_RDWR|os.O_TRUNC|unix.O_DIRECT|unix.O_DSYNC, 0o644)
	if err != nil {
		return 0, nil, err
	}
	defer unix.Sync() // free the blocks before the next measurement
	defer os.Remove(path)
	defer f.Close()
	if err := unix.Fallocate(int(f.Fd()), 0, 0, fileBytes); err != nil {
		return 0, nil, err
	}
	mem, err := unix.Mmap(-1, 0, large, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_ANON|unix.MAP_PRIVATE)
	if err != nil {
		return 0, nil, err
	}
	defer unix.Munmap(mem)
	_ = unix.Madvise(mem, unix.MADV_HUGEPAGE)
	rand.Read(mem) // some devices do not write zeros

	begun, written := time.Now(), int64(0)
	for ; written < fileBytes && time.Since(begun) < 2*time.Second; written += large {
		if _, err := f.WriteAt(mem, written); err != nil {
			return 0, nil, err
		}
	}
	mbPerS = float64(written) / 1e6 / time.Since(begun).Seconds()

	// Overwrite blocks that were written before, as the journal does.
	var times histogram.Histogram
	schedule := pace.Pace{Start: time.Now(), Rate: pacedRate}
	for i := int64(0); i == 0 || time.Since(schedule.Start) < 3*time.Second; i++ {
		schedule.Await(i)
		begun := time.Now()
		if _, err := f.WriteAt(mem[:small], i*small%written); err != nil {
			return 0, nil, err
		}
		times.Add(time.Since(begun))
	}
	return mbPerS, times.Millis(), nil
}
