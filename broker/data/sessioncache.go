package data

import (
	"cmp"
	"container/list"
	"math"
	"math/rand/v2"
	"sync"
	"time"

	"millrace/broker/meta"
	"millrace/net/fair"
)

// In a fetch session (KIP-227) the broker remembers a consumer's partitions and offsets, so that requests and responses
// carry only what has changed.

// sessionPartition is the state of one partition in a session.
type sessionPartition struct {
	name               string // "" if the client fetches by id
	id                 meta.ID
	index              int32
	fetchOffset        int64
	maxBytes           int32
	currentLeaderEpoch int32
	lastFetchedEpoch   int32

	// The values of the last response. If they are unchanged and there is no data, an incremental response omits the
	// partition.
	sentHighWatermark int64
	sentLogStart      int64
	sentError         bool
}

// partitionKey identifies a partition in a session, by topic name or by topic ID depending on the request version.
type partitionKey struct {
	name  string
	id    meta.ID
	index int32
}

// sessionOwner is the client that has opened a session.
type sessionOwner struct {
	principal string    // no other may use the session
	user      fair.User // whose share it uses
}

// session is one fetch session. A fetch holds mu only while it reads or changes the session, never while it waits.
type session struct {
	id int32

	owner     sessionOwner
	mu        sync.Mutex
	epoch     int32 // the epoch the next request must carry
	nameBytes int64 // 0 or unknownNameBytes
	byID      bool
	order     list.List // of *sessionPartition: the order in which they are served
	parts     map[partitionKey]*list.Element

	// A fetch in progress holds a copy of the session's partitions. Only one runs at a time, however many the client
	// pipelines.
	busy    bool
	waiting []*fetchOp

	// Guarded by sessionCache.mu.
	lastUsed time.Time
	lruEntry *list.Element
	counted  int64 // the size last passed to resize
}

// enter reports whether op may use the session now. Otherwise op starts when the earlier fetches are answered, as in
// Kafka, which processes the requests of a connection one at a time. A fetch that holds part of the fetch budget must
// not wait; enter then leaves op.serving nil.
func (s *session) enter(op *fetchOp) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.busy && op.budget > 0 {
		return false
	}
	op.serving = s
	if s.busy {
		s.waiting = append(s.waiting, op)
		return false
	}
	s.busy = true
	return true
}

// leave ends the current fetch and starts the next waiting one.
func (s *session) leave() {
	s.mu.Lock()
	if len(s.waiting) == 0 {
		s.busy, s.waiting = false, nil
		s.mu.Unlock()
		return
	}
	next := s.waiting[0]
	s.waiting[0] = nil
	s.waiting = s.waiting[1:]
	s.mu.Unlock()
	next.r.Conn.Post(resumeSessionTask{next}) // runs the task on this goroutine if the event loops have stopped
}

func (s *session) set(k partitionKey, p sessionPartition) {
	if e, ok := s.parts[k]; ok {
		x := e.Value.(*sessionPartition)
		x.fetchOffset, x.maxBytes, x.currentLeaderEpoch = p.fetchOffset, p.maxBytes, p.currentLeaderEpoch
		x.lastFetchedEpoch = p.lastFetchedEpoch
		return
	}
	p.sentHighWatermark, p.sentLogStart = -1, -1
	s.parts[k] = s.order.PushBack(&p)
}

func (s *session) forget(k partitionKey) {
	if e, ok := s.parts[k]; ok {
		s.order.Remove(e)
		delete(s.parts, k)
	}
}

// moveToBack moves a partition that returned data to the end of the order, so that a small response size limit starves
// no partition.
func (s *session) moveToBack(k partitionKey) {
	if e, ok := s.parts[k]; ok {
		s.order.MoveToBack(e)
	}
}

// nextEpoch wraps from 2^31-1 to 1: 0 opens a session and -1 closes it.
func nextEpoch(e int32) int32 {
	if e == 1<<31-1 {
		return 1
	}
	return e + 1
}

// minEvictionAge is how long a session must have been unused before a new one may
// take its slot (min.incremental.fetch.session.eviction.ms of Kafka).
const minEvictionAge = 2 * time.Minute

// The memory of a session, in bytes.
const (
	sessionBytes          = 512
	sessionPartitionBytes = 280
	// unknownNameBytes is added for each partition of a session that holds names of topics that do not exist.
	unknownNameBytes = 256
)

// sessionCache holds the sessions. Each user gets a share of its slots and of its memory.
type sessionCache struct {
	slots, maxBytes int64

	mu                   sync.Mutex
	usedSlots, usedBytes fair.Limit
	byID                 map[int32]*session
	lru                  list.List // of *session, least recently used first
}

// newSessionCache returns an empty cache. A maxBytes of 0 means no limit.
func newSessionCache(slots int, maxBytes int64) *sessionCache {
	return &sessionCache{slots: int64(slots), maxBytes: cmp.Or(maxBytes, math.MaxInt64), byID: map[int32]*session{}}
}

// open creates a session. It returns nil if the owner's share is full of active sessions, and the fetch is then served
// without one.
func (c *sessionCache) open(owner sessionOwner, byID bool, now time.Time) *session {
	c.mu.Lock()
	defer c.mu.Unlock()
	for c.usedSlots.Take(owner.user, 1, c.slots) != fair.Granted {
		if !c.evictIdle(now) {
			return nil
		}
	}
	s := &session{owner: owner, epoch: 1, byID: byID, parts: map[partitionKey]*list.Element{}, lastUsed: now}
	for {
		s.id = rand.Int32N(1<<31-2) + 1
		if _, taken := c.byID[s.id]; !taken {
			break
		}
	}
	c.byID[s.id] = s
	s.lruEntry = c.lru.PushBack(s)
	return s
}

// evictIdle removes the least recently used session if it has been idle for minEvictionAge, and reports whether it did.
func (c *sessionCache) evictIdle(now time.Time) bool {
	oldest := c.lru.Front()
	if oldest == nil || now.Sub(oldest.Value.(*session).lastUsed) < minEvictionAge {
		return false
	}
	c.remove(oldest.Value.(*session))
	return true
}

// find returns nil for an unknown ID, and for the session of another principal.
func (c *sessionCache) find(owner sessionOwner, id int32) *session {
	s := c.byID[id]
	if s == nil || s.owner.principal != owner.principal {
		return nil
	}
	return s
}

// use is like find, and marks the session as recently used.
func (c *sessionCache) use(owner sessionOwner, id int32, now time.Time) *session {
	c.mu.Lock()
	defer c.mu.Unlock()
	s := c.find(owner, id)
	if s != nil {
		s.lastUsed = now
		c.lru.MoveToBack(s.lruEntry)
	}
	return s
}

func (c *sessionCache) close(owner sessionOwner, id int32) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if s := c.find(owner, id); s != nil {
		c.remove(s)
	}
}

// resize records that a session takes n bytes. If that exceeds its owner's share, it closes the session and returns
// false; the client then continues with full fetches.
func (c *sessionCache) resize(s *session, n int64) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.byID[s.id] != s { // already closed
		return true
	}
	if n < s.counted {
		c.usedBytes.Release(s.owner.user, s.counted-n)
	}
	for n > s.counted && c.usedBytes.Take(s.owner.user, n-s.counted, c.maxBytes) != fair.Granted {
		if !c.evictIdle(s.lastUsed) {
			c.remove(s)
			return false
		}
	}
	s.counted = n
	return true
}

func (c *sessionCache) remove(s *session) {
	delete(c.byID, s.id)
	c.lru.Remove(s.lruEntry)
	c.usedSlots.Release(s.owner.user, 1)
	c.usedBytes.Release(s.owner.user, s.counted)
	s.counted = 0
}

func (c *sessionCache) len() int {
	c.mu.Lock()
	defer c.mu.Unlock()
	return len(c.byID)
}
