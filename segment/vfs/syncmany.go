package vfs

import (
	"errors"
	"fmt"
	"sync"

	"golang.org/x/sys/unix"
)

const (
	// parallelism is how many calls Parallel runs at once. Each usually syncs a file, a directory or a log, and the disk
	// merges concurrent flushes.
	parallelism = 16
	// MaxSingleSyncs is the largest number of files that are synced one by one. For more, the whole file system is
	// synced: that may also write the dirty data of other programs, but costs only one flush.
	MaxSingleSyncs = 64
)

// Parallel calls f for each i from 0 to n-1, with a bounded number of calls in flight. It waits for all calls, and joins their
// errors.
func Parallel(n int, f func(i int) error) error {
	errs := make([]error, n)
	slots := make(chan struct{}, parallelism)
	var wg sync.WaitGroup
	for i := range n {
		slots <- struct{}{}
		wg.Go(func() {
			errs[i] = f(i)
			<-slots
		})
	}
	wg.Wait()
	return errors.Join(errs...)
}

// PreferSyncfs reports whether n files should be made durable by one sync of their file system. That is safe only if the
// kernel reports the errors of such a sync.
func PreferSyncfs(fs FS, n int) bool { return n > MaxSingleSyncs && fs.SyncfsReportsErrors() }

// kernelReportsSyncfsErrors reports whether syncfs(2) returns all errors. It has returned write-back errors since
// Linux 5.8, and errors of the file system's own flush since 5.17.
var kernelReportsSyncfsErrors = sync.OnceValue(func() bool {
	var u unix.Utsname
	return unix.Uname(&u) == nil && atLeastLinux517(unix.ByteSliceToString(u.Release[:]))
})

// atLeastLinux517 reports whether a kernel release, such as "6.1.0-13-amd64", is 5.17 or later.
func atLeastLinux517(release string) bool {
	var major, minor int
	if _, err := fmt.Sscanf(release, "%d.%d", &major, &minor); err != nil {
		return false
	}
	if major == 5 {
		return minor >= 17
	}
	return major > 5
}
