package server

import (
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"millrace/net/runtest"
)

// coldServer serves a file that is not in the page cache, of which the kernel reads nothing ahead by itself.
func coldServer(t *testing.T, size int) *rangeServer {
	t.Helper()
	h := &rangeServer{f: patternFile(t, size)}
	if err := unix.Fadvise(int(h.f.Fd()), 0, 0, unix.FADV_RANDOM); err != nil {
		t.Fatal(err)
	}
	var p prober
	runtest.Until(t, 10*time.Second, "the file is on the disk only", func() bool { // the kernel keeps pages that it has just handled
		chill(t, h.f)
		return !p.cachedOrLoading(int(h.f.Fd()), 0, 1)
	})
	return h
}

func TestPipelinedColdRangesKeepTheirOrder(t *testing.T) {
	h := coldServer(t, 12<<20)
	s := startServer(t, Options{Handler: h, Loops: 1})
	c := dial(t, s)
	var all []byte
	for i := range int32(40) {
		all = append(all, rangeRequest(i, int64(i)*234_567, 1<<20+int(i))...)
	}
	go c.send(all)
	for i := range int32(40) {
		got, b, err := c.receive()
		if err != nil || got != i || len(b) != 1<<20+int(i) {
			t.Fatalf("response %d: %d, %d bytes, %v", i, got, len(b), err)
		}
		checkPattern(t, b, int64(i)*234_567)
	}
	runtest.Until(t, 10*time.Second, "references are released", h.released)
}

// The blocks after a range are prefetched while it is sent, and those after a response while the client processes it.
func TestColdReadsPrefetchTheFollowingBlocks(t *testing.T) {
	h := coldServer(t, 32<<20)
	s := startServer(t, Options{Handler: h, Loops: 1})
	c := dial(t, s)
	const n = 5 << 20
	c.send(rangeRequest(1, 0, n))
	_, b, err := c.receive()
	if err != nil || len(b) != n {
		t.Fatalf("%d bytes, %v", len(b), err)
	}
	checkPattern(t, b, 0)
	runtest.Until(t, 10*time.Second, "the block behind the response is read", func() bool { return h.loaded.Load() >= n+aheadBlockBytes })
	runtest.Until(t, 10*time.Second, "references are released", h.released)
	before := s.Stats().ColdReads
	c.send(rangeRequest(2, n, 1<<20))
	if _, b, err := c.receive(); err != nil || len(b) != 1<<20 {
		t.Fatalf("%d bytes, %v", len(b), err)
	}
	if waits := s.Stats().ColdReads - before; waits != 0 {
		t.Errorf("%d waits for the disk", waits)
	}
}

func TestClosingAConnectionDuringAColdReadReleasesTheFileAfterwards(t *testing.T) {
	h := coldServer(t, 8<<20)
	h.enter, h.gate = make(chan struct{}, 64), make(chan struct{})
	s := startServer(t, Options{Handler: h, Loops: 1})
	c := dial(t, s)
	c.send(rangeRequest(1, 0, 4<<20))
	<-h.enter
	_ = c.Close()
	runtest.Until(t, 10*time.Second, "the connection is gone", func() bool { return s.Stats().Connections == 0 })
	if h.released() {
		t.Error("the file was given back while it is read")
	}
	close(h.gate)
	runtest.Until(t, 10*time.Second, "references are released", h.released)
	if n := s.Stats().InFlight; n != 0 {
		t.Errorf("%d requests in flight", n)
	}
}

func TestAReadErrorIsReportedToTheFilesOwner(t *testing.T) {
	for _, n := range []int{200, 1 << 20} {
		h := coldServer(t, 4<<20)
		h.broken = true
		s := startServer(t, Options{Handler: h})
		c := dial(t, s)
		c.send(rangeRequest(1, 0, n))
		if _, b, err := c.receive(); err == nil {
			t.Errorf("got %d bytes that cannot be read", len(b))
		}
		runtest.Until(t, 10*time.Second, "the file is told", func() bool { return h.unreadable.Load() == 1 })
		runtest.Until(t, 10*time.Second, "references are released", h.released)
	}
}

// twoDisks serves requests with a negative correlation ID from the first file and all others from the second.
type twoDisks struct{ first, second *rangeServer }

func (h twoDisks) Begin(r *Request) {
	if r.Header.CorrelationID < 0 {
		h.first.Begin(r)
	} else {
		h.second.Begin(r)
	}
}

func TestAHungDiskDoesNotDelayColdReadsFromAnother(t *testing.T) {
	hung, healthy := coldServer(t, 1<<20), coldServer(t, 1<<20)
	hung.enter, hung.gate = make(chan struct{}, 1024), make(chan struct{})
	s := startServer(t, Options{Handler: twoDisks{hung, healthy}, Loops: 1})
	defer close(hung.gate)
	for range 2 * DefaultReaders {
		dial(t, s).send(rangeRequest(-1, 0, 1<<20))
	}
	runtest.Until(t, 10*time.Second, "all readers of the hung disk wait", func() bool { return hung.loads.Load() == DefaultReaders })
	c := dial(t, s)
	c.send(rangeRequest(1, 0, 1<<20))
	_, b, err := c.receive()
	if err != nil {
		t.Fatal(err)
	}
	checkPattern(t, b, 0)
}
