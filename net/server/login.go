package server

import (
	"cmp"
	"container/list"
	"errors"
	"sync"
	"time"

	"millrace/net/fair"
)

// On a listener with RequiresLogin, a connection is restricted until it has a principal: its frames are limited to
// MaxLoginBytes, it has one request in flight at a time, and it is closed after LoginTimeout. One request at a time also
// means that a request which follows the last step of a login is judged by the limits after the login.

var (
	errLoginTimeout = errors.New("client took too long to authenticate")
	errLoginMemory  = errors.New("memory for unauthenticated connections is exhausted")
)

// restricted reports whether c has yet to log in.
func (c *Conn) restricted() bool { return c.listener.requiresLogin && c.principal.Load() == nil }

// pendingLogin is the state of a restricted connection. Loop only.
type pendingLogin struct {
	deadline time.Time
	memory   loginCharge
}

// awaitLogin starts the deadline of a new connection that must log in.
func (l *loop) awaitLogin(c *Conn) {
	c.login = &pendingLogin{deadline: l.now.Add(l.s.o.LoginTimeout)}
	c.login.memory.user = c.User()
	c.login.memory.evict = func() {
		c.Post(taskFunc(func() {
			if !c.Closed() {
				l.close(c, errLoginMemory)
			}
		}))
	}
}

// chargeLogin updates the memory that c holds before its login, and forgets the login once it is complete.
func (l *loop) chargeLogin(c *Conn) {
	if !c.restricted() {
		l.endLogin(c)
		return
	}
	n := c.inBytes + c.in.restN
	if c.tls != nil {
		n += tlsMemory(c.tls.received)
	}
	l.s.logins.set(&c.login.memory, n)
}

func (l *loop) endLogin(c *Conn) {
	if c.login != nil {
		l.s.logins.set(&c.login.memory, 0)
		c.login = nil
	}
}

// loginBudget bounds the memory of all connections that are in a TLS handshake or have yet to log in. When it is
// exceeded, it closes connections instead of refusing new ones: otherwise a few stalled clients would lock out all
// others. An address that holds more than a quarter of the budget loses its connections before any other. Apart from
// that, connections that hold much memory go first, and then those that have made no progress for the longest time.
type loginBudget struct {
	limit int64

	mu           sync.Mutex
	used         int64
	byUser       map[fair.User]int64
	large, small list.List // of *loginCharge, least recently changed first
	evictions    int64
}

// largeLogin is more memory than an ordinary handshake or login takes.
const largeLogin = 128 << 10

// loginCharge is one connection's share of a loginBudget, whose mutex guards it.
type loginCharge struct {
	user    fair.User // the address
	evict   func()    // closes the connection soon; must not block
	bytes   int
	element *list.Element // nil while bytes is 0
	evicted bool
}

// set changes a connection's charge to n bytes, and evicts connections until the total is within the limit.
func (b *loginBudget) set(c *loginCharge, n int) {
	var victims []*loginCharge
	b.mu.Lock()
	if n != c.bytes && !c.evicted {
		b.remove(c)
		b.add(c, n)
	}
	for b.used > b.limit {
		victim := b.victim()
		b.remove(victim)
		victim.evicted = true
		b.evictions++
		victims = append(victims, victim)
	}
	b.mu.Unlock()
	for _, v := range victims {
		v.evict()
	}
}

// victim returns the connection to evict next.
func (b *loginBudget) victim() (first *loginCharge) {
	for _, l := range []*list.List{&b.large, &b.small} {
		for e := l.Front(); e != nil; e = e.Next() {
			c := e.Value.(*loginCharge)
			if b.byUser[c.user] > b.limit/4 {
				return c
			}
			first = cmp.Or(first, c)
		}
	}
	return first
}

func (b *loginBudget) listFor(bytes int) *list.List {
	if bytes > largeLogin {
		return &b.large
	}
	return &b.small
}

func (b *loginBudget) add(c *loginCharge, n int) {
	if n > 0 {
		c.bytes, c.element = n, b.listFor(n).PushBack(c)
		b.used += int64(n)
		b.byUser[c.user] += int64(n)
	}
}

func (b *loginBudget) remove(c *loginCharge) {
	if c.element != nil {
		b.listFor(c.bytes).Remove(c.element)
		b.used -= int64(c.bytes)
		b.byUser[c.user] -= int64(c.bytes)
		if b.byUser[c.user] == 0 {
			delete(b.byUser, c.user)
		}
		c.bytes, c.element = 0, nil
	}
}

func (b *loginBudget) stats() (used, evictions int64) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.used, b.evictions
}
