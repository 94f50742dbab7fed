package main

import (
	"fmt"
	"io"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"
)

// warnIfUnclean reports whether path is in a log dir that is in use or was not shut down cleanly, and if so writes a
// warning to w. The segment files of such a dir may lack the newest records.
func warnIfUnclean(w io.Writer, path string) bool {
	for dir, n := path, 0; n < 3; dir, n = filepath.Join(dir, ".."), n+1 {
		f, err := os.Open(filepath.Join(dir, ".lock"))
		if err != nil {
			continue
		}
		defer f.Close()
		const more = "the newest records may be only in the journal, and the ends of files may look corrupt"
		java := unix.Flock_t{Type: unix.F_RDLCK} // Kafka uses fcntl locks
		if unix.Flock(int(f.Fd()), unix.LOCK_SH|unix.LOCK_NB) != nil ||
			unix.FcntlFlock(f.Fd(), unix.F_OFD_GETLK, &java) == nil && java.Type != unix.F_UNLCK {
			fmt.Fprintf(w, "millrace: %s is in use by a broker: %s\n", path, more)
			return true
		} else if left, _ := os.ReadDir(filepath.Join(dir, ".journal")); len(left) > 0 {
			fmt.Fprintf(w, "millrace: %s was not shut down cleanly: until the next start, %s\n", path, more)
			return true
		}
		return false
	}
	return false
}
