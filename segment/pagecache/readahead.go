package pagecache

import (
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"
)

// LongReadAhead is the smallest device read-ahead, in KiB, at which sending from a huge page makes the kernel read the
// following ones by itself. Those reads bypass the limit of one large read at a time.
const LongReadAhead = blockSize >> 10

// ReadAhead is the read-ahead setting of a block device.
type ReadAhead struct {
	KiB     uint64 // 0 if unknown
	Setting string // path of the sysfs file with the setting
}

// ReadAheadOf returns the read-ahead of the device that holds dir.
func ReadAheadOf(dir string) (a ReadAhead) {
	var st unix.Stat_t
	if unix.Stat(dir, &st) != nil {
		return a
	}
	device, err := filepath.EvalSymlinks(fmt.Sprintf("/sys/dev/block/%d:%d", unix.Major(st.Dev), unix.Minor(st.Dev)))
	if err != nil {
		return a // a file system without a device, or with several
	}
	for _, d := range []string{device, filepath.Dir(device)} { // a partition uses the setting of its parent device
		setting := filepath.Join("/sys/block", filepath.Base(d), "queue/read_ahead_kb")
		if b, err := os.ReadFile(setting); err == nil {
			a.KiB, _ = strconv.ParseUint(strings.TrimSpace(string(b)), 10, 64)
			a.Setting = setting
			break
		}
	}
	return a
}
