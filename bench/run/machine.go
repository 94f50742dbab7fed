package main

import (
	"bytes"
	"crypto/rand"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"millrace/bench/internal/pace"
)

// describeMachine is what a reader needs to know to place the figures.
func describeMachine(dir string) string {
	var u unix.Utsname
	_ = unix.Uname(&u)
	kernel := string(bytes.TrimRight(u.Release[:], "\x00"))
	s := fmt.Sprintf("%d CPUs, %s, Linux %s, %s", runtime.NumCPU(), cpuModel(), kernel, runtime.Version())
	disk, err := describeDisk(dir)
	if err != nil {
		return s + fmt.Sprintf("; the disk could not be measured (%v)", err)
	}
	return s + "; " + disk
}

func cpuModel() string {
	info, _ := os.ReadFile("/proc/cpuinfo")
	for line := range strings.Lines(string(info)) {
		if name, value, ok := strings.Cut(line, ":"); ok && strings.TrimSpace(name) == "model name" {
			return strings.TrimSpace(value)
		}
	}
	return runtime.GOARCH
}

// describeDisk says what the disk makes of durable direct writes with no broker in between: a flush costs little on some disks and much
// on others, and whoever flushes before the acknowledgement is bound by it. It takes about five seconds.
func describeDisk(dir string) (string, error) {
	const large, small, fileBytes = 4 << 20, 4 << 10, 1 << 30
	path := filepath.Join(dir, "flush-probe")
	f, err := os.OpenFile(path, os.O_CREATE|os.O_RDWR|os.O_TRUNC|unix.O_DIRECT|unix.O_DSYNC, 0o644)
	if err != nil {
		return "", err
	}
	defer unix.Sync() // the blocks are given back before anybody is measured
	defer os.Remove(path)
	defer f.Close()
	if err := unix.Fallocate(int(f.Fd()), 0, 0, fileBytes); err != nil {
		return "", err
	}
	mem, err := unix.Mmap(-1, 0, large, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_ANON|unix.MAP_PRIVATE)
	if err != nil {
		return "", err
	}
	defer unix.Munmap(mem)
	_ = unix.Madvise(mem, unix.MADV_HUGEPAGE)
	rand.Read(mem) // some devices do not write zeros

	begun, written := time.Now(), int64(0)
	for ; written < fileBytes && time.Since(begun) < 2*time.Second; written += large {
		if _, err := f.WriteAt(mem, written); err != nil {
			return "", err
		}
	}
	mbPerS := float64(written) / 1e6 / time.Since(begun).Seconds()

	// Over blocks that were written before, as a journal's are.
	var times []time.Duration
	paced := pace.Pace{Start: time.Now(), Rate: 1000}
	for i := int64(0); i == 0 || time.Since(paced.Start) < 3*time.Second; i++ {
		paced.Await(i)
		begun := time.Now()
		if _, err := f.WriteAt(mem[:small], i*small%written); err != nil {
			return "", err
		}
		times = append(times, time.Since(begun))
	}
	slices.Sort(times)
	ms := func(permille int) float64 { return times[len(times)*permille/1000].Seconds() * 1000 }
	return fmt.Sprintf("bare durable writes, one at a time: %.0f MB/s in pieces of 4 MiB; 4 KiB at 1,000/s take p50 %.2f ms, p99 %.2f, p99.9 %.2f",
		mbPerS, ms(500), ms(990), ms(999)), nil
}
