package pace

import (
	"time"

	"golang.org/x/sys/unix"
)

func sleepBriefly(d time.Duration) {
	ts := unix.NsecToTimespec(d.Nanoseconds())
	_ = unix.Nanosleep(&ts, nil) // after a signal, the caller sleeps again
}
