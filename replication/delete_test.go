package replication

import (
	"strings"
	"sync/atomic"
	"testing"

	"golang.org/x/sys/unix"

	"millrace/replication/isr"
	"millrace/segment"
)

// fullDisk has no space for the directory entry of a new segment.
type fullDisk struct {
	segment.RealDisk
	full *atomic.Bool
}

func (d fullDisk) Rename(from, to string) error {
	if d.full.Load() && strings.HasSuffix(to, ".log") {
		return unix.ENOSPC
	}
	return d.RealDisk.Rename(from, to)
}

func TestADeletionEndsATruncationThatWaitsForDiskSpace(t *testing.T) {
	disk := fullDisk{full: new(atomic.Bool)}
	p := openIn(t, loneNode(t, NodeOptions{}), openDir(t, segment.DirOptions{Disk: disk}), ledBy(1, 1, 1))
	defer disk.full.Store(false)
	value := strings.Repeat("x", 9<<20) // two do not fit in a segment
	produce(t, p, isr.AcksAll, value)
	disk.full.Store(true)
	start(t, p, record(t, value), isr.AcksAll)

	// As cutLog does, but the locks are known to be held before the deletion begins.
	truncated, deleted := make(result, 1), make(result, 1)
	p.changes.lock()
	go func() {
		defer p.changes.unlock()
		truncated <- p.Log().Truncate(1)
	}()
	go func() { deleted <- Delete([]*Partition{p})[0] }()
	must(t, deleted.await(t))
	wantErr(t, truncated.await(t), segment.ErrClosed)
}
