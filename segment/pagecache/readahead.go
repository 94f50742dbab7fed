package pagecache

import (
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"
)

// LongReadAheadKiB is the smallest read-ahead setting of a device that is too long for this package. It is the size of one
// huge page, which is also that of this package's large reads. With such a setting, sendfile from one huge page makes the
// kernel read the following huge pages by itself. Those reads bypass Millrace's I/O scheduler (package iosched), and so defeat
// its limit of one large read at a time.
const LongReadAheadKiB = blockSize >> 10

// ReadAhead is the read-ahead setting of a block device.
type ReadAhead struct {
	KiB         uint64 // 0 if unknown
	SettingPath string // path of the sysfs file with the setting
}

// ReadAheadOf returns the read-ahead of the device that holds dir, or the zero value if it cannot be determined.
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
			a.SettingPath = setting
			break
		}
	}
	return a
}
