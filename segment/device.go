package segment

import (
	"path/filepath"

	"golang.org/x/sys/unix"

	"millrace/segment/iosched"
	"millrace/segment/space"
)

// Device is what the log dirs on one file system share: the scheduler that keeps background I/O from delaying commits, and
// the accounting of free space. Each kind of background I/O waits in its own queue of the scheduler, so that one kind
// cannot hold up another.
type Device struct {
	scheduler iosched.Scheduler

	reads        *iosched.Queue // loads records into the page cache for consumers, and for uploads to tiered storage
	replicaReads *iosched.Queue // loads records into the page cache for followers, and for moves between log dirs
	scrubs       *iosched.Queue // reads segments to find corruption
	deletions    *iosched.Queue // truncates and removes deleted files

	space   space.FileSystem
	numDirs int64 // number of log dirs on the file system; set by Devices
}

func newDevice() *Device {
	d := &Device{}
	d.reads, d.replicaReads = d.NewQueue(), d.NewQueue()
	d.scrubs, d.deletions = d.NewQueue(), d.NewQueue()
	return d
}

// NewQueue returns a queue for further background work on the device.
func (d *Device) NewQueue() *iosched.Queue { return d.scheduler.NewQueue() }

// Devices takes the absolute paths of a node's log dirs, and returns the Device of each, for use as DirOptions.Device. Paths on
// the same file system get the same Device. A log dir that does not exist yet is on the file system of its nearest parent that does.
func Devices(paths []string) []*Device {
	devices := make([]*Device, len(paths))
	byNumber := map[uint64]*Device{} // by the device number of the file system
	for i, path := range paths {
		var st unix.Stat_t
		// Walk up to the nearest path that exists. The root is its own parent, which ends the loop.
		for unix.Stat(path, &st) != nil && path != filepath.Dir(path) {
			path = filepath.Dir(path)
		}
		if byNumber[st.Dev] == nil {
			byNumber[st.Dev] = newDevice()
		}
		devices[i] = byNumber[st.Dev]
		devices[i].numDirs++
	}
	return devices
}

// Device returns the file system of the log dir. The log dirs that share one return the same pointer.
func (d *Dir) Device() *Device { return d.opts.Device }
