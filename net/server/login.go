package server

import (
	"errors"
	"sync"
	"time"

	"millrace/net/fair"
)

// On a listener with RequiresLogin, a connection is restricted until it has a principal: its frames are limited to
// MaxLoginBytes, it has one request in flight at a time, and it is closed after LoginTimeout. The handler performs the login
// (SASL), and ends the restriction with Conn.SetPrincipal.
//
// A client may send a large request right behind the last step of its login. That request waits until the step has been
// answered. The client is then logged in, so the request is not limited to MaxLoginBytes.

var (
	errLoginTimeout = errors.New("client took too long to authenticate")
	errLoginMemory  = errors.New("memory for unauthenticated connections is exhausted")
)

// mustLogIn reports whether c has yet to log in.
func (c *Conn) mustLogIn() bool { return c.listener.requiresLogin && c.principal.Load() == nil }

// awaitsLoginReply reports whether c has yet to log in, and already has the one request in flight that it is allowed.
func (c *Conn) awaitsLoginReply() bool { return c.inFlight > 0 && c.mustLogIn() }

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

// chargeLogin runs after each flush of a connection whose login is pending. It updates the connection's charge in the login
// budget, or calls endLogin if the client has authenticated.
func (l *loop) chargeLogin(c *Conn) {
	if !c.mustLogIn() {
		l.endLogin(c)
		return
	}
	// inputBytes counts the unanswered requests and the partial frame. heldBytes counts input that was read before c paused.
	n := c.inputBytes + c.in.heldBytes
	if c.tls != nil {
		n += tlsMemory(c.tls.receivedBytes)
	}
	l.s.logins.set(&c.login.memory, n)
}

// endLogin removes the deadline and the charge of a connection that has logged in or is closing.
func (l *loop) endLogin(c *Conn) {
	if c.login != nil {
		l.s.logins.set(&c.login.memory, 0)
		c.login = nil
	}
}

// loginBudget bounds the memory of all connections that are in a TLS handshake or have yet to log in. When it is exceeded,
// it evicts (closes) connections instead of refusing new ones: otherwise a few stalled clients would lock out all others.
//
// The victim is chosen by three rules, in this order:
//
//  1. A connection that holds more than largeLoginBytes goes before the others.
//  2. A connection from an address that has unusually many connections goes before the others (fair.Pending.Victim).
//  3. The connection whose charge has been unchanged for the longest time goes first.
type loginBudget struct {
	limitBytes int64 // the bound on the sum of all charges

	mu           sync.Mutex
	usedBytes    int64
	large, small fair.Pending[source, *loginCharge] // the charges above largeLoginBytes, and the others; least recently changed first
	evictions    int64
}

// largeLoginBytes is the charge above which a connection is evicted first. An ordinary handshake or login takes less memory.
const largeLoginBytes = 128 << 10

// loginCharge is the memory that one connection is charged in a loginBudget. It is guarded by loginBudget.mu.
type loginCharge struct {
	evict   func() // closes the connection soon; must not block
	bytes   int
	source  source                            // the listener and the client's address
	element *fair.Entry[source, *loginCharge] // the entry in the list large or small; nil while bytes is 0
	evicted bool                              // the connection is being closed, and is not charged again
}

// set changes a connection's charge to n bytes, and evicts connections until the total is within the limit. c itself may be
// evicted. An n of 0 removes c from the budget.
func (b *loginBudget) set(c *loginCharge, n int) {
	var victims []*loginCharge
	b.mu.Lock()
	if n != c.bytes && !c.evicted {
		// A changed charge counts as progress, and moves c to the end of its list.
		b.remove(c)
		b.add(c, n)
	}
	for b.usedBytes > b.limitBytes {
		entry := b.large.Victim()
		if entry == nil {
			entry = b.small.Victim()
		}
		victim := entry.Value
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
	if bytes > largeLoginBytes {
		return &b.large
	}
	return &b.small
}

func (b *loginBudget) add(c *loginCharge, n int) {
	if n > 0 {
		c.bytes = n
		c.element = b.listFor(n).Add(c.source, c)
		b.usedBytes += int64(n)
	}
}

func (b *loginBudget) remove(c *loginCharge) {
	if c.element != nil {
		b.listFor(c.bytes).Remove(c.element)
		b.usedBytes -= int64(c.bytes)
		c.bytes, c.element = 0, nil
	}
}

func (b *loginBudget) stats() (used, evictions int64) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.usedBytes, b.evictions
}
