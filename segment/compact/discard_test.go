package compact

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"millrace/segment"
	"millrace/segment/deleter"
)

// removalDisk sends the size of each rewritten segment file that is removed.
type removalDisk struct {
	segment.RealDisk
	removed chan int64
}

func (d removalDisk) Remove(path string) error {
	if info, err := os.Stat(path); err == nil && strings.HasSuffix(path, ".log"+cleaned) {
		d.removed <- info.Size()
	}
	return d.RealDisk.Remove(path)
}

// A file system that frees a large file at once stalls all commits on its disk.
func TestARewriteThatChangesNothingIsDeletedInSmallSteps(t *testing.T) {
	h := newHarness(t, "buffered", filepath.Join(t.TempDir(), "log"))
	disk := removalDisk{removed: make(chan int64, 100)}
	h.opts.Disk, h.opts.SlabBytes, h.cfg.SegmentBytes = disk, 32<<20, 32<<20
	h.open()
	for key := range 20 {
		h.say(fmt.Sprint(key, "=", strings.Repeat("v", 512<<10)))
	}
	h.roll(h.parse("last=1"))
	h.compact()
	if size := <-disk.removed; size > deleter.StepBytes {
		t.Errorf("a file of %d bytes was removed at once", size)
	}
}
