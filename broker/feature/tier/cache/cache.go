package cache

import (
	"container/list"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"millrace/broker/feature/tier/archive"
	"millrace/broker/feature/tier/store"
	"millrace/net/fair"
	"millrace/net/wait"
	"millrace/replication"
)

const (
	maxLoads = 64
	// loadingShare is the part of the cache that may be on its way for one user. The store divides its bandwidth among requests, so
	// another user waits for all of that.
	loadingShare = 10
	// retryDelay is how long the failure of a load is remembered.
	retryDelay = 500 * time.Millisecond
	// unreadTime is how long a loaded entry is kept for its reader.
	unreadTime = 2 * time.Second
	// wakeDelay is the pause before readers are woken that were refused, or that may have begun to wait just after their load ended.
	wakeDelay = 20 * time.Millisecond
)

// Cache implements replication.TierReader.
type Cache struct {
	bucket archive.Bucket
	size   int64
	logger *slog.Logger
	ctx    context.Context
	stop   context.CancelFunc
	logs   fair.LogLimit[bool]
	// processors bounds the decryption and checking of chunks, so that reads from the store leave processors for local work.
	processors *fair.Semaphore

	// Hits counts the reads that have returned records, and Unreadable the loads that have failed with replication.ErrTierUnreadable.
	Hits, Unreadable atomic.Int64
	unreadableAt     wait.Moment

	mu           sync.Mutex
	entries      map[key]*entry
	chunks       pool
	indexes      pool // manifests and footers
	held, loads  fair.Limit
	loadingBytes fair.Limit
	refused      map[waker]bool // wait for a share
	waking       bool           // a timer will wake them
}

// pool is the entries of one kind.
type pool struct {
	evictable list.List // of *entry, least recently used first
	used      int64
}

// indexShare is the part of the cache from which chunks do not evict manifests and footers. A read needs those again after each of its
// loads, so it would never complete while other reads replace the cache faster than it is woken.
const indexShare = 8

type waker interface{ Wake() }

// key is an object, and the position of a chunk in it, or indexPosition.
type key struct {
	name     string
	position int64
}

// indexPosition stands for a whole manifest, or for the footer of an object.
const indexPosition = -1

func (c *Cache) poolOf(e *entry) *pool {
	if e.key.position == indexPosition {
		return &c.indexes
	}
	return &c.chunks
}

type phase uint8

const (
	loading phase = iota
	unread        // it counts against its owner, like one that is loading
	loaded
	failed
)

type entry struct {
	key     key
	phase   phase
	value   any
	err     error
	bytes   int64
	owner   fair.User
	charged int64 // to owner
	loads   int64 // likewise, while it is loading
	pins    int
	element *list.Element // in the evictable list of its pool, or nil
	usedAt  time.Time     // when it last moved to the back of that list
	waiters map[waker]bool
	ahead   int // how many chunks are loaded in advance when a reader finishes this one
}

// allows reports whether u may take n more of size. It leaves at least as much free as the user then has.
func allows(l *fair.Limit, u fair.User, n, size int64) bool {
	return l.Total()+n <= size && (l.Held(u) == 0 || l.Held(u)+n <= size-l.Total()-n)
}

// New returns a cache of size bytes. The caller must Close it.
func New(b archive.Bucket, size int64, logger *slog.Logger) *Cache {
	c := &Cache{bucket: b, size: size, logger: logger, entries: map[key]*entry{}, refused: map[waker]bool{}}
	half := int64(max(runtime.GOMAXPROCS(0)/2, 1))
	c.processors = fair.NewSemaphore(half, half)
	c.ctx, c.stop = context.WithCancel(context.Background())
	return c
}

// Close ends the loads in progress.
func (c *Cache) Close() { c.stop() }

// Used returns the bytes in the cache.
func (c *Cache) Used() int64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.used()
}

func (c *Cache) used() int64 { return c.chunks.used + c.indexes.used }

// NoteUnreadable raises Unreadable.
func (c *Cache) NoteUnreadable() {
	c.Unreadable.Add(1)
	c.unreadableAt.Mark()
}

// UnreadableWithin reports whether Unreadable has risen within the last d.
func (c *Cache) UnreadableWithin(d time.Duration) bool { return c.unreadableAt.Age() < d }

// reader is on whose behalf an entry is needed. Without a waker it is only loaded in advance.
type reader struct {
	waker waker
	user  fair.User
	ahead int
	// joins is set if the entry is loaded by the request of another; see span.
	joins bool
	// The manifest that the read began with, and the partition that had it.
	manifest  string
	partition *replication.Partition
	next      int64 // the offset after those that the entry is for
}

// isOutdated reports whether the partition has moved on to another manifest, so that the reader's objects may have been deleted.
func (r reader) isOutdated() bool {
	if r.partition == nil {
		return false
	}
	t := r.partition.Tier()
	return t == nil || t.Manifest != r.manifest && t.Tail != r.manifest
}

// loader returns a value and its size in memory.
type loader func(context.Context) (value any, bytes int64, _ error)

// charge is what an entry counts against a user. A single batch may be larger than the cache.
func (c *Cache) charge(bytes int64) int64 { return min(bytes, c.size/4) }

// holdable is how much the users may hold together.
func (c *Cache) holdable() int64 { return c.size - c.size/indexShare }

// get returns an entry that has its value. c.mu must be held.
func (c *Cache) get(r reader, k key, expectedBytes int64, load loader) (*entry, error) {
	e := c.entries[k]
	if e == nil {
		e = c.startLoad(r, k, expectedBytes, load)
	}
	switch {
	case e == nil && r.waker != nil:
		c.refused[r.waker] = true
	case e == nil:
	case e.phase == loading || e.phase == failed:
		if r.waker != nil {
			e.waiters[r.waker] = true
		}
		if e.phase == failed {
			return nil, e.err
		}
	default:
		if e.element != nil {
			c.poolOf(e).evictable.MoveToBack(e.element)
			e.usedAt = time.Now()
		}
		return e, nil
	}
	return nil, replication.ErrTierBusy
}

// readAheadOwner is charged for what is loaded in advance. A user who does not read on would otherwise wait for that to expire.
var readAheadOwner = fair.User{Name: "read-ahead"}

func (c *Cache) mayLoad(u fair.User, n, loads int64) bool {
	switch {
	case !allows(&c.held, u, n, c.holdable()) || !allows(&c.loads, u, loads, maxLoads):
		return false
	case u == readAheadOwner:
		return c.held.Total()+n <= c.size/4 && c.loads.Total()+loads <= maxLoads*3/8
	}
	return c.loadingBytes.Held(u) < c.size/loadingShare
}

func (c *Cache) startLoad(r reader, k key, expectedBytes int64, load loader) *entry {
	n, loads := c.charge(expectedBytes), int64(1)
	if r.joins {
		loads = 0
	}
	if r.waker == nil {
		r.user = readAheadOwner
	}
	if !c.mayLoad(r.user, n, loads) {
		return nil
	}
	e := &entry{key: k, owner: r.user, charged: n, loads: loads, waiters: map[waker]bool{}, ahead: r.ahead}
	c.entries[k] = e
	c.held.Add(r.user, n, c.size)
	c.loads.Add(r.user, loads, maxLoads)
	c.loadingBytes.Add(r.user, n, c.size)
	c.resize(e, expectedBytes)
	go func() {
		value, bytes, err := load(c.ctx)
		c.finishLoad(e, value, bytes, c.describe(r, err))
	}()
	return e
}

var logRate = fair.LogRate{Interval: time.Minute, Keys: 2, LinesPerKey: 5}

// describe logs the error of a load, and returns it in the form that readers know.
func (c *Cache) describe(r reader, err error) error {
	switch {
	case err == nil:
		return nil
	case errors.Is(err, store.ErrNotFound) && r.isOutdated():
		return fmt.Errorf("%w: %v", replication.ErrTierFailed, err)
	}
	unreadable := archive.IsUnreadable(err)
	if archive.IsLost(err) {
		err = &replication.LostRangeError{Next: r.next, Err: err}
	} else if unreadable {
		err = fmt.Errorf("%w: %v", replication.ErrTierUnreadable, err)
	}
	if _, ok := c.logs.Admit(logRate, unreadable); ok && c.ctx.Err() == nil {
		c.logger.Warn("failed to read from remote storage", "err", err)
	}
	if !unreadable {
		return fmt.Errorf("%w: %v", replication.ErrTierFailed, err)
	}
	c.NoteUnreadable()
	return err
}

func (c *Cache) finishLoad(e *entry, value any, bytes int64, err error) {
	c.mu.Lock()
	c.loads.Release(e.owner, e.loads)
	c.loadingBytes.Release(e.owner, e.charged)
	c.freed()
	e.phase, e.value, e.err = unread, value, err
	keep := unreadTime
	if err != nil {
		c.markRead(e)
		e.phase, keep = failed, retryDelay
	}
	c.resize(e, bytes)
	c.mu.Unlock()
	c.wakeWaiters(e)
	time.AfterFunc(wakeDelay, func() { c.wakeWaiters(e) })
	time.AfterFunc(keep, func() { c.wakeWaiters(c.expire(e)) })
}

// expire ends the time for which an entry is unread or failed. It returns an entry with the waiters that should try again.
func (c *Cache) expire(e *entry) *entry {
	c.mu.Lock()
	defer c.mu.Unlock()
	woken := &entry{waiters: e.waiters}
	if e.phase == failed {
		c.remove(e)
	} else {
		c.markRead(e)
	}
	e.waiters = nil
	return woken
}

func (c *Cache) wakeWaiters(e *entry) {
	c.mu.Lock()
	waiters := slices.Collect(maps.Keys(e.waiters))
	c.mu.Unlock()
	for _, w := range waiters {
		w.Wake()
	}
}

// markRead ends the charge for an unread entry.
func (c *Cache) markRead(e *entry) {
	if e.phase != unread {
		return
	}
	c.held.Release(e.owner, e.charged)
	e.phase = loaded
	if e.err == nil {
		e.waiters = nil
		c.unpinned(e)
	}
	c.freed()
}

func (c *Cache) unpinned(e *entry) {
	if e.pins == 0 && e.phase == loaded {
		e.element, e.usedAt = c.poolOf(e).evictable.PushBack(e), time.Now()
	}
}

// pin keeps an entry until the result is released. It returns nil if the user holds too much.
func (c *Cache) pin(r reader, e *entry) *pin {
	n, wasLoadedFor := c.charge(e.bytes), e.phase == unread && (e.owner == r.user || e.owner == readAheadOwner)
	if !wasLoadedFor && c.held.Held(r.user) > 0 && !allows(&c.held, r.user, n, c.holdable()) {
		c.refused[r.waker] = true
		return nil
	}
	e.pins++
	c.markRead(e)
	if e.element != nil {
		c.chunks.evictable.Remove(e.element)
		e.element = nil
	}
	c.held.Add(r.user, n, c.size)
	return &pin{c, e, r.user}
}

type pin struct {
	cache *Cache
	entry *entry
	user  fair.User
}

// Release implements segment.Range.Ref.
func (p *pin) Release() {
	c := p.cache
	c.mu.Lock()
	defer c.mu.Unlock()
	c.held.Release(p.user, c.charge(p.entry.bytes))
	p.entry.pins--
	c.unpinned(p.entry)
	c.evict()
	c.freed()
}

// freed wakes the readers that were refused, but not for each release.
func (c *Cache) freed() {
	if c.waking || len(c.refused) == 0 {
		return
	}
	c.waking = true
	time.AfterFunc(wakeDelay, func() {
		c.mu.Lock()
		woken := &entry{waiters: c.refused}
		c.refused, c.waking = map[waker]bool{}, false
		c.mu.Unlock()
		c.wakeWaiters(woken)
	})
}

func (c *Cache) resize(e *entry, bytes int64) {
	c.poolOf(e).used += bytes - e.bytes
	e.bytes = bytes
	c.evict()
}

func (c *Cache) evict() {
	for c.used() > c.size {
		oldest := c.indexes.evictable.Front()
		if oldest == nil || c.indexes.used <= c.size/indexShare {
			oldest = c.chunks.evictable.Front()
		}
		if oldest == nil {
			return
		}
		c.remove(oldest.Value.(*entry))
	}
}

func (c *Cache) remove(e *entry) {
	p := c.poolOf(e)
	if e.element != nil {
		p.evictable.Remove(e.element)
	}
	delete(c.entries, e.key)
	p.used -= e.bytes
	e.element, e.value = nil, nil // a timer may still refer to the entry
}
