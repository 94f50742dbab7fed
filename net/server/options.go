package server

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"runtime"
	"time"

	"millrace/net/tlsconf"
)

// ListenerConfig is one address to listen on.
type ListenerConfig struct {
	Name           string // as in listeners=NAME://host:port
	Host           string // "" or "::" means all IPv6 and IPv4 addresses; brackets are allowed
	Port           int    // 0 lets the system choose
	AdvertisedHost string // "" means Host, or the host name if Host is all addresses
	AdvertisedPort int32  // 0 means the bound port
	// Bound, if not nil, is a TCP listener that is used instead of binding Host and Port. The server closes it.
	Bound net.Listener

	TLS *tlsconf.Context // nil means plaintext
	// RequiresLogin restricts each connection until the handler calls Conn.SetPrincipal; see login.go.
	RequiresLogin bool
}

// Options configures Start. Zero values select the defaults.
type Options struct {
	Listeners []ListenerConfig // may be empty if all clients come from Connect or Adopt
	Handler   Handler
	Logger    *slog.Logger // default slog.Default()
	Loops     int          // event loops; default GOMAXPROCS; at most MaxLoops
	Readers   int          // goroutines per disk that load file ranges into the page cache; default DefaultReaders

	MaxFrameBytes int // socket.request.max.bytes; default 100 MiB
	// MaxProduceBytes, if it exceeds MaxFrameBytes, is the size up to which a Produce request is still accepted, in a
	// shortened form. Of the batches that do not fit into MaxFrameBytes, only the headers are kept (Request.Shortened). The
	// handler can then answer the producer, whereas a closed connection would only make it send the request again.
	MaxProduceBytes int
	MaxControlBytes int // the size limit for requests other than Produce; default 16 MiB

	MaxLoginBytes int // the size limit for requests before a login; default 512 KiB
	// LoginTimeout is how long a client may take for the TLS handshake, and again for its login; default 10 s.
	LoginTimeout time.Duration
	// MaxLoginMemory bounds the memory of all connections in a TLS handshake or before a login; default a quarter of
	// MaxInputBytes, and at least 4 MiB.
	MaxLoginMemory int64
	// HandshakeRefused, if not nil, is told of each TLS handshake that one side has refused. It must not block.
	HandshakeRefused func(Client, error)

	// NodeAPIKey, if not 0, is the API key of the request with which another node of the cluster opens a connection. Such a
	// request is admitted even if clients have used up the request memory. So that it holds none of that memory, the handler
	// must end it before Handler.Begin returns, as Request.Detach does.
	NodeAPIKey int16

	// The limits of one connection. A connection that reaches any of them is paused: the server stops reading from it.
	MaxConnBytes    int // unanswered request bytes; default 32 MiB; one frame is always admitted
	MaxConnRequests int // requests whose response has not been sent; default 1,000
	MaxConnQueued   int // unsent in-memory response bytes; default 8 MiB

	// The budgets of all connections together. Each has a reserve of the same size on top, so twice as much memory may be
	// in use. The reserve is for users who hold little memory, and for finishing work that has begun.
	MaxInputBytes  int64 // unanswered request bytes; default 256 MiB
	MaxOutputBytes int64 // unsent in-memory response bytes, excluding log data; default 256 MiB

	// MaxSocketBytes bounds the bytes in the kernel's queues of all sockets, plus the ciphertext that waits for room in
	// those queues; default unlimited.
	MaxSocketBytes int64
	// FdLimit is the file descriptor number at or above which a new connection is refused; default unlimited. The kernel
	// assigns the lowest free number, so a high one means that the process is near its open file limit.
	FdLimit int

	// Limits returns the maximum number of connections, in total and from the given address. It is called for every new
	// connection. Nil means no limits.
	Limits func(from netip.Addr) (all, perIP int)
	// ListenerLimit returns the maximum number of connections on a listener. Nil means no limit.
	ListenerLimit func(*Listener) int
	MaxClients    int   // the number of connections that the open file limit allows; default unlimited
	MaxConnMemory int64 // the memory of all connections, apart from requests and responses; default unlimited

	// ServesNodes reports whether other nodes connect to a listener. Nil means that there are no nodes.
	//
	// The connection limits do not apply to nodes. But a node can be recognized only by its first request, which has the key
	// NodeAPIKey. On a listener that serves nodes, a connection that is over a limit is therefore kept until its first request
	// arrives (admission.go). If that request has the key NodeAPIKey, the handler must detach or fail it.
	ServesNodes       func(*Listener) bool
	MaxOverLimitConns int // how many connections over a limit may wait for their first request; default 256

	// Admit limits the rate of new connections, and is called for each. If ok is false the connection is closed.
	// Otherwise the listener pauses for wait before it serves this connection and accepts the next. Nil means no limit.
	Admit func(ln *Listener, from netip.Addr) (wait time.Duration, ok bool)

	// FrameTimeout is how long a request may take to arrive, in addition to the time its bytes take at MinByteRate;
	// default 30 s. While request memory is short, a stalled request must give its memory up sooner, so it also times out
	// after a sixth of FrameTimeout without progress.
	FrameTimeout      time.Duration
	SlowReaderTimeout time.Duration // like FrameTimeout, for reading queued responses; default 30 s
	MinByteRate       int           // bytes per second that clients must sustain; default 16 KiB
	MaxIdle           time.Duration // connections.max.idle.ms; default 10 min

	// MemoryPressure reports whether the memory held by queued responses is needed elsewhere. While it is not, a slow
	// reader is closed only after MaxIdle without progress, instead of after SlowReaderTimeout. It is called on event
	// loops. Nil means that memory is always under pressure.
	MemoryPressure func() bool
}

// MaxLoops is the largest number of event loops that gnet supports.
const MaxLoops = 256

// DefaultReaders is the default of Options.Readers.
const DefaultReaders = 4

const (
	defaultFrameBytes   = 100 << 20
	defaultControlBytes = 16 << 20
)

// applyDefaultsAndValidate fills in the defaults and validates the options.
func (o *Options) applyDefaultsAndValidate() error {
	if o.Handler == nil {
		return errors.New("server: no handler")
	}
	o.Logger = cmp.Or(o.Logger, slog.Default())
	o.Loops = cmp.Or(o.Loops, runtime.GOMAXPROCS(0))
	o.Loops = min(o.Loops, MaxLoops)
	o.Readers = cmp.Or(o.Readers, DefaultReaders)
	o.MaxFrameBytes = cmp.Or(o.MaxFrameBytes, defaultFrameBytes)
	o.MaxControlBytes = cmp.Or(o.MaxControlBytes, defaultControlBytes)
	o.MaxConnBytes = cmp.Or(o.MaxConnBytes, 32<<20)
	o.MaxConnRequests = cmp.Or(o.MaxConnRequests, 1000)
	o.MaxConnQueued = cmp.Or(o.MaxConnQueued, 8<<20)
	o.MaxInputBytes = cmp.Or(o.MaxInputBytes, 256<<20)
	o.MaxOutputBytes = cmp.Or(o.MaxOutputBytes, 256<<20)
	o.MaxOverLimitConns = cmp.Or(o.MaxOverLimitConns, 256)
	o.MaxLoginBytes = cmp.Or(o.MaxLoginBytes, 512<<10)
	o.MaxLoginMemory = cmp.Or(o.MaxLoginMemory, max(o.MaxInputBytes/4, 4<<20))
	o.LoginTimeout = cmp.Or(o.LoginTimeout, 10*time.Second)
	o.MinByteRate = cmp.Or(o.MinByteRate, 16<<10)
	o.FrameTimeout = cmp.Or(o.FrameTimeout, 30*time.Second)
	o.SlowReaderTimeout = cmp.Or(o.SlowReaderTimeout, 30*time.Second)
	o.MaxIdle = cmp.Or(o.MaxIdle, 10*time.Minute)
	for _, v := range []struct {
		name string
		n    int64
	}{
		{"Loops", int64(o.Loops)}, {"Readers", int64(o.Readers)},
		{"MaxFrameBytes", int64(o.MaxFrameBytes)}, {"MaxControlBytes", int64(o.MaxControlBytes)},
		{"MaxConnBytes", int64(o.MaxConnBytes)}, {"MaxConnRequests", int64(o.MaxConnRequests)},
		{"MaxConnQueued", int64(o.MaxConnQueued)}, {"MaxInputBytes", o.MaxInputBytes},
		{"MaxOutputBytes", o.MaxOutputBytes}, {"MaxSocketBytes", o.MaxSocketBytes},
		{"MaxLoginBytes", int64(o.MaxLoginBytes)}, {"MaxLoginMemory", o.MaxLoginMemory}, {"LoginTimeout", int64(o.LoginTimeout)},
		{"MinByteRate", int64(o.MinByteRate)}, {"FrameTimeout", int64(o.FrameTimeout)},
		{"SlowReaderTimeout", int64(o.SlowReaderTimeout)}, {"MaxIdle", int64(o.MaxIdle)},
	} {
		if v.n < 0 {
			return fmt.Errorf("server: %s is %d, want a positive number", v.name, v.n)
		}
	}
	return nil
}

// At every tick, a sweep checks the deadlines of some of a loop's connections (deadline.go).
const (
	maxTick    = 250 * time.Millisecond
	minTick    = 5 * time.Millisecond
	sweepParts = 4 // how many sweeps it takes to check every connection
)

// tick returns the interval between sweeps, which lies between minTick and maxTick.
func (o *Options) tick() time.Duration {
	const checksPerTimeout = 4 // how often each connection should be checked during the shortest timeout
	shortest := min(o.FrameTimeout, o.SlowReaderTimeout, o.MaxIdle, o.LoginTimeout)
	return min(max(shortest/(checksPerTimeout*sweepParts), minTick), maxTick)
}
