package broker

import (
	"cmp"
	"math"
	"net/netip"
	"slices"
	"time"

	"golang.org/x/sys/unix"

	"millrace/broker/base/config"
	"millrace/broker/meta"
	"millrace/net/peer"
	"millrace/net/server"
	"millrace/segment"
)

// clientFileLimit returns how many file descriptors the process may have open before it refuses new connections, or 0 if it
// has no known limit. The rest, an eighth of the limit but at most 512, is reserved for segments: if clients held every
// descriptor, no segment could be created and no record acknowledged.
func clientFileLimit() int {
	var limit unix.Rlimit
	if unix.Getrlimit(unix.RLIMIT_NOFILE, &limit) != nil || limit.Cur > math.MaxInt32 {
		return 0
	}
	return int(limit.Cur - min(limit.Cur/8, 512))
}

// maxHTTPConnections returns the limit on HTTP connections. The HTTP gateway makes Kafka connections for its callers, and the
// same limit applies to those.
//
// Both together may take a third of clientFileLimit. An HTTP connection takes one file descriptor and a gateway connection up
// to three, which makes four for a pair. The limit is therefore a twelfth of clientFileLimit.
func maxHTTPConnections() int {
	const ceiling = 2048 // also the result if the process has no known file limit
	return min(cmp.Or(clientFileLimit()/12, ceiling), ceiling)
}

// maxClientConnections returns the number of connections that the Kafka listeners divide among users, or 0 for no limit. It
// leaves an eighth of clientFileLimit for the logs, and four descriptors for each of the maxHTTPConnections.
func maxClientConnections() int {
	files := clientFileLimit()
	forLogs := files / 8
	// Without a known limit, files is 0 but maxHTTPConnections is not. The cap of files/12 keeps the result at 0 then.
	forHTTP := 4 * min(maxHTTPConnections(), files/12)
	return files - forLogs - forHTTP
}

// maxIdle converts connections.max.idle.ms. As in Kafka, a negative value disables the timeout.
func maxIdle(ms int64) time.Duration {
	const forever = math.MaxInt64
	if ms < 0 || ms > forever/int64(time.Millisecond) {
		return forever
	}
	return max(time.Duration(ms)*time.Millisecond, time.Nanosecond) // 0 would select the server's default
}

// serverOptions returns the settings of the network server. The number of event loops is net.event.loops if that is set,
// and otherwise cores. If cores is 0 too, the server uses GOMAXPROCS.
func (b *Broker) serverOptions(c *config.Broker, cores int, h server.Handler) server.Options {
	o := server.Options{
		Handler:           h,
		Logger:            b.log,
		Loops:             cmp.Or(c.EventLoops, cores),
		MaxFrameBytes:     int(c.SocketRequestMaxBytes),              // socket.request.max.bytes, lowered to what the memory allows
		MaxProduceBytes:   int(c.Configured(config.RequestMaxBytes)), // socket.request.max.bytes, not lowered
		MaxControlBytes:   int(min(b.memory.Decode, b.memory.Frame)),
		Limits:            func(from netip.Addr) (all, perIP int) { return b.meta.Image().Config.ConnectionLimits(from) },
		MaxLoginBytes:     c.MaxLoginBytes(),
		FdLimit:           clientFileLimit(),
		MaxClients:        maxClientConnections(),
		MaxConnMemory:     b.memory.Connections,
		MaxSocketBytes:    b.memory.Sockets,
		ListenerLimit:     func(l *server.Listener) int { return b.meta.Image().Config.ListenerConnectionLimit(l.Name) },
		NodeAPIKey:        peer.APIKey,
		MaxOverLimitConns: peer.HandshakeLimit(), // connections over a limit that are kept in case they come from a node
		MaxIdle:           maxIdle(c.ConnectionsMaxIdleMs),
		MemoryPressure:    func() bool { return slices.ContainsFunc(b.dirs.Opened, (*segment.Dir).UnderPressure) },
		MaxInputBytes:     b.memory.Input,
		MaxConnRequests:   b.memory.Queue,
		MaxOutputBytes:    b.memory.Output,

		HandshakeRefused: func(c server.Client, err error) {
			b.audit.AuthenticationFailed(c, server.MutualTLS, "" /* user */, err.Error())
		},
	}
	for _, l := range c.Listeners {
		o.Listeners = append(o.Listeners, server.ListenerConfig{
			Name: l.Name, Host: l.Host, Port: int(l.Port),
			AdvertisedHost: l.AdvertisedHost, AdvertisedPort: l.AdvertisedPort,
			TLS: b.tls.Of(l.Name), RequiresLogin: l.Protocol.UsesSASL(),
		})
	}
	return o
}

// servers returns the running servers. There are up to three: for Kafka clients, for the admin clients of the controller
// listener, and for HTTP callers.
func (b *Broker) servers() []*server.Server {
	all := []*server.Server{b.server}
	if c := b.controllerClients.Load(); c != nil {
		all = append(all, c.Server())
	}
	if l := b.httpRouter.Listener.Load(); l != nil {
		all = append(all, l.Server())
	}
	return slices.DeleteFunc(all, func(s *server.Server) bool { return s == nil })
}

// followQuotas applies the quotas of a new metadata image. If they have changed, the servers resume reading from the throttled
// connections, so that raising a quota helps at once. What a client has used beyond its quota still counts, at the new
// rate.
func (b *Broker) followQuotas(_, next *meta.Image) {
	if !b.quotas.Update(next) {
		return
	}
	for _, s := range b.servers() {
		s.Unmute()
	}
}
