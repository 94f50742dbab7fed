package server

import (
	"context"
	"time"
)

// maxClosedClients bounds the entries of a loop in one window. The first maxClosedClients clients get an entry each. Later
// clients share one entry per user. Once there are twice that many entries, all further users share a single one.
const maxClosedClients = 256

// Others is the ClientID and Host, and possibly the User, of a ClosedInfo that sums several clients; see maxClosedClients.
const Others = "*"

// ClosedInfo is the sum of some connections of one client that have closed in the last one or two RateWindows.
type ClosedInfo struct {
	User, ClientID, Host string // User is Principal.User
	Connections          int
	Rates                Rates
}

// closedTraffic keeps the traffic of a loop's closed connections, so that a client which uses each connection briefly can
// be found. It is loop only.
type closedTraffic struct {
	windowStart       time.Time
	current, previous map[closedClient]closedCounts
}

type closedClient struct{ user, clientID, host string }

type closedCounts struct {
	counts
	connections int
}

// advance makes current the window that contains now.
func (t *closedTraffic) advance(now time.Time) {
	switch age := now.Sub(t.windowStart); {
	case age >= 2*RateWindow:
		*t = closedTraffic{windowStart: now}
	case age >= RateWindow:
		*t = closedTraffic{windowStart: t.windowStart.Add(RateWindow), previous: t.current}
	}
}

// add counts a connection that closes, with its traffic in its current and previous window.
func (t *closedTraffic) add(now time.Time, client closedClient, a *activity) {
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
	last := a.window(now)
	sum.connections++
	sum.requests += last.requests + a.previous.requests
	sum.bytesIn += last.bytesIn + a.previous.bytesIn
	sum.bytesOut += last.bytesOut + a.previous.bytesOut
	t.current[client] = sum
}

func (t *closedTraffic) lacksRoom(client closedClient, limit int) bool {
	_, known := t.current[client]
	return !known && len(t.current) >= limit
}

func (t *closedTraffic) describe(now time.Time) (infos []ClosedInfo) {
	t.advance(now)
	seconds := (RateWindow + max(now.Sub(t.windowStart), 0)).Seconds()
	for _, window := range []map[closedClient]closedCounts{t.previous, t.current} {
		for c, n := range window {
			rates := Rates{float64(n.requests) / seconds, float64(n.bytesIn) / seconds, float64(n.bytesOut) / seconds}
			infos = append(infos, ClosedInfo{c.user, c.clientID, c.host, n.connections, rates})
		}
	}
	return infos
}

// countClosed keeps the traffic of c, unless c has sent no request or is another node's.
func (l *loop) countClosed(c *Conn) {
	id := c.client.Load()
	if id != nil && !c.detached {
		l.closedTraffic.add(time.Now(), closedClient{c.Principal().User(), *id, c.host}, &c.activity)
	}
}

// ClosedConnections is Connections for the connections that have closed recently. A client may be visited more than once.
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
