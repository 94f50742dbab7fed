// Package syswait blocks a goroutine in poll(2). The runtime's poller wakes a second thread for each event, and is not polled
// for up to 10 ms while all processors are busy.
package syswait

import (
	"time"

	"golang.org/x/sys/unix"

	"millrace/net/wait"
)

// Waiter waits for file descriptors. It belongs to one goroutine. The zero Waiter is ready for use.
type Waiter struct{ yielder wait.Yielder }

// Yield lets other goroutines run if that is due. A goroutine that stays busy without a Poll calls it regularly.
func (w *Waiter) Yield() { w.yielder.Yield(time.Now()) }

// Poll blocks until one of fds has an event, and sets their Revents.
func (w *Waiter) Poll(fds []unix.PollFd) error {
	w.Yield()
	for {
		if _, err := unix.Poll(fds, -1); err != unix.EINTR {
			return err
		}
	}
}
