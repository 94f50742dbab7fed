package cost

import (
	"context"
	"reflect"
	"sync"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/net/fair"
)

// SmallBytes is the memory up to which a request or a response is not charged to its user.
const SmallBytes = 64 << 10

// Budget is the memory of a node for decoded requests and their responses. It may be used from any goroutine.
type Budget struct {
	computing, waiting *fair.Semaphore // for requests
	responses          *fair.Semaphore
	requestBytes       int // the most that a request is charged
	responseBytes      int
}

// NewBudget divides limit, the memory of the process. 0 means no limit.
//
// A user gets less than a third of each semaphore. The share for responses has room for one of the largest that is being
// built, and for some that are being sent.
func NewBudget(limit int64) *Budget {
	request, response := int64(64<<20), int64(MaxResponseBytes)
	if limit > 0 {
		request = min(request, limit/64)
		response = min(response, max(limit/16, minResponseBytes)) // the metadata of 100,000 partitions must fit
	}
	return &Budget{
		computing: fair.NewSemaphore(4*request, request), waiting: fair.NewSemaphore(4*request, request),
		responses:    fair.NewSemaphore(4*response, response+response/4),
		requestBytes: int(request), responseBytes: int(response),
	}
}

// Usage returns the bytes that are charged to users, and the number of requests that wait for memory.
func (b *Budget) Usage() (bytes int64, waiting int) {
	for _, s := range []*fair.Semaphore{b.computing, b.waiting, b.responses} {
		taken, n := s.Usage()
		bytes, waiting = bytes+taken, waiting+n
	}
	return bytes, waiting
}

// Admit waits until u may decode and handle a request. It fails only if ctx ends first. The caller must release the
// Ticket. Only a request without side effects is refused because the node has little memory for its response.
func (b *Budget) Admit(ctx context.Context, u fair.User, bound Bound, s Size, readOnly bool) (*Ticket, error) {
	t := &Ticket{ctx: ctx, user: u, limit: bound.ResponseBytes, request: charge{of: b.computing}, response: charge{of: b.responses}}
	if readOnly {
		t.limit = min(t.limit, b.responseBytes)
	}
	if bound.Work == Waits {
		t.request.of = b.waiting
	}
	n := max(s.memory(), bound.MinCharge)
	if n <= SmallBytes {
		return t, nil
	}
	n = min(n, b.requestBytes)
	if err := t.request.of.Acquire(ctx, u, int64(n)); err != nil {
		return nil, err
	}
	t.request.bytes = n
	return t, nil
}

// Ticket is the memory that one request holds.
//
// Reserve, Expect, Add and AddShared are for the handler. They may block, so they must be called on the handler's own
// goroutine without a lock. Once one of them has returned false, the handler should return: the client gets an error
// instead of its response. A nil Ticket, which the calls of other brokers have, allows everything.
type Ticket struct {
	ctx   context.Context
	user  fair.User
	limit int // of the response
	built int // the memory of the response so far; above limit if the handler was told to stop
	saved int // what the footprint of the response overstates, because its parts share memory

	mu                sync.Mutex
	request, response charge
}

type charge struct {
	of    *fair.Semaphore
	bytes int
}

func (c charge) release(u fair.User) {
	if c.bytes > 0 {
		c.of.Release(u, int64(c.bytes))
	}
}

type ticketKey struct{}

// Context returns a context for the handler, from which TicketOf returns t.
func (t *Ticket) Context() context.Context { return context.WithValue(t.ctx, ticketKey{}, t) }

// TicketOf returns the Ticket in the context of a client, or nil.
func TicketOf(ctx context.Context) *Ticket {
	t, _ := ctx.Value(ticketKey{}).(*Ticket)
	return t
}

// Reserve waits for the memory of the largest response. It reports whether the handler should go on.
func (t *Ticket) Reserve() bool { return t == nil || t.Expect(t.limit) }

// Expect is Reserve for a response of about n bytes of memory. Only the first reservation of a request takes memory,
// because requests that wait for more while they hold some could wait for each other.
func (t *Ticket) Expect(n int) bool {
	switch {
	case t == nil:
		return true
	case t.built > t.limit:
		return false
	case n <= SmallBytes || t.reserved():
		return true
	}
	n = min(n, t.limit)
	if err := t.response.of.Acquire(t.ctx, t.user, int64(n)); err != nil {
		return t.stop()
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.response.bytes = n
	return true
}

func (t *Ticket) reserved() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.response.bytes > 0
}

func (t *Ticket) stop() bool {
	t.built = t.limit + 1
	return false
}

// Add counts a part of the response, given as a pointer to a kmsg struct, and calls Reserve when the response is no
// longer small. It reports whether the handler should go on.
func (t *Ticket) Add(part any) bool {
	return t == nil || t.add(footprintOf(part).memory)
}

// AddShared is Add for a part whose lists are those of an earlier part. It counts the struct and its encoding.
func (t *Ticket) AddShared(part any) bool {
	if t == nil {
		return true
	}
	f := footprintOf(part)
	n := min(int(reflect.TypeOf(part).Elem().Size())+f.encoded, f.memory)
	t.saved += f.memory - n
	return t.add(n)
}

func (t *Ticket) add(n int) bool {
	t.built += n
	if t.ctx.Err() != nil {
		return t.stop()
	}
	return t.built <= SmallBytes || t.Reserve()
}

// Check returns the excess of a response that is incomplete or too large. Otherwise it returns its EncodedBytes.
func (t *Ticket) Check(resp kmsg.Response) (encodedBytes int, _ *Excess) {
	f := footprintOf(resp)
	if max(f.memory-t.saved, t.built) > t.limit {
		return 0, &Excess{ResponseBytes, t.limit}
	}
	return f.encoded, nil
}

// Keep takes up to n bytes out of the Ticket for an encoded response. They stay charged until release is called.
func (t *Ticket) Keep(n int) (release func()) {
	t.mu.Lock()
	defer t.mu.Unlock()
	from := &t.request
	if t.response.bytes > 0 {
		from = &t.response
	}
	kept := charge{from.of, min(n, from.bytes)}
	from.bytes -= kept.bytes
	return func() { kept.release(t.user) }
}

// Release gives back what the Ticket holds. It may be called more than once.
func (t *Ticket) Release() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.request.release(t.user)
	t.response.release(t.user)
	t.request.bytes, t.response.bytes = 0, 0
}
