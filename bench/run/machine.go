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
)

// describeMachine returns a one-line description of the machine and of the disk that holds dir. It takes about five seconds.
func describeMachine(dir string) string {
	s := fmt.Sprintf("%s, %.0f GiB of memory, %s", proc.DescribeMachine(), float64(memoryMiB())/1024, runtime.Version())
	diskMBPerS, ms, err := probeDisk(dir, 1<<30)
	if err != nil {
		return s + fmt.Sprintf("; failed to measure the disk: %v", err)
	}
	return s + fmt.Sprintf(". The disk's limit for one durable writer: %.0f MB/s; 4 KiB take %.2f ms (p50) and %.2f ms (p99)",
		diskMBPerS, ms["p50"], ms["p99"])
}

func memoryMiB() uint64 {
	var info unix.Sysinfo_t
	_ = unix.Sysinfo(&info) // fails only for a bad address
	return uint64(info.Totalram) * uint64(info.Unit) >> 20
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
