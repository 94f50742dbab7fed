package space_test

import (
	"testing"

	"golang.org/x/sys/unix"

	"millrace/segment/space"
)

func TestBlocksSetAsideForRootDoNotCountAsUsed(t *testing.T) {
	// df prints 75 % for this file system.
	total, usable := space.Usage(&unix.Statfs_t{Bsize: 4096, Blocks: 1000, Bfree: 730, Bavail: 90})
	if total != 360*4096 || usable != 90*4096 {
		t.Errorf("%d of %d bytes are usable, want 90 of 360 blocks", usable, total)
	}
}
