package server

import (
	"cmp"
	"encoding/binary"
	"errors"
	"math"
	"net/netip"
	"sync"
	"sync/atomic"
	"time"

	"millrace/net/fair"
	"millrace/net/wait"
)

// Every connection from a listener counts against four limits for clients: the number of connections in total, on its
// listener and from its address, and their memory. The total number and the memory are divided among users, so that one
// user cannot take all of either. A user is a principal or, until the connection has authenticated, its IP address.
//
// Other nodes of the cluster must be able to connect when those limits are reached. But a node can be told from a client only
// by its first request, the hello, which has the API key Options.NodeAPIKey. On a listener that serves nodes, a connection
// that is over a limit is therefore not refused at once. It waits in the reserve, which has Options.MaxOverLimitConns places, until
// one of these happens:
//
//   - It sends a hello. The request begins, and the handler detaches the connection or closes it.
//   - It sends anything else, and so is a client. It is served if it now fits within the limits, and is closed otherwise.
//   - LoginTimeout passes, or a newer connection displaces it from a full reserve. It is closed.
//
// This reserve of connections is unrelated to the reserve of memory in account.go.

// The reasons for a refusal. They name the limit for the log.
var (
	errMaxConnections = errors.New("max.connections")
	errListenerLimit  = errors.New("max.connections of the listener")
	errAddressLimit   = errors.New("max.connections.per.ip")
	errFileLimit      = errors.New("the open file limit")
	errMemoryLimit    = errors.New("the memory for connections, which follows from the memory limit")
)

// errOverLimit is the reason with which a connection is closed after any of these refusals.
var errOverLimit = errors.New("connection is over a limit")

// Estimates of an idle connection's memory, including the kernel's. crypto/tls keeps an input buffer of up to two records.
const (
	PlainConnBytes = 8 << 10
	tlsConnBytes   = 48 << 10
	// tlsConnBytes assumes that the client has sent at most usualHandshakeBytes in its TLS handshake. crypto/tls keeps
	// memory from a larger handshake, so Conn.idleBytes then adds to the estimate.
	usualHandshakeBytes = 8 << 10
)

// maxHelloBytes is the size of the largest frame that is accepted as a node's hello.
const maxHelloBytes = 2 << 10

// place says what a connection counts against.
type place uint8

const (
	noPlace      place = iota // nothing: it is new, refused, or from Connect
	clientPlace               // the limits of clients
	reservePlace              // the reserve for nodes
	evictedPlace              // nothing: it has lost its reservePlace, and is being closed
)

// source is where a connection comes from. The reserve groups its connections by source, because their users are unknown.
type source struct {
	listener *Listener
	address  netip.Addr
}

func (c *Conn) source() source { return source{c.listener, c.remote.Addr()} }

// admission is what one connection is charged in limits. It is guarded by limits.mu.
type admission struct {
	place place
	// For clientPlace.
	user  fair.User
	bytes int64 // the estimated memory (Conn.idleBytes)
	// For reservePlace.
	entry   *fair.Entry[source, *Conn] // in limits.reserve
	expiry  *time.Timer                // evicts the connection after LoginTimeout
	refusal error                      // the limit that kept the connection from getting a clientPlace
}

// limits counts connections and enforces the limits on them.
type limits struct {
	s         *Server
	openConns atomic.Int64  // connections from enter until leave, whatever their place
	empty     chan struct{} // receives a value whenever open drops to 0

	mu                sync.Mutex
	byAddress         map[netip.Addr]int
	byListener        map[*Listener]int
	count, memory     fair.Limit // the number of connections and their estimated memory (Conn.idleBytes), by user
	cachedLargestUser fair.User  // the cached result of largestUser
	cachedAt          time.Time  // when cachedLargestUser was computed
	reserve           fair.Pending[source, *Conn]
}

func (m *limits) init(s *Server) {
	m.s = s
	m.empty = make(chan struct{}, 1)
	m.byAddress = map[netip.Addr]int{}
	m.byListener = map[*Listener]int{}
}

// enter counts an accepted connection whose file descriptor is fd. It reports false if the connection must be closed.
func (m *limits) enter(c *Conn, fd int) bool {
	m.mu.Lock()
	err := m.admitAsClient(c, fd)
	entered, displaced := m.reserveIfRefused(c, err)
	if entered {
		m.openConns.Add(1)
	}
	m.mu.Unlock()
	m.evict(displaced)
	if !entered {
		m.s.recordRefusal(c, err)
	}
	return entered
}

// handshakeDone updates the charge for c after its TLS handshake: a client certificate changes its user, and a large
// handshake its memory. It reports false if c must be closed.
func (m *limits) handshakeDone(c *Conn) bool {
	m.mu.Lock()
	err := m.recharge(c)
	kept, displaced := m.reserveIfRefused(c, err)
	m.mu.Unlock()
	m.evict(displaced)
	if !kept {
		m.s.recordRefusal(c, err)
	}
	return kept
}

// loggedIn charges c to its principal, and closes c if that user's share is used up.
func (m *limits) loggedIn(c *Conn) {
	m.mu.Lock()
	err := m.recharge(c)
	m.mu.Unlock()
	if err != nil {
		m.s.recordRefusal(c, err)
		c.closeSoon(errOverLimit)
	}
}

// leaveReserve is called when c turns out to be a client. If c is in the reserve, it must now pass the same checks as in
// enter. leaveReserve reports false if c must be closed, because it fails those checks or has been evicted.
func (m *limits) leaveReserve(c *Conn) bool {
	m.mu.Lock()
	var err error
	oldPlace := c.admission.place
	if oldPlace == reservePlace {
		m.release(c)
		err = m.admitAsClient(c, c.fd)
	}
	m.mu.Unlock()
	if err != nil {
		m.s.recordRefusal(c, err)
		return false
	}
	return oldPlace != evictedPlace
}

// leave frees the place of a connection that closes. It is called once for each connection that is counted in m.openConns.
func (m *limits) leave(c *Conn) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.release(c)
	if m.openConns.Add(-1) == 0 {
		wait.Wake(m.empty)
	}
}

// admitAsClient is takeClientPlace, but first checks c's file descriptor fd against Options.FdLimit. m.mu must be held.
func (m *limits) admitAsClient(c *Conn, fd int) error {
	// The kernel assigns the lowest free descriptor, so a high one means that the process is near its open file limit.
	if m.s.o.FdLimit != 0 && fd >= m.s.o.FdLimit {
		return errFileLimit
	}
	return m.takeClientPlace(c)
}

// takeClientPlace gives c a clientPlace, or returns the limit that prevents it. m.mu must be held.
func (m *limits) takeClientPlace(c *Conn) error {
	o := &m.s.o
	address := c.remote.Addr()
	maxConns, maxPerIP := math.MaxInt, math.MaxInt
	if o.Limits != nil {
		maxConns, maxPerIP = o.Limits(address)
	}
	// The limit on all connections is max.connections, or MaxClients if the open file limit allows fewer.
	maxTotal, errTotal := int64(maxConns), errMaxConnections
	if o.MaxClients > 0 && o.MaxClients < maxConns {
		maxTotal, errTotal = int64(o.MaxClients), errFileLimit
	}
	user, bytes := c.User(), c.idleBytes()
	// A fair.Limit lets the total exceed its size by a quarter. A size of four fifths of MaxConnMemory therefore keeps the
	// total within MaxConnMemory. A MaxConnMemory of 0 means no limit.
	maxMemory := cmp.Or(o.MaxConnMemory-o.MaxConnMemory/5, math.MaxInt64)
	switch {
	case m.byAddress[address] >= maxPerIP:
		return errAddressLimit
	case o.ListenerLimit != nil && m.byListener[c.listener] >= o.ListenerLimit(c.listener):
		return errListenerLimit
	case m.count.Check(user, 1, maxTotal) != fair.Granted:
		return errTotal
	case m.memory.Check(user, bytes, maxMemory) != fair.Granted:
		return errMemoryLimit
	}
	m.byAddress[address]++
	m.byListener[c.listener]++
	m.count.Add(user, 1, maxTotal)
	m.memory.Add(user, bytes, maxMemory)
	c.admission = admission{place: clientPlace, user: user, bytes: bytes}
	return nil
}

// recharge brings the user and the memory of a clientPlace up to date. After an error c has no place. m.mu must be held.
func (m *limits) recharge(c *Conn) error {
	a := &c.admission
	if a.place != clientPlace {
		return nil
	}
	if upToDate := a.user == c.User() && a.bytes == c.idleBytes(); upToDate {
		return nil
	}
	m.release(c)
	return m.takeClientPlace(c)
}

// reserveIfRefused puts c into the reserve if c was refused a clientPlace and its listener serves nodes. refusal is the error
// of the attempt to get the clientPlace, or nil if the attempt succeeded. m.mu must be held.
//
// ok reports whether c can stay open. displaced is the connection that had to make room in the reserve, or nil. The caller
// must pass displaced to evict after unlocking m.mu.
func (m *limits) reserveIfRefused(c *Conn, refusal error) (ok bool, displaced *Conn) {
	o := &m.s.o
	if refusal == nil {
		return true, nil
	}
	if o.ServesNodes == nil || !o.ServesNodes(c.listener) {
		return false, nil
	}
	if m.reserve.Len() >= o.MaxOverLimitConns {
		// The victim is the oldest connection of a source that has unusually many, or else the oldest of all.
		victim := m.reserve.Victim()
		m.reserve.Remove(victim) // makes room now; evict does the rest, and its second Remove has no effect
		displaced = victim.Value
	}
	c.admission = admission{
		place: reservePlace, refusal: refusal,
		entry: m.reserve.Add(c.source(), c), expiry: time.AfterFunc(o.LoginTimeout, func() { m.evict(c) }),
	}
	return true, displaced
}

// evict closes c if it is in the reserve. c may be nil.
func (m *limits) evict(c *Conn) {
	if c == nil {
		return
	}
	m.mu.Lock()
	before := c.admission // a copy, because release clears c.admission
	if before.place == reservePlace {
		m.release(c)
		c.admission.place = evictedPlace
	}
	m.mu.Unlock()
	if before.place == reservePlace {
		m.s.recordRefusal(c, before.refusal)
		c.closeSoon(errOverLimit)
	}
}

// release frees the place of c. m.mu must be held.
func (m *limits) release(c *Conn) {
	a := &c.admission
	address := c.remote.Addr()
	switch a.place {
	case clientPlace:
		m.byListener[c.listener]--
		m.byAddress[address]--
		if m.byAddress[address] == 0 {
			delete(m.byAddress, address)
		}
		m.count.Release(a.user, 1)
		m.memory.Release(a.user, a.bytes)
	case reservePlace:
		m.reserve.Remove(a.entry)
		a.expiry.Stop()
	case noPlace, evictedPlace:
	}
	c.admission = admission{}
}

// idleBytes estimates the memory of c while it has no request or response.
func (c *Conn) idleBytes() int64 {
	switch {
	case c.listener.tls == nil:
		return PlainConnBytes
	case c.tls == nil || c.tls.handshakeBytes <= usualHandshakeBytes:
		return tlsConnBytes
	}
	return tlsConnBytes + int64(tlsMemory(c.tls.handshakeBytes))
}

// closeSoon closes c from any goroutine, also during its TLS handshake and before a loop has opened it.
func (c *Conn) closeSoon(reason error) {
	// Canceling c's context ends a TLS handshake. A loop may also be opening c right now. OnOpen sets c.opened and then
	// checks the context, while this function cancels the context and then checks c.opened. So either OnOpen sees the
	// cancellation and closes c, or c.opened is true here and the task below closes c.
	c.cancel()
	if !c.opened.Load() {
		return
	}
	c.Post(TaskFunc(func() {
		if !c.Closed() {
			c.loop.close(c, reason)
		}
	}))
}

// largestUser returns the user with the most connections. The result is cached for a second.
func (m *limits) largestUser() fair.User {
	m.mu.Lock()
	defer m.mu.Unlock()
	if now := time.Now(); now.Sub(m.cachedAt) >= time.Second {
		m.cachedLargestUser, m.cachedAt = m.count.Largest(), now
	}
	return m.cachedLargestUser
}

// Refusal describes a connection that was closed because of a limit.
type Refusal struct {
	At    time.Time
	User  fair.User
	Limit error // names the limit that was reached
	// Largest is the user who had the most connections at that time. It may be a second out of date.
	Largest fair.User
}

// LastRefusal returns the latest Refusal, or nil if there has been none.
func (s *Server) LastRefusal() *Refusal { return s.lastRefusal.Load() }

// recordRefusal counts and logs a connection that is closed because of limit.
func (s *Server) recordRefusal(c *Conn, limit error) {
	s.refused.Add(1)
	s.lastRefusal.Store(&Refusal{At: time.Now(), User: c.User(), Limit: limit, Largest: s.limits.largestUser()})
	if s.refuseLog.allow(time.Now()) {
		s.log.Warn("refused a connection: a connection limit, or the user's share of it, is reached", "limit", limit,
			"user", c.User().String(), "remote", c.remote, "listener", c.listener.Name, "open", s.limits.openConns.Load())
	}
}

// party says who is at the other end of a connection.
type party uint8

const (
	unknownParty party = iota // no input has arrived
	clientParty
	nodeParty // the other end claims to be a node; the handler detaches the connection or closes it
)

// identify tells a node from a client by the first input of c. It returns an error if c must be closed. A node sends its
// hello in one piece, so input that is too short to show an API key comes from a client.
func (l *loop) identify(c *Conn, first []byte) error {
	o := &l.s.o
	// A frame begins with its length (prefixBytes) and the 2 bytes of its API key.
	hasAPIKey := len(first) >= prefixBytes+2
	isHello := hasAPIKey && binary.BigEndian.Uint32(first) <= maxHelloBytes &&
		int16(binary.BigEndian.Uint16(first[prefixBytes:])) == o.NodeAPIKey
	if isHello && o.ServesNodes != nil && o.ServesNodes(c.listener) {
		c.party = nodeParty
		return nil
	}
	c.party = clientParty
	if !l.s.limits.leaveReserve(c) {
		return errOverLimit
	}
	return nil
}

// awaitsHello reports whether the next frame is the first request of a node. That request begins even if clients have used
// up the request memory.
func (c *Conn) awaitsHello() bool { return c.party == nodeParty && c.inFlight == 0 }
