package server

import (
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

// awaitsLoginReply reports whether c has yet to log in, and already has the one request in flight that it is allowed.
func (c *Conn) awaitsLoginReply() bool { return c.inFlight > 0 && c.restricted() }

// pendingLogin is the state of a restricted connection. Loop only.
type pendingLogin struct {
	deadline time.Time
	memory   loginCharge
}

// awaitLogin starts the deadline of a new connection that must log in.
func (l *loop) awaitLogin(c *Conn) {
	c.login = &pendingLogin{deadline: l.now.Add(l.s.o.LoginTimeout)}
	c.login.memory.source = c.source()
	c.login.memory.evict = func() { c.closeSoon(errLoginMemory) }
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
// others. Connections that hold much memory go first, then those of an address that has many, and then those that
// have made no progress for the longest time.
type loginBudget struct {
	limit int64

	mu           sync.Mutex
	used         int64
	large, small fair.Pending[source, *loginCharge] // least recently changed first
	evictions    int64
}

// largeLogin is more memory than an ordinary handshake or login takes.
const largeLogin = 128 << 10

// loginCharge is the memory that one connection is charged in a loginBudget. It is guarded by loginBudget.mu.
type loginCharge struct {
	evict   func() // closes the connection soon; must not block
	bytes   int
	source  source
	element *fair.Entry[source, *loginCharge] // nil while bytes is 0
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
		oldest := b.large.Victim()
		if oldest == nil {
			oldest = b.small.Victim()
		}
		victim := oldest.Value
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

func (b *loginBudget) listFor(bytes int) *fair.Pending[source, *loginCharge] {
	if bytes > largeLogin {
		return &b.large
	}
	return &b.small
}

func (b *loginBudget) add(c *loginCharge, n int) {
	if n > 0 {
		c.bytes = n
		c.element = b.listFor(n).Add(c.source, c)
		b.used += int64(n)
	}
}

func (b *loginBudget) remove(c *loginCharge) {
	if c.element != nil {
		b.listFor(c.bytes).Remove(c.element)
		b.used -= int64(c.bytes)
		c.bytes, c.element = 0, nil
	}
}

func (b *loginBudget) stats() (used, evictions int64) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.used, b.evictions
}
