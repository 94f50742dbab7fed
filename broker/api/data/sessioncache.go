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
	"millrace/net/server"
)

// In a fetch session (KIP-227) the broker remembers a consumer's partitions and offsets, so that requests and responses
// carry only what has changed.
//
// The session has an entry for each partition (fetchSet). A fetch reads only the active entries. An entry with nothing to
// report is idle, and has a trigger that makes it active again when its partition changes.

// partitionKey identifies a partition in a session, by topic name or by topic ID depending on the request version.
type partitionKey struct {
	name  string
	id    meta.ID
	index int32
}

// sessionOwner is the client that has opened a session.
type sessionOwner struct {
	principal string    // no other principal may use the session
	user      fair.User // the session counts against this user's share of the cache
}

// session is one fetch session. Only one fetch uses it at a time, however many the client sends on however many connections.
type session struct {
	id           int32
	owner        sessionOwner
	usesTopicIDs bool // its requests name topics by ID

	// Only the fetch in progress uses the next six fields. While no fetch is in progress, mu guards them.
	epoch               int32 // the epoch the next request must carry
	extraPartitionBytes int64 // extra memory counted for each partition: 0 or unknownNameBytes
	partitions          fetchSet
	conditions          fetchConditions // the metadata version and other state under which the idle entries were read
	roles               []string        // the principal's roles when the idle entries were read
	nearbyBrokers       []int32         // the brokers near the client when the idle entries were read

	mu      sync.Mutex
	busy    bool       // a fetch is using the session
	closed  bool       // the session has been removed from the cache
	waiting []*fetchOp // the fetches that wait for the session, oldest first

	// Guarded by sessionCache.mu.
	lastUsed     time.Time
	lruEntry     *list.Element
	chargedBytes int64 // the session's part of sessionCache.usedBytes: the largest size passed to resize
}

// enter tries to give op exclusive use of the session. There are three outcomes:
//   - The session is free. enter sets op.serving and returns true.
//   - The session is busy. enter sets op.serving, queues op and returns false. The op starts when the earlier fetches are
//     answered, as in Kafka, which processes the requests of a connection one at a time.
//   - The session is busy, and op is a large fetch. Such a fetch holds part of Service.fetchBudget, which other large
//     fetches need, and so must not wait. enter returns false and leaves op.serving nil, and the caller refuses the fetch.
func (s *session) enter(op *fetchOp) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.busy && op.budgetBytes > 0 { // op is a large fetch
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
func (c *sessionCache) leave(s *session) {
	s.mu.Lock()
	if len(s.waiting) == 0 {
		s.busy, s.waiting = false, nil
		closed := s.closed
		s.mu.Unlock()
		// If the session was closed while it was in use, remove could not free its memory then.
		if closed {
			c.mu.Lock()
			defer c.mu.Unlock()
			c.remove(s)
		}
		return
	}
	next := s.waiting[0]
	s.waiting[0] = nil
	s.waiting = s.waiting[1:]
	s.mu.Unlock()
	next.r.Conn.Post(server.TaskFunc(next.resumeSession)) // runs the task on this goroutine if the event loops have stopped
}

// nextEpoch returns the session epoch after e. It wraps from 2^31-1 to 1, because epoch 0 opens a session and -1 closes it.
func nextEpoch(e int32) int32 { return e%math.MaxInt32 + 1 }

// minEvictionAge is how long a session must have been unused before a new one may
// take its slot (min.incremental.fetch.session.eviction.ms of Kafka).
const minEvictionAge = 2 * time.Minute

// The memory of a session, in bytes.
const (
	sessionBytes          = 1024
	sessionPartitionBytes = 420
	// unknownNameBytes is added for each partition of a session that holds names of topics that do not exist.
	unknownNameBytes = 256
)

// sessionCache holds the sessions. Each session takes one slot. Each user gets a share of the slots and of the memory.
type sessionCache struct {
	maxSlots, maxBytes int64

	mu                   sync.Mutex
	usedSlots, usedBytes fair.Limit
	byID                 map[int32]*session
	lru                  list.List // of *session, least recently used first
}

// newSessionCache returns an empty cache. A maxBytes of 0 means no limit.
func newSessionCache(slots int, maxBytes int64) *sessionCache {
	return &sessionCache{maxSlots: int64(slots), maxBytes: cmp.Or(maxBytes, math.MaxInt64), byID: map[int32]*session{}}
}

// open creates a session that is already in use by the caller, who must call leave. It returns nil if the owner's share
// of the slots is used up and no session is old enough to be evicted. The fetch is then served without a session.
func (c *sessionCache) open(owner sessionOwner, usesTopicIDs bool, now time.Time) *session {
	c.mu.Lock()
	defer c.mu.Unlock()
	for {
		if c.usedSlots.Take(owner.user, 1, c.maxSlots) == fair.Granted {
			break
		}
		if evicted := c.evictIdle(now); !evicted {
			return nil
		}
	}
	s := &session{
		owner: owner, epoch: 1, usesTopicIDs: usesTopicIDs, busy: true, lastUsed: now,
		partitions: fetchSet{byKey: map[partitionKey]*fetchEntry{}},
	}
	for s.id == 0 || c.byID[s.id] != nil { // choose an unused positive ID; 0 means no session
		s.id = rand.Int32N(1<<31-2) + 1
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

// find returns the session with the given ID, or nil if there is none or it belongs to another principal. The caller holds c.mu.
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

// resize records that a session takes n bytes, and evicts idle sessions if it needs room. If n still exceeds the owner's
// share, it closes the session and returns false; the client then continues with full fetches.
func (c *sessionCache) resize(s *session, n int64) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	for n > s.chargedBytes {
		if c.usedBytes.Take(s.owner.user, n-s.chargedBytes, c.maxBytes) == fair.Granted {
			break
		}
		now := s.lastUsed // the current request has just set it
		if evicted := c.evictIdle(now); !evicted {
			c.remove(s)
			// No incremental fetch has this epoch, so the fetches that wait for the session fail instead of adding to it.
			s.epoch = finalEpoch
			return false
		}
	}
	s.chargedBytes = max(s.chargedBytes, n) // never lowered, because the session's map and lists do not shrink
	return true
}

// remove closes a session and frees its slot. A fetch may still use the session for a long time. In that case the memory
// stays counted, and leave calls remove again after the last fetch. The caller holds c.mu.
func (c *sessionCache) remove(s *session) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.closed {
		s.closed = true
		delete(c.byID, s.id)
		c.lru.Remove(s.lruEntry)
		c.usedSlots.Release(s.owner.user, 1)
	}
	if s.busy {
		return
	}
	c.usedBytes.Release(s.owner.user, s.chargedBytes)
	s.chargedBytes = 0
	for _, e := range s.partitions.byKey {
		e.trigger.Disarm()
	}
	// The session can still get one more fetch:
	//
	//  1. The fetch finds the session in the cache.
	//  2. remove disarms the triggers, so idle entries no longer become active when their partitions change.
	//  3. The fetch enters the session. It would read only the active entries, and miss those changes.
	//
	// Clearing the conditions makes that fetch read all entries.
	s.conditions = fetchConditions{}
}

func (c *sessionCache) len() int {
	c.mu.Lock()
	defer c.mu.Unlock()
	return len(c.byID)
}
