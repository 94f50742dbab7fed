package fair

import (
	"fmt"
	"log/slog"
	"sync"
	"time"
)

// Ledger is a Limit with a name, a size and a lock of its own. It logs refusals. Any goroutine may call it.
type Ledger struct {
	Name   string // for messages; the config that sets Size, if there is one
	Size   int64
	Logger *slog.Logger

	mu     sync.Mutex
	users  Limit
	logged LogLimit[User]
	last   Refusal
}

// Refusal describes a call of Ledger.Grow that has failed.
type Refusal struct {
	At    time.Time
	User  User
	Limit string // the Name of the Ledger
}

// refusalLogRate limits the lines about refusals, by user.
var refusalLogRate = LogRate{Interval: time.Minute, Keys: 20, LinesPerKey: 1}

// Holding is the part of a Ledger that one object holds. The object's lock guards it. The zero value holds nothing.
type Holding struct {
	User   User
	Amount int64
}

// Grow adds n to h and makes u its holder, provided that u's share has room for that and for spare more. Otherwise it
// changes nothing and returns an error that names the limit.
func (l *Ledger) Grow(h *Holding, u User, n, spare int64) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	moved := int64(0)
	if h.User != u {
		moved = h.Amount
		l.users.Release(h.User, moved)
	}
	verdict := l.users.Check(u, moved+n+spare, l.Size)
	if verdict != Granted {
		l.add(h.User, moved)
		return l.refuse(u, verdict)
	}
	l.add(u, moved+n)
	*h = Holding{u, h.Amount + n}
	return nil
}

// Set replaces h with next, even beyond the limit. It is for state that exists already, and for releasing.
func (l *Ledger) Set(h *Holding, next Holding) {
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
func (l *Ledger) Release(h *Holding) { l.Set(h, Holding{User: h.User}) }

// Held returns how much u holds.
func (l *Ledger) Held(u User) int64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.users.Held(u)
}

// Room returns how much of u's share is unused. It is negative if u holds more than its share.
func (l *Ledger) Room(u User) int64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	return share(l.users.leftFor(u, l.Size)) - l.users.Held(u)
}

// Total returns how much all users hold.
func (l *Ledger) Total() int64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.users.Total()
}

// LastRefusal returns the latest Refusal, which is zero if there has been none.
func (l *Ledger) LastRefusal() Refusal {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.last
}

func (l *Ledger) add(u User, n int64) {
	if n > 0 {
		l.users.Add(u, n, l.Size)
	}
}

func (l *Ledger) refuse(u User, verdict Verdict) error {
	l.last = Refusal{time.Now(), u, l.Name}
	if _, ok := l.logged.Admit(refusalLogRate, u); ok {
		l.Logger.Warn("refusing a request because a limit or the user's share of it is used up", "limit", l.Name,
			"size", l.Size, "used", l.users.Total(), "user", fmt.Sprintf("%.256s", u), "held", l.users.Held(u))
	}
	if verdict == OverShare {
		return fmt.Errorf("%s has used up its share of %s (%d)", u, l.Name, l.Size)
	}
	return fmt.Errorf("%s (%d) is used up", l.Name, l.Size)
}
