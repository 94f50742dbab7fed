package slab

import (
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"
)

// A huge page saves a quarter of the CPU of copying in and writing out (fewer misses, one page to pin for the kernel instead of 512). But
// the append that touches it first waits, with its event loop, until all of it is cleared: 4 to 5 ms where a hypervisor has to find the
// memory too. So chunks have small pages until so much is written that the CPU matters.

// Huge pages are worth it where briskBytes are filled within briskTime: some 40 MB/s.
const (
	highThroughputBytes = 4 << 20
	throughputWindow    = 100 * time.Millisecond
)

// throughput is how fast slabs are filled. How fast they are taken would not tell: logs with the same load take theirs at the same time.
type throughput struct {
	bytes atomic.Int64 // since the last verdict

	// Guarded by Pool.mu.
	since time.Time
	high  bool
}

// Filled says that n bytes were put into slabs.
func (p *Pool) Filled(n int) { p.throughput.bytes.Add(int64(n)) }

// update renews brisk, if there is enough to go by.
func (d *throughput) update() {
	if took := time.Since(d.since); took >= throughputWindow || d.bytes.Load() >= highThroughputBytes {
		d.high = float64(d.bytes.Swap(0))/highThroughputBytes >= float64(took)/float64(throughputWindow)
		d.since = time.Now()
	}
}

// advise asks for a huge page or for small ones. Without support for huge pages this does nothing.
func (m *mapping) advise(huge bool) {
	advice := unix.MADV_NOHUGEPAGE
	if huge {
		advice = unix.MADV_HUGEPAGE
	}
	_ = unix.Madvise(m.mem, advice)
	m.huge = huge
}

// collapse makes a huge page of small ones, with what is in them, which takes as long as the first touch of a new one. Where that fails
// (before Linux 6.1, or while the disk reads from them) the kernel does it in its own time.
func (m *mapping) collapse() {
	if hugePagesAllowed() {
		_ = unix.Madvise(m.mem, unix.MADV_COLLAPSE)
	}
}

// hugePagesAllowed says that the operator has not turned them off, which MADV_COLLAPSE would not heed.
var hugePagesAllowed = sync.OnceValue(func() bool {
	setting, err := os.ReadFile("/sys/kernel/mm/transparent_hugepage/enabled")
	return err == nil && !strings.Contains(string(setting), "[never]")
})
