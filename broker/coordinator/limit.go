package coordinator

import (
	"fmt"
	"log/slog"
	"sync"
	"time"

	"millrace/net/fair"
)

// Limit is a fair.Limit that all shards of a coordinator share. It logs refusals. Any goroutine may call it, also under
// the lock of a shard.
type Limit struct {
	Name   string // for messages; the config that sets Size, if there is one
	Size   int64
	Logger *slog.Logger

	mu       sync.Mutex
	users    fair.Limit
	logged   map[fair.User]bool // since logStart
	logStart time.Time
}

// A refusal is logged once in each logInterval for a user, and for at most maxLoggedUsers users.
const (
	logInterval    = time.Minute
	maxLoggedUsers = 20
)

// Holding is the part of a Limit that one object holds. The object's lock guards it. The zero value holds nothing.
type Holding struct {
	User   fair.User
	Amount int64
}

// Grow adds n to h and makes u its holder, provided that u's share has room for that and for spare more. Otherwise it
// changes nothing and returns an error that names the limit.
func (l *Limit) Grow(h *Holding, u fair.User, n, spare int64) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	moved := int64(0)
	if h.User != u {
		moved = h.Amount
		l.users.Release(h.User, moved)
	}
	verdict := l.users.Check(u, moved+n+spare, l.Size)
	if verdict != fair.Granted {
		l.add(h.User, moved)
		return l.refuse(u, verdict)
	}
	l.add(u, moved+n)
	*h = Holding{u, h.Amount + n}
	return nil
}

// Set replaces h with next, even beyond the limit. It is for state that exists already, and for releasing.
func (l *Limit) Set(h *Holding, next Holding) {
	if *h == next {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	kept := int64(0)
	if h.User == next.User {
		kept = min(h.Amount, next.Amount)
	}
	l.users.Release(h.User, h.Amount-kept)
	l.add(next.User, next.Amount-kept)
	*h = next
}

// Release gives back all that h holds.
func (l *Limit) Release(h *Holding) { l.Set(h, Holding{User: h.User}) }

// Held returns how much u holds.
func (l *Limit) Held(u fair.User) int64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.users.Held(u)
}

// Total returns how much all users hold.
func (l *Limit) Total() int64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.users.Total()
}

func (l *Limit) add(u fair.User, n int64) {
	if n > 0 {
		l.users.Add(u, n, l.Size)
	}
}

func (l *Limit) refuse(u fair.User, verdict fair.Verdict) error {
	if time.Since(l.logStart) >= logInterval {
		l.logStart, l.logged = time.Now(), map[fair.User]bool{}
	}
	if !l.logged[u] && len(l.logged) < maxLoggedUsers {
		l.logged[u] = true
		l.Logger.Warn("refusing a request because a limit or the user's share of it is used up", "limit", l.Name,
			"size", l.Size, "used", l.users.Total(), "user", TruncateForLog(u.String()), "held", l.users.Held(u))
	}
	if verdict == fair.OverShare {
		return fmt.Errorf("%s has used up its share of %s (%d)", u, l.Name, l.Size)
	}
	return fmt.Errorf("%s (%d) is used up", l.Name, l.Size)
}

// EncodeUser returns the form in which records store the holder of some state: a byte that is 1 for a principal and 0
// for an address, and then the name.
func EncodeUser(u fair.User) []byte {
	if u.Authenticated {
		return append([]byte{1}, u.Name...)
	}
	return append([]byte{0}, u.Name...)
}

// DecodeUser reverses EncodeUser. Without a name, the result is fair.Node.
func DecodeUser(b []byte) fair.User {
	if len(b) < 2 {
		return fair.Node
	}
	return fair.User{Name: string(b[1:]), Authenticated: b[0] == 1}
}
