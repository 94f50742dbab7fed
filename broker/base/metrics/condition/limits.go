//go:build linux

package condition

import (
	"errors"
	"slices"
	"time"

	"golang.org/x/sys/unix"

	"millrace/net/fair"
	"millrace/net/server"
)

// loopStuckAfter is how long an event loop may leave a task waiting.
const loopStuckAfter = time.Second

// CheckEventLoops finds event loops that do not run. It waits for up to loopStuckAfter.
func CheckEventLoops(l *List, s *server.Server) {
	if n := s.StuckLoops(loopStuckAfter); n > 0 {
		l.Add(New(Problem, EventLoopStuck,
			"%d event loops serve none of their connections; take a profile with `millrace profile`, and restart the node", n).IfLasting())
	}
}

// CheckOpenFiles finds that the process can open no file, or refuses connections to keep descriptors for its logs. A new
// descriptor has the lowest free number, which is what the listeners compare with limit.
func CheckOpenFiles(l *List, limit int) {
	fd, err := unix.Socket(unix.AF_UNIX, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC, 0)
	if err == nil {
		_ = unix.Close(fd) // nothing was written
	}
	if errors.Is(err, unix.EMFILE) || errors.Is(err, unix.ENFILE) || limit > 0 && fd >= limit {
		l.Add(New(Problem, OutOfFiles, "new connections are refused for lack of file descriptors; raise LimitNOFILE or ulimit -n"))
	}
}

// CheckRefusals finds that a connection limit has been reached in the last minute.
func CheckRefusals(l *List, last *server.Refusal) {
	if last != nil && time.Since(last.At) < time.Minute {
		l.Add(New(Warning, ConnectionsRefused,
			"connections of %.256s are refused (%v), and %.256s has the most; see the console's Clients page or run millrace client list --summary",
			last.User, last.Limit, last.Largest))
	}
}

// CheckStateLimits finds the limits on what the node keeps for clients that have refused a request in the last minute.
func CheckStateLimits(l *List, refusals ...[]fair.Refusal) {
	for _, last := range slices.Concat(refusals...) {
		if time.Since(last.At) < time.Minute {
			l.Add(New(Warning, LimitReached,
				"requests of %.256s are refused, because its share of %s is used up; delete what it no longer needs, or raise that limit or the memory limit",
				last.User, last.Limit).About(last.Limit))
		}
	}
}
