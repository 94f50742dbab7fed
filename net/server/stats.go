package server

import (
	"sync/atomic"
	"time"
)

// Stats holds the server's statistics. The fields of the first group are gauges; the rest count events since Start.
type Stats struct {
	Connections int64 // open connections
	InFlight    int64 // requests whose response has not been sent
	Paused      int64 // connections paused by backpressure or by a quota
	Waiting     int64 // connections paused until request memory is available
	InputBytes  int64 // bytes of memory in unanswered requests
	OutputBytes int64 // bytes of memory in unsent responses
	SocketBytes int64 // bytes in the kernel's socket queues, as last measured
	Handshakes  int64 // TLS handshakes in progress
	LoginBytes  int64 // estimated bytes of memory in handshakes and in connections that have yet to log in

	Accepted     int64 // connections accepted
	Refused      int64 // connections refused by a limit
	AcceptErrors int64 // failed accepts, usually for lack of file descriptors

	HandshakesCompleted int64
	HandshakesFailed    int64
	LoginTimeouts       int64 // connections closed: a handshake or a login took too long
	LoginEvictions      int64 // connections closed: memory for handshakes and logins exhausted

	Requests  int64
	BytesIn   int64
	BytesOut  int64
	FileBytes int64 // the part of BytesOut sent by sendfile
	ColdReads int64 // file ranges to be sent that were not in the page cache

	SlowSenders int64 // connections closed: a request took too long to arrive
	SlowReaders int64 // connections closed: no progress on queued output
	Idle        int64 // connections closed: idle
	TooLarge    int64 // connections closed: frame over the limit
	Malformed   int64 // connections closed: bad length or header
	Shed        int64 // connections closed: memory for input or output exhausted
	Failed      int64 // connections closed by the handler
}

// counters are one event loop's part of the Stats fields of the same names. Each loop has its own, so that loops do not share
// cache lines. Only the loop writes them, and any goroutine may read them.
type counters struct {
	inFlight, paused                                    atomic.Int64
	requests, bytesIn, bytesOut, fileBytes, coldReads   atomic.Int64
	slowSenders, slowReaders, idle, tooLarge, malformed atomic.Int64
	shed, failed                                        atomic.Int64
	_                                                   [64]byte // padding of one cache line
}

// Stats returns the current statistics. The fields are not an atomic snapshot.
func (s *Server) Stats() Stats {
	st := Stats{
		Connections:  s.limits.openConns.Load(),
		Waiting:      s.countMemoryWaiters(),
		InputBytes:   s.inputBytes.Load(),
		OutputBytes:  s.outputBytes.Load(),
		SocketBytes:  s.socketBytes.Load(),
		Accepted:     s.accepted.Load(),
		Refused:      s.refused.Load(),
		AcceptErrors: s.acceptErrors.Load(),

		Handshakes:          s.handshakes.pending.Load(),
		HandshakesCompleted: s.handshakes.completed.Load(),
		HandshakesFailed:    s.handshakes.failed.Load(),
		LoginTimeouts:       s.loginTimeouts.Load(),
	}
	st.LoginBytes, st.LoginEvictions = s.logins.stats()
	for _, l := range s.loops {
		n := &l.n
		st.InFlight += n.inFlight.Load()
		st.Paused += n.paused.Load()
		st.Requests += n.requests.Load()
		st.BytesIn += n.bytesIn.Load()
		st.BytesOut += n.bytesOut.Load()
		st.FileBytes += n.fileBytes.Load()
		st.ColdReads += n.coldReads.Load()
		st.SlowSenders += n.slowSenders.Load()
		st.SlowReaders += n.slowReaders.Load()
		st.Idle += n.idle.Load()
		st.TooLarge += n.tooLarge.Load()
		st.Malformed += n.malformed.Load()
		st.Shed += n.shed.Load()
		st.Failed += n.failed.Load()
	}
	return st
}

// onceAMinute lets one log line through per minute.
type onceAMinute struct{ last atomic.Pointer[time.Time] }

// allow reports whether a line may be logged now. Of several concurrent callers, at most one gets true.
func (o *onceAMinute) allow(now time.Time) bool {
	last := o.last.Load()
	if last != nil && now.Sub(*last) < time.Minute {
		return false
	}
	// Store the address of a copy. Taking the parameter's address would allocate in every call, even those that return above.
	heapCopy := now
	return o.last.CompareAndSwap(last, &heapCopy)
}
