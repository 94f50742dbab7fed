package server

import (
	"encoding/binary"
	"sync"
	"testing"
	"time"

	"millrace/net/runtest"
)

// queueHandler answers each request with size bytes that begin with its number, on one goroutine for each connection, in
// order, and makes the next answer when the output budget allows: what the broker does with all requests but Produce and Fetch.
type queueHandler struct{ size int }

// answering is the queue of one connection.
type answering struct {
	mu   sync.Mutex
	rs   []*Request
	runs bool
	size int
}

func (h queueHandler) Begin(r *Request) {
	q, _ := r.Conn.State.(*answering)
	if q == nil {
		q = &answering{size: h.size}
		r.Conn.State = q
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	q.rs = append(q.rs, r)
	if !q.runs {
		q.runs = true
		go q.run()
	}
}

func (q *answering) Run() { go q.run() }

func (q *answering) run() {
	for {
		q.mu.Lock()
		if len(q.rs) == 0 {
			q.runs = false
			q.mu.Unlock()
			return
		}
		r := q.rs[0]
		q.mu.Unlock()
		if !r.Conn.AwaitOutputBudget(q) {
			return
		}
		q.mu.Lock()
		q.rs = q.rs[1:]
		q.mu.Unlock()
		if r.Conn.Closed() {
			r.ReplyNothing()
			continue
		}
		r.ReplyCopy(frameOf(r.Header.CorrelationID, numbered(r.Header.CorrelationID, q.size)))
	}
}

func numbered(i int32, size int) []byte {
	b := make([]byte, size)
	binary.BigEndian.PutUint32(b, uint32(i))
	return b
}

// ask sends n requests from number first on.
func (c *client) ask(first, n int) {
	c.t.Helper()
	var all []byte
	for i := range n {
		all = append(all, requestFrame(3, int32(first+i), nil)...)
	}
	c.send(all)
}

// settled waits until no more answers are made, and returns what is queued.
func settled(t *testing.T, s *Server) int64 {
	t.Helper()
	last, since := int64(-1), time.Now()
	runtest.Until(t, 10*time.Second, "answers are no longer made", func() bool {
		if n := s.outputBytes.Load(); n != last {
			last, since = n, time.Now()
		}
		return last > 0 && time.Since(since) > 100*time.Millisecond
	})
	return last
}

// All requests have begun before the first answer is there.
func TestResponsesAreBuiltOnlyAsFastAsTheClientReads(t *testing.T) {
	readQueuedResponses(t, 100)
}

func TestResponsesAreBuiltOnlyAsFastAsTheClientReads_Long(t *testing.T) {
	runtest.SkipUnlessLong(t)
	for _, name := range []string{"Plaintext", "OverTLS"} {
		t.Run(name, func(t *testing.T) { readQueuedResponses(t, 500) })
	}
}

func readQueuedResponses(t *testing.T, n int) {
	const size, queued = 300 << 10, 2 << 20
	s := startServer(t, Options{Handler: queueHandler{size}, MaxConnQueued: queued})
	c := dial(t, s)
	c.ask(0, n)
	if got := settled(t, s); got > queued+size+8 {
		t.Fatalf("%d bytes queued, want at most %d and an answer", got, queued)
	}
	for i := range int32(n) {
		c.want(i, numbered(i, size))
	}
	runtest.Until(t, 10*time.Second, "all is over", func() bool { st := s.Stats(); return st.OutputBytes == 0 && st.InFlight == 0 && st.Paused == 0 })
}

func TestAnOutputBudgetWaiterRunsWhenTheConnectionCloses(t *testing.T) {
	s := startServer(t, Options{Handler: queueHandler{300 << 10}, MaxConnQueued: 1 << 20})
	c := dial(t, s)
	c.ask(0, 200)
	settled(t, s)
	_ = c.Close()
	runtest.Until(t, 10*time.Second, "all is over", func() bool {
		st := s.Stats()
		return st.Connections == 0 && st.OutputBytes == 0 && st.InputBytes == 0 && st.InFlight == 0
	})
}

// Clients that do not read share a budget, and are closed when they exceed it. A client that reads gets all its responses.
func TestClientsThatDoNotReadMayNotTakeAllMemory(t *testing.T) {
	runtest.SkipUnlessLong(t)
	const size, conns, budget = 300 << 10, 20, 8 << 20
	s := startServer(t, Options{Handler: queueHandler{size}, MaxOutputBytes: budget, SlowReaderTimeout: time.Second,
		MemoryPressure: func() bool { return false }})
	for range conns {
		dial(t, s).ask(0, 200)
	}
	good := dial(t, s)
	peak := int64(0)
	next := 0
	runtest.Until(t, 10*time.Second, "those that do not read are closed", func() bool {
		good.ask(next, 20)
		for range 20 {
			good.want(int32(next), numbered(int32(next), size))
			next++
			peak = max(peak, s.outputBytes.Load())
		}
		st := s.Stats()
		return st.Shed > 0 && st.OutputBytes < budget/4*3
	})
	if most := int64(budget + (conns+1)*(size+8)); peak > most {
		t.Errorf("%d bytes of answers, want at most the budget and an answer for each connection, %d", peak, most)
	}
	good.ask(next, 1)
	good.want(int32(next), numbered(int32(next), size))
}
