package slab

import (
	"time"

	"golang.org/x/sys/unix"
)

// A huge page saves a quarter of the CPU of copying in and writing out (fewer misses, one page to pin for the kernel instead of 512). But
// the append that touches it first waits, with its event loop, until all of it is cleared: 4 to 5 ms where a hypervisor has to find the
// memory too. So chunks have small pages until so much is written that the CPU matters.

// briskChunk is the time within which ChunkSize bytes of slabs have to be taken for huge pages to be worth it: some 40 MB/s.
const briskChunk = 50 * time.Millisecond

// demand is how fast slabs are taken. Guarded by Pool.mu.
type demand struct {
	since time.Time
	bytes int  // taken since
	brisk bool // the ChunkSize before them went within briskChunk
}

// count takes in a slab of n bytes.
func (d *demand) count(n int) {
	if d.bytes += n; d.bytes >= ChunkSize {
		now := time.Now()
		*d = demand{since: now, brisk: now.Sub(d.since) < briskChunk}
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
func (m *mapping) collapse() { _ = unix.Madvise(m.mem, unix.MADV_COLLAPSE) }
