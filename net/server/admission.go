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
// listener and from its address, and their memory. The total and the memory are divided among users. Until a connection
// has a principal, its IP address counts as its user.
//
// Other nodes of the cluster must be able to connect when those limits are reached. But a node can be told from a client only
// by its first request, the hello, which has the API key Options.NodeAPIKey. On a listener that serves nodes, a connection
// that is over a limit is therefore not refused at once. It waits in the reserve, which has Options.MaxReserve places, until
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

var errOverLimit = errors.New("connection is over a limit")

// Estimates of an idle connection's memory, including the kernel's. crypto/tls keeps an input buffer of up to two records.
const (
	PlainConnBytes = 8 << 10
	tlsConnBytes   = 48 << 10
	// tlsConnBytes assumes that the client has sent at most usualHandshakeBytes in its TLS handshake. crypto/tls keeps
	// memory from a larger handshake, so Conn.idleBytes then adds to the estimate.
	usualHandshakeBytes = 8 << 10
)

// maxHelloBytes bounds a frame that counts as the first request of a node.
const maxHelloBytes = 2 << 10

// place says what a connection counts against.
type place uint8

const (
	noPlace      place = iota // nothing: it is new, refused, or from Connect
	clientPlace               // the limits of clients
	reservePlace              // the reserve for nodes
	evictedPlace              // nothing: it has lost its reservePlace, and is being closed
)

// source is where a connection comes from, as long as its user is unknown.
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
	bytes int64
	// For reservePlace.
	entry   *fair.Entry[source, *Conn]
	expiry  *time.Timer
	refusal error // why it has no clientPlace
}

// limits counts connections and enforces the limits on them.
type limits struct {
	s     *Server
	open  atomic.Int64  // connections from enter until leave, whatever their place
	empty chan struct{} // receives a value whenever open drops to 0

	mu            sync.Mutex
	byAddress     map[netip.Addr]int
	byListener    map[*Listener]int
	count, memory fair.Limit // the number of connections and their estimated memory (Conn.idleBytes), by user
	largest       fair.User  // the user with the most connections at the time largestAt
	largestAt     time.Time
	reserve       fair.Pending[source, *Conn]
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
	entered, displaced := m.fallBack(c, err)
	if entered {
		m.open.Add(1)
	}
	m.mu.Unlock()
	m.evict(displaced)
	if !entered {
		m.s.refusedConn(c, err)
	}
	return entered
}

// handshakeDone updates the charge for c after its TLS handshake: a client certificate changes its user, and a large
// handshake its memory. It reports false if c must be closed.
func (m *limits) handshakeDone(c *Conn) bool {
	m.mu.Lock()
	err := m.recharge(c)
	kept, displaced := m.fallBack(c, err)
	m.mu.Unlock()
	m.evict(displaced)
	if !kept {
		m.s.refusedConn(c, err)
	}
	return kept
}

// loggedIn charges c to its principal, and closes c if that user's share is used up.
func (m *limits) loggedIn(c *Conn) {
	m.mu.Lock()
	err := m.recharge(c)
	m.mu.Unlock()
	if err != nil {
		m.s.refusedConn(c, err)
		c.closeSoon(errOverLimit)
	}
}

// leaveReserve is called when c turns out to be a client. If c is in the reserve, it must now pass the same checks as in
// enter. leaveReserve reports false if c must be closed, because it fails them or has been evicted.
func (m *limits) leaveReserve(c *Conn) bool {
	m.mu.Lock()
	var err error
	was := c.admission.place
	if was == reservePlace {
		m.release(c)
		err = m.admitAsClient(c, c.fd)
	}
	m.mu.Unlock()
	if err != nil {
		m.s.refusedConn(c, err)
		return false
	}
	return was != evictedPlace
}

// leave frees the place of a connection that closes. It is called once for each connection that is counted in m.open.
func (m *limits) leave(c *Conn) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.release(c)
	if m.open.Add(-1) == 0 {
		wait.Wake(m.empty)
	}
}

// admitAsClient is takeClientPlace, but first checks c's file descriptor fd against Options.MaxFile. m.mu must be held.
func (m *limits) admitAsClient(c *Conn, fd int) error {
	// The kernel assigns the lowest free descriptor, so a high one means that the process is near its open file limit.
	if m.s.o.MaxFile != 0 && fd >= m.s.o.MaxFile {
		return errFileLimit
	}
	return m.takeClientPlace(c)
}

// takeClientPlace gives c a clientPlace, or returns the limit that prevents it. m.mu must be held.
func (m *limits) takeClientPlace(c *Conn) error {
	o := &m.s.o
	address := c.remote.Addr()
	all, perIP := math.MaxInt, math.MaxInt
	if o.Limits != nil {
		all, perIP = o.Limits(address)
	}
	// The limit on all connections is max.connections, or MaxClients if the open file limit allows fewer.
	total, errTotal := int64(all), errMaxConnections
	if o.MaxClients > 0 && o.MaxClients < all {
		total, errTotal = int64(o.MaxClients), errFileLimit
	}
	user, bytes := c.User(), c.idleBytes()
	// A fair.Limit lets the total exceed its size by a quarter. A size of four fifths of MaxConnMemory therefore keeps the
	// total within MaxConnMemory. A MaxConnMemory of 0 means no limit.
	memory := cmp.Or(o.MaxConnMemory-o.MaxConnMemory/5, math.MaxInt64)
	switch {
	case m.byAddress[address] >= perIP:
		return errAddressLimit
	case o.ListenerLimit != nil && m.byListener[c.listener] >= o.ListenerLimit(c.listener):
		return errListenerLimit
	case m.count.Check(user, 1, total) != fair.Granted:
		return errTotal
	case m.memory.Check(user, bytes, memory) != fair.Granted:
		return errMemoryLimit
	}
	m.byAddress[address]++
	m.byListener[c.listener]++
	m.count.Add(user, 1, total)
	m.memory.Add(user, bytes, memory)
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

// fallBack decides what becomes of c after an attempt to get a clientPlace. refusal is that attempt's error, or nil. A
// refused connection goes into the reserve if its listener serves nodes. ok reports whether c can stay open. displaced is
// the connection that had to make room in the reserve, or nil, and the caller must pass it to evict after unlocking. m.mu
// must be held.
func (m *limits) fallBack(c *Conn, refusal error) (ok bool, displaced *Conn) {
	o := &m.s.o
	if refusal == nil {
		return true, nil
	}
	if o.ServesNodes == nil || !o.ServesNodes(c.listener) {
		return false, nil
	}
	if m.reserve.Len() >= o.MaxReserve {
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
		m.s.refusedConn(c, before.refusal)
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

// largestUser returns the user with the most connections. It searches at most once a second.
func (m *limits) largestUser() fair.User {
	m.mu.Lock()
	defer m.mu.Unlock()
	if now := time.Now(); now.Sub(m.largestAt) >= time.Second {
		m.largest, m.largestAt = m.count.Largest(), now
	}
	return m.largest
}

// Refusal describes a connection that was closed because of a limit.
type Refusal struct {
	At    time.Time
	User  fair.User
	Limit error
	// Largest is the user who had the most connections. It may be a second out of date.
	Largest fair.User
}

// LastRefusal returns the latest Refusal, or nil if there has been none.
func (s *Server) LastRefusal() *Refusal { return s.lastRefusal.Load() }

// refusedConn counts and logs a connection that is closed because of limit.
func (s *Server) refusedConn(c *Conn, limit error) {
	s.refused.Add(1)
	s.lastRefusal.Store(&Refusal{At: time.Now(), User: c.User(), Limit: limit, Largest: s.limits.largestUser()})
	if s.refuseLog.allow(time.Now()) {
		s.log.Warn("refused a connection: a connection limit, or the user's share of it, is reached", "limit", limit,
			"user", c.User().String(), "remote", c.remote, "listener", c.listener.Name, "open", s.limits.open.Load())
	}
}

// party says who is at the other end of a connection.
type party uint8

const (
	unknownParty party = iota // no input has arrived
	clientParty
	nodeParty // the client claims to be a node; the handler detaches the connection or closes it
)

// identify tells a node from a client by the first input of c. It returns an error if c must be closed. A node sends its
// hello in one piece, so input that is too short to show an API key comes from a client.
func (l *loop) identify(c *Conn, first []byte) error {
	o := &l.s.o
	// A frame begins with its length (prefixBytes) and the 2 bytes of its API key.
	isHello := len(first) >= prefixBytes+2 && binary.BigEndian.Uint32(first) <= maxHelloBytes &&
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
