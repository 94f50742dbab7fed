package slab

import (
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"
)

// A huge page saves a quarter of the CPU time for copying data in and writing it out: there are fewer TLB misses, and
// the kernel pins one page instead of 512. But the append that first touches a huge page blocks its event loop until
// the whole page is cleared, which takes 4 to 5 ms under a hypervisor. Chunks therefore use small pages until
// throughput is high enough for the CPU time to matter.

// Huge pages are used when highThroughputBytes are appended within throughputWindow, which is about 40 MB/s.
const (
	highThroughputBytes = 4 << 20
	throughputWindow    = 100 * time.Millisecond
)

// throughput measures how fast slabs are filled. The allocation rate would be misleading, because logs with equal load
// all allocate at the same moment.
type throughput struct {
	bytes atomic.Int64 // appended since the last update

	// Guarded by Pool.mu.
	since time.Time
	high  bool
}

// Filled records that n bytes were copied into slabs.
func (p *Pool) Filled(n int) { p.throughput.bytes.Add(int64(n)) }

// update recomputes high once enough time has passed or enough bytes were appended.
func (d *throughput) update() {
	if took := time.Since(d.since); took >= throughputWindow || d.bytes.Load() >= highThroughputBytes {
		d.high = float64(d.bytes.Swap(0))/highThroughputBytes >= float64(took)/float64(throughputWindow)
		d.since = time.Now()
	}
}

// advise requests a huge page or small pages. It has no effect if the kernel does not support huge pages.
func (m *mapping) advise(huge bool) {
	advice := unix.MADV_NOHUGEPAGE
	if huge {
		advice = unix.MADV_HUGEPAGE
	}
	_ = unix.Madvise(m.mem, advice)
	m.huge = huge
}

// collapse replaces small pages with a huge page and keeps their content. This takes as long as first touching a new
// huge page. If it fails (before Linux 6.1, or during I/O on the pages), the kernel collapses them later.
func (m *mapping) collapse() {
	if hugePagesAllowed() {
		_ = unix.Madvise(m.mem, unix.MADV_COLLAPSE)
	}
}

// hugePagesAllowed reports whether transparent huge pages are enabled. MADV_COLLAPSE ignores that setting.
var hugePagesAllowed = sync.OnceValue(func() bool {
	setting, err := os.ReadFile("/sys/kernel/mm/transparent_hugepage/enabled")
	return err == nil && !strings.Contains(string(setting), "[never]")
})
