package main

import (
	"crypto/rand"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"time"

	"golang.org/x/sys/unix"

	"millrace/bench/load/pace"
	"millrace/bench/load/proc"
)

// describeMachine returns a one-line description of the machine and of the disk that holds dir, and that disk's
// speed.
func describeMachine(dir string) (text string, diskMBPerS float64) {
	s := proc.DescribeMachine() + ", " + runtime.Version()
	disk, diskMBPerS, err := describeDisk(dir)
	if err != nil {
		return s + fmt.Sprintf("; failed to measure the disk: %v", err), 0
	}
	return s + "; " + disk, diskMBPerS
}

// describeDisk measures durable direct writes without a broker, which takes about five seconds. The cost of a flush
// varies widely between disks, and limits every broker that flushes before it acknowledges.
func describeDisk(dir string) (text string, mbPerS float64, err error) {
	const large, small, fileBytes = 4 << 20, 4 << 10, 1 << 30
	path := filepath.Join(dir, "flush-probe")
	f, err := os.OpenFile(path, os.O_CREATE|os.O_RDWR|os.O_TRUNC|unix.O_DIRECT|unix.O_DSYNC, 0o644)
	if err != nil {
		return "", 0, err
	}
	defer unix.Sync() // free the blocks before the first measurement
	defer os.Remove(path)
	defer f.Close()
	if err := unix.Fallocate(int(f.Fd()), 0, 0, fileBytes); err != nil {
		return "", 0, err
	}
	mem, err := unix.Mmap(-1, 0, large, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_ANON|unix.MAP_PRIVATE)
	if err != nil {
		return "", 0, err
	}
	defer unix.Munmap(mem)
	_ = unix.Madvise(mem, unix.MADV_HUGEPAGE)
	rand.Read(mem) // some devices do not write zeros

	begun, written := time.Now(), int64(0)
	for ; written < fileBytes && time.Since(begun) < 2*time.Second; written += large {
		if _, err := f.WriteAt(mem, written); err != nil {
			return "", 0, err
		}
	}
	mbPerS = float64(written) / 1e6 / time.Since(begun).Seconds()

	// Overwrite blocks that were written before, as the journal does.
	var times []time.Duration
	paced := pace.Pace{Start: time.Now(), Rate: 1000}
	for i := int64(0); i == 0 || time.Since(paced.Start) < 3*time.Second; i++ {
		paced.Await(i)
		begun := time.Now()
		if _, err := f.WriteAt(mem[:small], i*small%written); err != nil {
			return "", 0, err
		}
		times = append(times, time.Since(begun))
	}
	slices.Sort(times)
	ms := func(permille int) float64 { return times[len(times)*permille/1000].Seconds() * 1000 }
	return fmt.Sprintf("sequential durable writes: %.0f MB/s with 4 MiB writes; 4 KiB writes at 1,000/s take p50 %.2f ms, p99 %.2f, p99.9 %.2f",
		mbPerS, ms(500), ms(990), ms(999)), mbPerS, nil
}
