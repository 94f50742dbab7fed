package server

import (
	"context"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/panjf2000/gnet/v2"
	"github.com/panjf2000/gnet/v2/pkg/pool/goroutine"

	"millrace/net/fair"
	"millrace/net/wait"
)

// readBufferBytes is the size in bytes of each loop's gnet read buffer.
const readBufferBytes = 64 << 10

// Server is a set of listeners and the loops that serve their connections.
type Server struct {
	errorCounts errorCounts // the error codes in responses

	o          Options
	handler    Handler
	log        *slog.Logger
	gnet       *gnet.Client // gnet's loops without its acceptor; see the package comment
	loops      []*loop
	listeners  []*Listener
	writable   *writableWatcher // an auxiliary epoll instance, which waits until full sockets can be written again
	readers    *readerPools     // the goroutines that load file ranges into the page cache
	limits     limits           // counts the connections and enforces their limits
	logins     loginBudget      // bounds the memory of clients that have not authenticated
	handshakes handshakes       // the state that TLS handshakes share
	accounts   accounts         // the memory that each user holds
	shortage   shortageTimes    // since when request memory has been short

	stopping    atomic.Bool  // gnet is being stopped
	inputBytes  atomic.Int64 // bytes of memory in unanswered requests
	outputBytes atomic.Int64 // bytes of memory in unsent responses
	socketBytes atomic.Int64 // bytes in the kernel's queues, as last measured

	// Totals since the start, and the latest refusal of a connection.
	accepted, refused, acceptErrors, loginTimeouts atomic.Int64
	lastRefusal                                    atomic.Pointer[Refusal]

	acceptLog, refuseLog, badFrameLog, shedLog onceAMinute // each limits the rate of one kind of log message

	stop          chan struct{}  // closed when shutdown begins
	acceptors     sync.WaitGroup // the goroutines that accept, and those of TLS handshakes
	tickGoroutine sync.WaitGroup // the goroutine of tickLoops
	shutdownMu    sync.Mutex     // serializes Shutdown

	closeGrace time.Duration // how long clients get to close their side at shutdown; set before the loops drain
}

// Start binds all listeners and returns once they accept connections. It fails if a listener cannot be bound or gnet
// does not behave as this package requires, and then leaves nothing running.
func Start(o Options) (*Server, error) {
	if err := o.applyDefaultsAndValidate(); err != nil {
		return nil, err
	}
	s := &Server{o: o, handler: o.Handler, log: o.Logger, stop: make(chan struct{})}
	s.limits.init(s)
	for _, lc := range o.Listeners {
		ln, err := listen(lc)
		if err != nil {
			s.closeListeners()
			return nil, err
		}
		s.listeners = append(s.listeners, ln)
	}
	var err error
	if s.writable, err = startWritableWatcher(); err != nil {
		s.closeListeners()
		return nil, fmt.Errorf("server: %w", err)
	}
	s.readers = &readerPools{readersPerPool: o.Readers, pools: map[any]*readerPool{}}
	if err := s.startLoops(); err != nil {
		s.closeListeners()
		s.stopAll()
		return nil, fmt.Errorf("server: %w", err)
	}
	s.logins.limitBytes = o.MaxLoginMemory
	// Allow half as many concurrent TLS key exchanges as there are loops, so that they leave processors for the loops. There
	// is no lower limit per client address: one address may run all the exchanges while no other address waits.
	exchanges := int64(max(o.Loops/2, 1))
	s.handshakes.keyExchanges = fair.NewSemaphore(exchanges, exchanges /* perUser */)
	s.handshakes.running, s.handshakes.stop = context.WithCancelCause(context.Background())
	s.tickGoroutine.Go(s.tickLoops)
	for _, ln := range s.listeners {
		s.acceptors.Go(func() { s.accept(ln) })
	}
	return s, nil
}

// StopGnetPool stops the global goroutine pool that gnet starts in every process, and which wakes the process twice a
// second. This package does not need the pool. Only a program that has no other use for gnet may call StopGnetPool.
func StopGnetPool() { goroutine.DefaultWorkerPool.Release() }

// startLoops starts gnet's event loops, and creates a value of the type loop for each. Each event loop polls one end of a
// socket pair. Other goroutines wake it by writing to the other end, loop.wakeupSocket.
func (s *Server) startLoops() error {
	client, err := gnet.NewClient(&events{s: s}, gnet.WithNumEventLoop(s.o.Loops), gnet.WithReadBufferCap(readBufferBytes),
		gnet.WithLogger(gnetLog{s.log}))
	if err != nil {
		return fmt.Errorf("event loops: %w", err)
	}
	if err := client.Start(); err != nil {
		return fmt.Errorf("event loops: %w", err)
	}
	s.gnet = client
	for i := range s.o.Loops {
		l := &loop{s: s, index: i}
		writeEnd, polledEnd, err := socketPair()
		if err != nil {
			return err
		}
		l.wakeupSocket = writeEnd
		s.loops = append(s.loops, l)
		// gnet picks the loop with the fewest connections, so each loop gets one wakeup socket.
		wakeup, err := client.EnrollContext(polledEnd, l)
		if err != nil {
			return fmt.Errorf("wakeup socket of event loop %d: %w", i, err)
		}
		// During the enrollment, events.OnOpen has set l.eventLoop to the gnet loop that got the socket. If loopOf finds an
		// earlier loop with the same value, gnet has put two wakeup sockets on one of its loops.
		if l.eventLoop == nil || s.loopOf(l.eventLoop) != l {
			return fmt.Errorf("wakeup socket of event loop %d was assigned to the wrong loop; unsupported gnet version", i)
		}
		if l.epollFd, err = epollOf(wakeup); err != nil {
			return fmt.Errorf("event loop %d cannot pause reads; unsupported gnet version: %w", i, err)
		}
	}
	return nil
}

// loopOf returns the loop that wraps ev, or nil.
func (s *Server) loopOf(ev gnet.EventLoop) *loop {
	for _, l := range s.loops {
		if l.eventLoop == ev {
			return l
		}
	}
	return nil
}

// Listeners returns the listeners in the order of Options.
func (s *Server) Listeners() []*Listener { return s.listeners }

func (s *Server) closeListeners() {
	for _, ln := range s.listeners {
		_ = ln.ln.Close()
	}
}

// Shutdown stops accepting connections and requests, and waits until ctx is done for the requests in progress to be
// answered. Clients get a short time to read their responses and close (drain_linux.go). When Shutdown returns, no
// goroutine of the server is running and later replies are dropped. It returns ctx's error if it had to close
// connections early.
func (s *Server) Shutdown(ctx context.Context) error {
	s.shutdownMu.Lock()
	defer s.shutdownMu.Unlock()
	if wait.IsClosed(s.stop) {
		return nil // an earlier call has done the work
	}
	// Stop accepting, and abort the TLS handshakes.
	close(s.stop)
	s.closeListeners()
	s.handshakes.stop(errDrained)
	s.acceptors.Wait()
	// Let the loops finish the requests in progress and close their connections.
	s.closeGrace = closeGrace(ctx)
	for _, l := range s.loops {
		l.post(TaskFunc(l.drain))
	}
	err := s.awaitDrained(ctx)
	s.tickGoroutine.Wait() // tickLoops ends once s.stop is closed
	s.stopAll()            // also closes the connections that are still open because ctx has ended
	return err
}

// stopAll stops the loops, the readers and the auxiliary epoll, and then runs the work that is still queued for the loops.
func (s *Server) stopAll() {
	if s.gnet != nil {
		s.stopping.Store(true) // from here on, a failure to wake a loop is expected
		if err := s.gnet.Stop(); err != nil {
			s.log.Debug("failed to stop the event loops", "err", err)
		}
	}
	for _, l := range s.loops {
		l.stopped.Store(true) // from here on, a goroutine that hands work to l does that work itself
		_ = l.wakeupSocket.Close()
	}
	s.readers.close()
	s.writable.close()
	for _, l := range s.loops {
		l.runAfterStop()
	}
}
