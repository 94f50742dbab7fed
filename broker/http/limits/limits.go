// Package limits bounds the number, the duration and the bodies of the requests to the console and the HTTP API.
//
// A request begins as an ordinary one, which must end within Timeout. A handler that waits for records calls Stream. Its
// request then counts against a separate limit, so that streams cannot keep pages from being served.
// So does one that waits for jobs (Poll), and one whose client is slow to send or to read. One user gets three quarters of each limit.
package limits

import (
	"context"
	"errors"
	"net/http"
	"sync"
	"time"

	"millrace/net/fair"
	"millrace/net/wait"
)

// Timeout is how long an ordinary request may take.
const Timeout = 30 * time.Second

const (
	writeTimeout = 10 * time.Second // for each write of a stream, and for the end of any response
	queueTimeout = 2 * time.Second  // for a request to get its turn
)

// ErrBusy means that as many requests are in progress as the node allows, which is none once it is stopping.
var ErrBusy = errors.New("too many concurrent requests, or the node is stopping; try again later")

// Class is a set of requests that share their limits.
type Class struct {
	requests, streams, polls, slow *fair.Semaphore
	bodyBytes                      int64

	mu       sync.Mutex
	draining bool
	ordinary sync.WaitGroup // the requests that are not streams; added to under mu
}

// NewClass returns a Class with the given numbers of concurrent ordinary requests, streams and polls.
func NewClass(requests, streams, polls int, bodyBytes int64) *Class {
	return &Class{
		requests: newSlots(requests), streams: newSlots(streams), polls: newSlots(polls), slow: newSlots(requests), bodyBytes: bodyBytes,
	}
}

func newSlots(n int) *fair.Semaphore { return fair.NewSemaphoreWithReserve(int64(max(n, 1))) }

// Streams returns the number of streams and polls in progress.
func (c *Class) Streams() int {
	streams, _ := c.streams.Usage()
	polls, _ := c.polls.Usage()
	return int(streams + polls)
}

// Drain refuses new requests with ErrBusy, and waits until the ordinary ones in progress or ctx have ended.
func (c *Class) Drain(ctx context.Context) {
	c.mu.Lock()
	c.draining = true
	c.mu.Unlock()
	ended := make(chan struct{})
	go func() {
		c.ordinary.Wait()
		close(ended)
	}()
	wait.Receive(ctx.Done(), ended)
}

// admit takes a slot for an ordinary request, and reports false if there was none within queueTimeout.
func (c *Class) admit(ctx context.Context, user fair.User) bool {
	ctx, cancel := context.WithTimeout(ctx, queueTimeout)
	defer cancel()
	err := c.requests.Acquire(ctx, user, 1)
	if err != nil {
		return false
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.draining {
		c.requests.Release(user, 1)
		return false
	}
	c.ordinary.Add(1)
	return true
}

// admission is the state of one request.
type admission struct {
	class    *Class
	user     fair.User
	control  *http.ResponseController
	deadline *time.Timer

	mu       sync.Mutex
	slot     *fair.Semaphore // of which the request holds one; nil when it has ended
	waitLeft time.Duration   // what is left of maxClientWait
}

// moveTo exchanges the request's slot for one of next, and reports false if there is none. The caller must hold mu.
func (a *admission) moveTo(next *fair.Semaphore) bool {
	if a.slot == next {
		return true
	}
	if a.slot == nil || next != nil && !next.TryAcquire(a.user, 1) {
		return false
	}
	a.slot.Release(a.user, 1)
	if !a.isLong() && next != a.class.slow {
		a.class.ordinary.Done()
	}
	a.slot = next
	return true
}

// isLong reports whether the request is a stream or a poll. The caller must hold mu.
func (a *admission) isLong() bool { return a.slot == a.class.streams || a.slot == a.class.polls }

type admissionKey struct{}

// Serve calls next within the limits, and reports whether that has called Stream. It returns ErrBusy, and has written
// nothing, if the request has not got its turn.
func (c *Class) Serve(w http.ResponseWriter, r *http.Request, user fair.User, next http.Handler) (streamed bool, err error) {
	if !c.admit(r.Context(), user) {
		return false, ErrBusy
	}
	ctx, cancel := context.WithCancelCause(r.Context())
	control := http.NewResponseController(w)
	a := &admission{class: c, user: user, control: control, slot: c.requests, waitLeft: maxClientWait}
	a.deadline = time.AfterFunc(Timeout, func() { cancel(context.DeadlineExceeded) })
	defer func() {
		a.deadline.Stop()
		cancel(nil)
		a.mu.Lock()
		defer a.mu.Unlock()
		streamed = a.isLong()
		a.moveTo(nil)
	}()
	// Setting a deadline fails only if the connection is closed, or if w belongs to a test.
	_ = control.SetWriteDeadline(time.Now().Add(Timeout + writeTimeout))
	r = r.WithContext(context.WithValue(ctx, admissionKey{}, a))
	if r.ContentLength != 0 {
		_ = control.SetReadDeadline(time.Now().Add(Timeout))
		r.Body = http.MaxBytesReader(w, timedBody{r.Body, a}, c.bodyBytes)
	}
	next.ServeHTTP(timedWriter{w, a}, r)
	_ = control.SetWriteDeadline(time.Now().Add(writeTimeout)) // the deadline of a stream's last write may have passed
	return false, nil                                          // the deferred function sets streamed
}

// Writer writes a response that takes long. A write fails if the client does not read it in time.
type Writer struct {
	w       http.ResponseWriter
	control *http.ResponseController
}

// Stream lets a request continue for d, after which its context ends. The caller may wait for a shorter time, and may
// still write a whole response to w. Stream returns ErrBusy if there are too many streams.
func Stream(w http.ResponseWriter, r *http.Request, d time.Duration) (*Writer, error) {
	return prolong(w, r, d, func(c *Class) *fair.Semaphore { return c.streams })
}

// Poll is Stream for a request that holds no client and no buffer while it waits. Its limit can therefore be higher.
func Poll(w http.ResponseWriter, r *http.Request, d time.Duration) error {
	_, err := prolong(w, r, d, func(c *Class) *fair.Semaphore { return c.polls })
	return err
}

func prolong(w http.ResponseWriter, r *http.Request, d time.Duration, slots func(*Class) *fair.Semaphore) (*Writer, error) {
	if a, ok := r.Context().Value(admissionKey{}).(*admission); ok {
		a.mu.Lock()
		defer a.mu.Unlock()
		if !a.moveTo(slots(a.class)) {
			return nil, ErrBusy
		}
		a.deadline.Reset(d)
	}
	s := &Writer{w, http.NewResponseController(w)}
	_ = s.control.SetWriteDeadline(time.Now().Add(d + writeTimeout))
	return s, nil
}

func (s *Writer) Write(b []byte) (int, error) {
	_ = s.control.SetWriteDeadline(time.Now().Add(writeTimeout))
	return s.w.Write(b)
}

// Flush sends what has been written.
func (s *Writer) Flush() error {
	_ = s.control.SetWriteDeadline(time.Now().Add(writeTimeout))
	return s.control.Flush()
}
