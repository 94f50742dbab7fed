package sharestate

import (
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/broker/api/coordinator"
	"millrace/net/fair"
	"millrace/net/wait"
	"millrace/net/wire"
)

const (
	// retryLimit is how long an operation is retried. It is longer than a failover of the coordinator, and shorter than
	// the time for which clients wait for a response.
	retryLimit = 20 * time.Second

	maxOperationsPerRequest = 256
)

// The backoff between the attempts doubles within these bounds.
var backoff = wait.Backoff{First: 5 * time.Millisecond, Max: 250 * time.Millisecond}

// ClientOptions configures a Client. All fields but CountLag are required.
type ClientOptions struct {
	// Find returns the broker that coordinates a key, and reports false if there is none at present.
	Find     func(Key) (node int32, ok bool)
	Topics   coordinator.Topics
	Listener string // the listener on which brokers reach each other
	Caller   coordinator.Caller
	Logger   *slog.Logger
	// CountLag asks the partitions' leaders for the unfinished records that are not hidden, and waits. A lag is -1 if unknown.
	CountLag func([]Key) []int64
}

// Client reaches the coordinators of share partitions. Its methods do not block, and any goroutine may call them. Each
// calls done once, on another goroutine, and done must not block.
//
// An operation that has found no working coordinator within 20 seconds fails with COORDINATOR_NOT_AVAILABLE, and may
// still take effect. Operations that are in flight together can take effect in any order.
type Client struct {
	opts       ClientOptions
	retryLimit time.Duration
	closed     atomic.Bool
	retries    atomic.Int64
	warnedAt   atomic.Int64 // in Unix seconds

	mu    sync.Mutex
	queue []*operation // a call of sendQueued is scheduled if it is not empty
}

// operation is one request for one share partition.
type operation struct {
	api        *api
	key        Key
	state      State                        // the argument
	owner      fair.User                    // of Initialize
	truncation Truncation                   // of Read
	confirm    func(done func(*kerr.Error)) // if not nil, it must succeed before each retry
	done       func(State, *kerr.Error)
	started    time.Time
	failures   int
}

// api encodes and decodes one of the coordinator's requests.
type api struct {
	// request returns a request with one topic entry for each operation. The operations belong to one group.
	request func(ops []*operation) kmsg.Request
	// results returns the result for each partition of a response. A coordinator keeps the order of the request.
	results func(kmsg.Response) []result
	// once means that a failed operation is not retried.
	once bool
}

// result is the coordinator's answer for one share partition.
type result struct {
	state State
	code  int16
}

// codesOf returns the results of a response that has only an error code for each partition.
func codesOf(resp kmsg.Response) (results []result) {
	wire.EachErrorCode(resp, func(code int16) { results = append(results, result{code: code}) })
	return results
}

// NewClient returns a Client.
func NewClient(o ClientOptions) *Client { return &Client{opts: o, retryLimit: retryLimit} }

// Close ends the retries, so that all operations fail soon.
func (c *Client) Close() { c.closed.Store(true) }

// Retries returns the number of attempts that have been repeated.
func (c *Client) Retries() int64 { return c.retries.Load() }

func (c *Client) start(op operation) {
	op.started = time.Now()
	c.enqueue(&op)
}

func withoutState(done func(*kerr.Error)) func(State, *kerr.Error) {
	return func(_ State, err *kerr.Error) { done(err) }
}

func (c *Client) enqueue(op *operation) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.queue = append(c.queue, op); len(c.queue) == 1 {
		go c.sendQueued()
	}
}

// sendQueued sends the queued operations in as few requests as possible. It does not wait for earlier requests: the
// coordinator's group commit combines the writes anyway, and a write would otherwise wait for two flushes.
func (c *Client) sendQueued() {
	c.mu.Lock()
	queue := c.queue
	c.queue = nil
	c.mu.Unlock()
	type destination struct {
		node  int32
		api   *api
		group string
	}
	requests := map[destination][]*operation{}
	for _, op := range queue {
		if node, ok := c.opts.Find(op.key); ok {
			d := destination{node, op.api, op.key.Group}
			requests[d] = append(requests[d], op)
		} else {
			c.retry(op, kerr.CoordinatorNotAvailable)
		}
	}
	for d, all := range requests {
		for ops := range slices.Chunk(all, maxOperationsPerRequest) {
			c.opts.Caller.Call(d.node, d.api.request(ops), func(resp kmsg.Response, err error) { c.answered(ops, resp, err) })
		}
	}
}

func (c *Client) answered(ops []*operation, resp kmsg.Response, err error) {
	var results []result
	if err == nil {
		if results = ops[0].api.results(resp); len(results) != len(ops) {
			err = kerr.UnknownServerError
		}
	}
	for i, op := range ops {
		if err != nil {
			c.retry(op, err)
		} else if code := kerr.TypedErrorForCode(results[i].code); c.retriable(op.key, code) {
			c.retry(op, code)
		} else {
			op.done(results[i].state, code)
		}
	}
}

func (c *Client) retriable(k Key, err *kerr.Error) bool {
	switch err {
	case kerr.NotCoordinator, kerr.CoordinatorNotAvailable, kerr.CoordinatorLoadInProgress:
		return true
	case kerr.UnknownTopicOrPartition: // the coordinator's metadata may be behind this broker's
		return partitionExists(c.opts.Topics, k)
	}
	return false
}

func partitionExists(topics coordinator.Topics, k Key) bool {
	name, ok := topics.TopicName(k.TopicID)
	n, _ := topics.PartitionCount(name)
	return ok && k.Partition >= 0 && k.Partition < n
}

// retry queues op again after a backoff, or fails it if its time is up.
func (c *Client) retry(op *operation, cause error) {
	persistent := !op.api.once && !c.closed.Load()
	if persistent && time.Since(op.started) < c.retryLimit {
		c.retries.Add(1)
		delay := backoff.Delay(op.failures)
		op.failures++
		time.AfterFunc(delay, func() { c.repeat(op) })
		return
	}
	if now := time.Now().Unix(); persistent && c.warnedAt.Swap(now) != now { // many operations fail together
		c.opts.Logger.Warn("failed to reach the share coordinator", "key", coordinator.TruncateForLog(op.key.String()),
			"attempts", op.failures+1, "err", cause)
	}
	op.done(State{StartOffset: NoOffset}, kerr.CoordinatorNotAvailable)
}

func (c *Client) repeat(op *operation) {
	if op.confirm == nil {
		c.enqueue(op)
		return
	}
	op.confirm(func(err *kerr.Error) {
		if err != nil {
			op.done(State{StartOffset: NoOffset}, err)
			return
		}
		c.enqueue(op)
	})
}
