package dispatch

import (
	"net/netip"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/broker/security/quota"
	"millrace/net/server"
)

// Accept implements server.Options.Admit.
func (d *Dispatcher) Accept(l *server.Listener, from netip.Addr) (wait time.Duration, ok bool) {
	if d.ServesNodes(l) {
		return 0, true
	}
	return d.connect(l, from)
}

// connect applies the connection rates of the address, the broker and the listener.
func (d *Dispatcher) connect(l *server.Listener, from netip.Addr) (wait time.Duration, ok bool) {
	now := time.Now()
	wait, ok = d.Quotas.Connect(now, from)
	if !ok {
		return 0, false
	}
	return max(wait, d.Quotas.ConnectTo(now, l.Name)), true
}

// throttleState is a connection's part in the quotas. It may be accessed only on the event loop.
type throttleState struct {
	admitted bool           // the connection has passed the connection rates
	produced bool           // it has sent a Produce request
	account  *quota.Account // of the latest request
}

// admitConnection applies the connection rates that Accept has left out, if r is the first request of its connection. If it
// returns false, it has closed the connection.
func (d *Dispatcher) admitConnection(s *throttleState, r *server.Request) bool {
	if s.admitted || !d.ServesNodes(r.Conn.Listener()) {
		s.admitted = true
		return true
	}
	var wait time.Duration
	if wait, s.admitted = d.connect(r.Conn.Listener(), r.Conn.RemoteAddr().Addr()); !s.admitted {
		r.Fail("the address is over its connection_creation_rate")
	}
	r.Conn.Mute(wait)
	return s.admitted
}

// charge applies the quotas to a request that has just arrived, and returns its account or nil. A Produce request is charged
// now, not when it is answered, so that the requests behind it wait even if the client pipelines them or reads no responses.
func (d *Dispatcher) charge(c *connection, r *server.Request) *quota.Account {
	if !d.Quotas.Enabled() {
		return nil
	}
	principal := r.Conn.Principal()
	if c.login != nil && !principal.Authenticated() {
		return nil // until their logins all clients are the same user, whose quota one of them could use up
	}
	a := d.Quotas.Account(c.quotas.account, principal.User(), r.ClientID())
	c.quotas.account = a
	now := time.Now()
	r.Conn.Mute(a.RequestWait(now))
	switch kmsg.Key(r.Header.APIKey) {
	case kmsg.Produce:
		if !c.quotas.produced { // no mute slows a client that opens a connection for each request
			r.DelayReply(a.ProduceDebt(now))
		}
		c.quotas.produced = true
		r.Conn.Mute(a.Produced(now, len(r.Body)+r.Shortened.Dropped()))
	case kmsg.Fetch, kmsg.ShareFetch:
		if a.LimitsFetches() {
			r.Meter = a
		}
	}
	return a
}

// workTimer measures the time that a request takes from a client's request_percentage.
type workTimer struct {
	account *quota.Account // nil if the client has no such quota
	start   time.Time
}

func startWork(a *quota.Account) workTimer {
	if !a.LimitsRequestTime() {
		return workTimer{}
	}
	return workTimer{a, time.Now()}
}

func (w workTimer) stop() {
	if w.account != nil {
		w.account.Worked(w.start, time.Now())
	}
}

// setThrottle fills in the throttle_time_ms of a response that has its version. A value that is already there comes from
// the controller, and mutes the connection.
func setThrottle(r *server.Request, resp kmsg.Response) {
	t, ok := resp.(interface {
		kmsg.ThrottleResponse
		kmsg.SetThrottleResponse
	})
	if !ok {
		return
	}
	ms, clientWaits := t.Throttle()
	r.Conn.Mute(time.Duration(ms) * time.Millisecond)
	t.SetThrottle(r.ThrottleMs(clientWaits))
}
