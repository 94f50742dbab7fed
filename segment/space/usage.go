package space

import "golang.org/x/sys/unix"

// Usage returns the size of a file system, and how much of it an unprivileged process can still use. Free blocks that
// are set aside for root count toward neither, so the share in use is the one that df prints.
func Usage(st *unix.Statfs_t) (totalBytes, usableBytes int64) {
	used := st.Blocks - min(st.Bfree, st.Blocks)
	return int64(used+st.Bavail) * st.Bsize, int64(st.Bavail) * st.Bsize
}

// LimitsInodes reports whether the count of free inodes is a limit of its own, apart from the free space. It is not on a
// file system that reports no inodes at all. Nor is it on a nearly full XFS, which makes inodes from free blocks: a low
// count there only says that space is short.
func LimitsInodes(st *unix.Statfs_t) bool {
	followsSpace := st.Type == unix.XFS_SUPER_MAGIC && st.Ffree >= st.Bfree
	return st.Files != 0 && !followsSpace
}
