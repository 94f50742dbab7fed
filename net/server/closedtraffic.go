package server

import (
	"context"
	"time"
)

// ClosedInfo sums the connections of one client that have closed recently, in the current or the previous RateWindow. A
// client is a combination of user, client ID and host.
type ClosedInfo struct {
	User, ClientID, Host string // User is Principal.User
	Connections          int
	Rates                Rates
}

// maxClosedClients bounds the entries that a loop keeps for one RateWindow. The first maxClosedClients clients get an entry
// each. Later clients share one entry per user. Once there are 2*maxClosedClients entries, all further users share a single
// one.
const maxClosedClients = 256

// Others is the ClientID and Host, and possibly the User, of a ClosedInfo that sums several clients; see maxClosedClients.
const Others = "*"

// closedTraffic keeps the traffic of a loop's recently closed connections. A client that uses each connection only briefly
// would otherwise be missing from the listing of connections, however much load it causes. Like the traffic of an open
// connection (type activity), it is kept for the current and the previous RateWindow. Only the loop may access it.
type closedTraffic struct {
	windowStart       time.Time
	current, previous map[closedClient]closedCounts
}

type closedClient struct{ user, clientID, host string }

type closedCounts struct {
	counts
	connections int
}

// advance moves the windows forward in time, so that t.current covers the time now.
func (t *closedTraffic) advance(now time.Time) {
	switch age := now.Sub(t.windowStart); {
	case age >= 2*RateWindow:
		*t = closedTraffic{windowStart: now}
	case age >= RateWindow:
		*t = closedTraffic{windowStart: t.windowStart.Add(RateWindow), previous: t.current}
	}
}

// add counts a connection that closes. The connection's traffic of both windows is added to t.current.
func (t *closedTraffic) add(now time.Time, client closedClient, traffic *activity) {
	t.advance(now)
	if t.current == nil {
		t.current = map[closedClient]closedCounts{}
	}
	if t.lacksRoom(client, maxClosedClients) {
		client.clientID, client.host = Others, Others
	}
	if t.lacksRoom(client, 2*maxClosedClients) {
		client.user = Others
	}
	sum := t.current[client]
	current := traffic.window(now) // also brings traffic.previous up to date
	sum.connections++
	sum.requests += current.requests + traffic.previous.requests
	sum.bytesIn += current.bytesIn + traffic.previous.bytesIn
	sum.bytesOut += current.bytesOut + traffic.previous.bytesOut
	t.current[client] = sum
}

// lacksRoom reports whether client needs a new entry, but the current window already has limit entries.
func (t *closedTraffic) lacksRoom(client closedClient, limit int) bool {
	_, known := t.current[client]
	return !known && len(t.current) >= limit
}

// describe returns a ClosedInfo for each entry of each window. Every count is divided by the duration of both windows
// together. If a client has an entry in each window, its rate is thus the sum of the two.
func (t *closedTraffic) describe(now time.Time) (infos []ClosedInfo) {
	t.advance(now)
	seconds := (RateWindow + max(now.Sub(t.windowStart), 0)).Seconds()
	for _, window := range []map[closedClient]closedCounts{t.previous, t.current} {
		for c, n := range window {
			rates := Rates{
				Requests: float64(n.requests) / seconds,
				BytesIn:  float64(n.bytesIn) / seconds,
				BytesOut: float64(n.bytesOut) / seconds,
			}
			infos = append(infos, ClosedInfo{User: c.user, ClientID: c.clientID, Host: c.host, Connections: n.connections, Rates: rates})
		}
	}
	return infos
}

// countClosed keeps the traffic of c, which is closing. It skips a connection that has sent no request, and so has no
// client ID. It also skips a detached connection, which is another node's and lives on outside this server.
func (l *loop) countClosed(c *Conn) {
	id := c.lastClientID.Load()
	if id != nil && !c.detached {
		l.closedTraffic.add(time.Now(), closedClient{c.Principal().User(), *id, c.host}, &c.activity)
	}
}

// ClosedConnections calls visit, on the caller's goroutine, for the clients whose connections have closed recently. A
// client may be visited more than once, because each loop and each window has its own entry. ClosedConnections must not be
// called on an event loop. It fails only if ctx ends.
func (s *Server) ClosedConnections(ctx context.Context, visit func(ClosedInfo)) error {
	for _, l := range s.loops {
		infos, err := onLoop(ctx, l, func() []ClosedInfo { return l.closedTraffic.describe(time.Now()) })
		if err != nil {
			return err
		}
		for _, info := range infos {
			visit(info)
		}
	}
	return nil
}
