package fair

// Limit counts how much of a limit each user holds. The zero Limit is empty and ready for use. The size of the limit is
// an argument of the methods, because most limits are configs that can change at run time.
//
// A user's share is three quarters of what the other users leave, so some is left for the next user.
//
// A user who has not authenticated may also borrow what is free beyond that share, because the only client of a cluster
// without authentication expects the whole limit. Borrowed amounts do not reduce the shares of others. The total can
// therefore exceed the limit, by at most a quarter, until the borrower releases them.
//
// Node is bound only by the total.
type Limit struct {
	users map[User]holding
	total holding
}

type holding struct {
	held     int64 // including borrowed
	borrowed int64
}

// Verdict is the answer to a request for a part of a limit.
type Verdict int

const (
	Granted   Verdict = iota
	OverShare         // the user's share is used up, though the limit is not
	Exhausted         // the limit is used up
)

// Check reports whether u may take n more of a limit of the given size. It changes nothing.
func (l *Limit) Check(u User, n, size int64) Verdict {
	free := size - l.total.held
	switch {
	case u != Node && l.withinShare(u, n, size):
		return Granted
	case n > free:
		return Exhausted
	case u == Node, !u.Authenticated && l.total.borrowed+n <= size-share(size):
		return Granted
	}
	return OverShare
}

// share returns three quarters of n, rounded up. It does not overflow.
func share(n int64) int64 { return n - n/4 }

// withinShare reports whether u can take n more without borrowing.
func (l *Limit) withinShare(u User, n, size int64) bool {
	held, left := l.users[u].held, l.leftFor(u, size)
	return held+n <= share(left) || held == 0 && n <= left
}

// leftFor returns what the other users leave of the limit.
func (l *Limit) leftFor(u User, size int64) int64 {
	own := l.users[u]
	return size - (l.total.held - own.held - (l.total.borrowed - own.borrowed))
}

// Take is Check, followed by Add if the verdict is Granted.
func (l *Limit) Take(u User, n, size int64) Verdict {
	v := l.Check(u, n, size)
	if v == Granted {
		l.Add(u, n, size)
	}
	return v
}

// Add records that u holds n more, even beyond the limit. It is for what exists already, such as state loaded from a log.
// What exceeds u's share counts as borrowed, so a node that takes over u's state from another node still admits other
// users.
func (l *Limit) Add(u User, n, size int64) {
	if l.users == nil {
		l.users = map[User]holding{}
	}
	h := l.users[u]
	if u != Node && !l.withinShare(u, n, size) {
		h.borrowed += n
		l.total.borrowed += n
	}
	h.held += n
	l.total.held += n
	l.users[u] = h
}

// Release gives back n of what u holds.
func (l *Limit) Release(u User, n int64) {
	h := l.users[u]
	n = min(n, h.held)
	repaid := min(n, h.borrowed)
	h.held, h.borrowed = h.held-n, h.borrowed-repaid
	l.total.held, l.total.borrowed = l.total.held-n, l.total.borrowed-repaid
	if h.held == 0 {
		delete(l.users, u)
		return
	}
	l.users[u] = h
}

// Held returns how much u holds.
func (l *Limit) Held(u User) int64 { return l.users[u].held }

// Total returns how much all users hold.
func (l *Limit) Total() int64 { return l.total.held }

// Largest returns the user who holds the most, or Node if nothing is held. It visits every user.
func (l *Limit) Largest() (largest User) {
	for u, h := range l.users {
		if h.held > l.users[largest].held {
			largest = u
		}
	}
	return largest
}
