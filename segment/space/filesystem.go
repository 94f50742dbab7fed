package space

import (
	"sync"
	"sync/atomic"
)

// FileSystem is what the Managers of the log dirs on one file system share. The zero value is ready to use.
//
// Each log dir has a reserve: a preallocated file that is released, that is, removed, to make room for important writes on a
// full disk. Headroom is free space that producers must leave for the broker's own writes.
type FileSystem struct {
	// mu is held exclusively while a reserve is released or restored. An allocation whose priority is too low to use a
	// reserve holds mu shared. A reserve therefore cannot be released while such an allocation is in flight and could take
	// the freed space.
	mu sync.RWMutex

	releasedReserves atomic.Int64  // the number of log dirs whose reserve does not exist
	noSpaceFailures  atomic.Uint64 // counts the operations that failed for lack of space; see Manager.NoteFull

	keepsHeadroom   atomic.Bool  // at least one log dir needs headroom; see Manager.KeepHeadroom
	allocatingBytes atomic.Int64 // bytes of the allocations in progress, which the file system may not show yet
}
