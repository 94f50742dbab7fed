package space

import (
	"sync"
	"sync/atomic"
)

// FileSystem is what the Managers of the log dirs on one file system share. The zero value is ready to use.
type FileSystem struct {
	// mu is held exclusively while a reserve is released or restored. An allocation whose priority may not use a reserve
	// holds mu shared. A reserve therefore cannot be released while such an allocation is in flight and could take the
	// space.
	mu sync.RWMutex

	released atomic.Int64  // the number of log dirs whose reserve does not exist
	failures atomic.Uint64 // counts the operations that failed for lack of space; see Manager.NoteFull

	keepsHeadroom atomic.Bool  // a log dir needs headroom; see Manager.KeepHeadroom
	allocating    atomic.Int64 // bytes of the allocations in progress, which the file system may not show yet
}
