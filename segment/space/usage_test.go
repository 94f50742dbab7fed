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

func TestAFullXFSIsNotShortOfInodes(t *testing.T) {
	for st, want := range map[unix.Statfs_t]bool{
		{Type: unix.EXT4_SUPER_MAGIC, Files: 104, Ffree: 94}:              true,
		{Type: unix.XFS_SUPER_MAGIC, Files: 104, Ffree: 94, Bfree: 5}:     false,
		{Type: unix.XFS_SUPER_MAGIC, Files: 9000, Ffree: 94, Bfree: 5000}: true, // inodes have reached imaxpct
		{Type: unix.BTRFS_SUPER_MAGIC}:                                    false,
	} {
		if got := space.LimitsInodes(&st); got != want {
			t.Errorf("file system %#x: got %v, want %v", st.Type, got, want)
		}
	}
}
