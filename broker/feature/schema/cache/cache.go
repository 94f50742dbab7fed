package cache

import (
	"container/list"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"millrace/broker/base/framing"
	"millrace/broker/feature/schema"
	"millrace/broker/feature/schema/schemas"
	"millrace/net/fair"
)

const (
	// maxAge is after how long a deletion is noticed.
	maxAge = 10 * time.Second
	// retryDelay is how long a failed look-up is not repeated.
	retryDelay  = 250 * time.Millisecond
	loadTimeout = 5 * time.Second
	maxLoads    = 64
	// maxLoadsOfOwner bounds those that wait to parse the schemas of one user.
	maxLoadsOfOwner = 16
	// requestLoad is what a look-up for a request counts towards those limits. Each request fetches its texts again, with its own rights,
	// and the other users' calls to the registry wait behind them.
	requestLoad = 4
	// busyDelay is the pause of a caller that has found maxLoads in progress.
	busyDelay  = 5 * time.Millisecond
	entryBytes = 256
	// freeBytes is what the cache of a request holds without a reservation.
	freeBytes = 256 << 10
)

// ErrOtherSubject means that a schema is not a version of the subject that was named.
var ErrOtherSubject = errors.New("the schema belongs to other subjects")

// Options configures a Cache.
type Options struct {
	Transport schemas.Transport
	MaxBytes  int64
	// ForBroker makes a registry that refuses the login count as unavailable.
	ForBroker bool
	// Logger is told of schemas that cannot be parsed. It may be nil.
	Logger *slog.Logger
}

// Cache finds schemas by their IDs.
//
// A schema may be registered at any time, so an old answer of the registry does not prove that one is missing. The argument since
// is a time, from time.Now, at which the record with the ID existed already. schema.ErrNotFound holds for some moment after that.
type Cache struct {
	opts Options
	ctx  context.Context // ends the look-ups
	// parsing is held while a schema is parsed, which can take seconds and much memory. The owners take turns at it, and have a share of
	// the look-ups that wait for it.
	parsing, waiting *fair.Semaphore
	// shared and memory are nil unless the cache serves one request in a node.
	shared *Cache
	memory *fair.Hold

	mu      sync.Mutex
	entries map[key]*entry
	recent  map[fair.User]*list.List // of *entry, by owner, least recently used first
	weights fair.Limit               // of the entries, by owner
	bytes   int64
	loads   int
	closed  bool
	// No schema had an ID above highest at some moment after highestAt.
	highest   int32
	highestAt time.Time
}

// key is a question: for the schema with an ID or, with a subject, whether that is one of its versions.
type key struct {
	id      schema.ID
	subject string
}

// answer is what a registry has said about a key.
type answer struct {
	at     time.Time // when the look-up began; zero if there is no answer
	found  schemas.Version
	schema schema.Schema // nil for a key with a subject
	err    error
	// owner is the user who has registered the schema or, in a shared cache, who has asked for it.
	owner fair.User
}

// lasts reports whether the answer holds also for records that are newer than it.
func (a answer) lasts() bool {
	return !a.at.IsZero() && (a.err == nil || errors.Is(a.err, schema.ErrUnusable))
}

func (a answer) memoryBytes(k key) int64 {
	n := entryBytes + len(k.subject) + len(a.found.Text)
	for _, ref := range a.found.References {
		n += entryBytes/4 + len(ref.Name) + len(ref.Subject)
	}
	if a.schema != nil {
		n += a.schema.MemoryBytes()
	}
	return int64(n)
}

type entry struct {
	key
	element *list.Element // nil while the entry is not in the cache
	bytes   int64
	answer
	loading  chan struct{} // closed when the look-up in progress ends, or nil
	failure  error         // of the last look-up
	failedAt time.Time
}

// New returns an empty cache. It has goroutines only during look-ups.
func New(o Options) *Cache {
	return &Cache{
		opts: o, ctx: context.Background(), parsing: fair.NewSemaphore(3, 1), waiting: fair.NewSemaphore(maxLoads, maxLoadsOfOwner),
		entries: map[key]*entry{}, recent: map[fair.User]*list.List{},
	}
}

// ForRequest returns a cache that asks a registry with one user's rights until ctx ends. If ctx is from fair.WithMemory, that cache
// reserves its entries until Close, takes turns with the other users of c, and parses only the texts that c does not have.
func (c *Cache) ForRequest(ctx context.Context, registry schemas.Transport) *Cache {
	own := New(Options{Transport: registry, MaxBytes: c.opts.MaxBytes})
	if own.ctx, own.memory = ctx, fair.NewHold(ctx); own.memory != nil {
		own.shared = c
	}
	return own
}

// Close releases the reservation of a result of ForRequest.
func (c *Cache) Close() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.closed = true
	c.memory.Release()
}

// Bytes returns the memory of the entries.
func (c *Cache) Bytes() int64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.bytes
}

// TryFind implements framing.Decoders.
func (c *Cache) TryFind(id schema.ID, since time.Time) (framing.Decoder, bool) {
	return decoderOf(c.TryFindIn("", id, since))
}

// Find implements framing.Decoders.
func (c *Cache) Find(ctx context.Context, id schema.ID, since time.Time) (framing.Decoder, bool) {
	return decoderOf(c.FindIn(ctx, "", id, since))
}

// decoderOf also reports whether a result decides how a record is read.
func decoderOf(s schema.Schema, err error) (_ framing.Decoder, known bool) {
	return s, err == nil || errors.Is(err, schema.ErrNotFound) || errors.Is(err, schema.ErrUnusable)
}

// TryFindIn is FindIn without blocking. If it lacks the answer, it starts to look for it, and returns schema.ErrUnavailable. The
// caller tries again later, with the same since.
func (c *Cache) TryFindIn(subject string, id schema.ID, since time.Time) (schema.Schema, error) {
	s, _, err := c.tryIn(subject, id, since)
	return s, err
}

// FindIn waits for the registry for a few seconds at most. Unless subject is empty, it returns ErrOtherSubject for a schema that is not
// one of its versions.
func (c *Cache) FindIn(ctx context.Context, subject string, id schema.ID, since time.Time) (schema.Schema, error) {
	for began := time.Now(); ; {
		s, loading, err := c.tryIn(subject, id, since)
		if err != errPending || time.Since(began) > loadTimeout {
			return s, err
		}
		var busy <-chan time.Time
		if loading == nil {
			busy = time.After(busyDelay)
		}
		select {
		case <-loading:
		case <-busy:
		case <-ctx.Done():
			return nil, fmt.Errorf("%w: %w", schema.ErrUnavailable, ctx.Err())
		}
	}
}

var errPending = fmt.Errorf("%w: it has not answered yet", schema.ErrUnavailable)

// tryIn asks for the subject first, so that a record with the schema of another subject costs no parsing.
func (c *Cache) tryIn(subject string, id schema.ID, since time.Time) (_ schema.Schema, loading <-chan struct{}, _ error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if subject != "" {
		if _, loading, err := c.try(key{id, subject}, since); err != nil {
			return nil, loading, err
		}
	}
	return c.try(key{id: id}, since)
}

// try returns errPending with the look-up to wait for, or with nil if there are too many. c.mu must be held.
func (c *Cache) try(k key, since time.Time) (_ schema.Schema, loading <-chan struct{}, _ error) {
	e := c.entries[k]
	if e == nil {
		if k.id.Number > c.highest && c.highestAt.After(since) {
			return nil, nil, schema.ErrNotFound
		}
		e = &entry{key: k}
	} else if e.element != nil {
		c.recent[e.owner].MoveToBack(e.element)
	}
	if e.lasts() && time.Since(e.at) > maxAge {
		c.load(e)
	}
	if e.lasts() || e.at.After(since) {
		return e.schema, nil, e.err
	}
	c.load(e)
	if e.loading == nil && e.failure != nil {
		return nil, nil, e.failure
	}
	return nil, e.loading, errPending
}

// load starts a look-up, unless one is in progress, one has just failed, or there are too many. c.mu must be held.
func (c *Cache) load(e *entry) {
	if e.loading != nil || c.loads == maxLoads || e.failure != nil && time.Since(e.failedAt) < retryDelay {
		return
	}
	c.loads++
	c.entries[e.key], e.loading = e, make(chan struct{})
	if e.element != nil { // so that it is not evicted meanwhile
		c.unlist(e)
	}
	before := e.answer
	go func() {
		ctx, cancel := context.WithTimeout(c.ctx, loadTimeout)
		defer cancel()
		a, err := c.lookUp(ctx, e.key, before)
		c.finishLoad(e, a, err)
	}()
}

func (c *Cache) finishLoad(e *entry, a answer, failure error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.loads--
	close(e.loading)
	if n := c.bytes - e.bytes + a.memoryBytes(e.key); failure == nil && n > freeBytes && (c.closed || !c.memory.TryGrow(n)) {
		failure = fmt.Errorf("%w: %w", schema.ErrUnavailable, fair.ErrNoMemory)
	}
	e.loading, e.failure, e.failedAt = nil, failure, time.Now()
	c.weights.Release(e.owner, c.weight(e))
	if failure == nil {
		e.answer = a
	}
	c.add(e)
}

// add makes room for e at the cost of the owners who have the most. c.mu must be held.
func (c *Cache) add(e *entry) {
	n := e.memoryBytes(e.key)
	c.entries[e.key], c.bytes, e.bytes = e, c.bytes+n-e.bytes, n
	c.weights.Add(e.owner, c.weight(e), c.opts.MaxBytes)
	for c.weights.Total() > c.opts.MaxBytes && len(c.recent) > 0 {
		oldest := c.victim()
		c.unlist(oldest)
		c.weights.Release(oldest.owner, c.weight(oldest))
		delete(c.entries, oldest.key)
		c.bytes -= oldest.bytes
	}
	if c.recent[e.owner] == nil {
		c.recent[e.owner] = list.New()
	}
	e.element = c.recent[e.owner].PushBack(e)
}

// weight is what e counts towards MaxBytes. The schemas of a key and a value fit whatever their size, and leave room for other owners.
func (c *Cache) weight(e *entry) int64 { return min(e.bytes, c.opts.MaxBytes*3/8) }

func (c *Cache) victim() (oldest *entry) {
	for owner, entries := range c.recent {
		if oldest == nil || c.weights.Held(owner) > c.weights.Held(oldest.owner) {
			oldest = entries.Front().Value.(*entry)
		}
	}
	return oldest
}

func (c *Cache) unlist(e *entry) {
	c.recent[e.owner].Remove(e.element)
	e.element = nil
	if c.recent[e.owner].Len() == 0 {
		delete(c.recent, e.owner)
	}
}

func (c *Cache) noteHighest(id int32, at time.Time) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if at.After(c.highestAt) {
		c.highest, c.highestAt = id, at
	}
}
