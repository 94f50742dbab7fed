package broker

import (
	"net/netip"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/broker/meta"
	"millrace/broker/security/quota"
	"millrace/net/server"
)

// throttler applies the quotas to the connections and requests of clients. Other nodes never pass through it: the
// dispatcher hands their connections over first.
type throttler struct {
	limiter *quota.Limiter
	// servesNodes reports whether other nodes connect to a listener. Only the first request tells their connections from
	// those of clients, so connection rates are then applied to that request.
	servesNodes func(*server.Listener) bool
}

// newThrottler returns a throttler with the quotas of image. followQuotas keeps them up to date.
func (b *Broker) newThrottler(image *meta.Image) throttler {
	b.quotas.Update(image)
	return throttler{b.quotas, func(l *server.Listener) bool {
		return l.Name == b.config.Cluster.InterBrokerListener && !b.meta.Alone()
	}}
}

// followQuotas applies the quotas of a new image. A change ends the current mutes, so that raising a quota helps at once.
// Debts remain, and are paid at the new rates.
func (b *Broker) followQuotas(_, next *meta.Image) {
	if !b.quotas.Update(next) {
		return
	}
	for _, s := range b.servers() {
		s.Unmute()
	}
}

// accept implements server.Options.Admit.
func (t throttler) accept(l *server.Listener, from netip.Addr) (wait time.Duration, ok bool) {
	if t.servesNodes(l) {
		return 0, true
	}
	return t.connect(l, from)
}

// connect applies the connection rates of the address, the broker and the listener.
func (t throttler) connect(l *server.Listener, from netip.Addr) (wait time.Duration, ok bool) {
	now := time.Now()
	wait, ok = t.limiter.Connect(now, from)
	if !ok {
		return 0, false
	}
	return max(wait, t.limiter.ConnectTo(now, l.Name)), true
}

// throttleState is a connection's part in the quotas. It may be accessed only on the event loop.
type throttleState struct {
	admitted bool           // the connection has passed the connection rates
	produced bool           // it has sent a Produce request
	account  *quota.Account // of the latest request
}

// admit applies the connection rates that accept has left out, if r is the first request of its connection. If admit
// returns false, it has closed the connection.
func (t throttler) admit(s *throttleState, r *server.Request) bool {
	if s.admitted || !t.servesNodes(r.Conn.Listener()) {
		s.admitted = true
		return true
	}
	var wait time.Duration
	if wait, s.admitted = t.connect(r.Conn.Listener(), r.Conn.RemoteAddr().Addr()); !s.admitted {
		r.Fail("the address is over its connection_creation_rate")
	}
	r.Conn.Mute(wait)
	return s.admitted
}

// begin applies the quotas to a request that has just arrived, and returns its account or nil. A Produce request is charged
// now, not when it is answered, so that the requests behind it wait even if the client pipelines them or reads no responses.
func (t throttler) begin(c *connection, r *server.Request) *quota.Account {
	if !t.limiter.Enabled() {
		return nil
	}
	principal := r.Conn.Principal()
	if c.login != nil && !principal.Authenticated() {
		return nil // until their logins all clients are the same user, whose quota one of them could use up
	}
	a := t.limiter.Account(c.quotas.account, principal.User(), r.ClientID())
	c.quotas.account = a
	now := time.Now()
	r.Conn.Mute(a.RequestWait(now))
	switch kmsg.Key(r.Header.APIKey) {
	case kmsg.Produce:
		if !c.quotas.produced { // no mute slows a client that opens a connection for each request
			r.DelayReply(a.ProduceDebt(now))
		}
		c.quotas.produced = true
		r.Conn.Mute(a.Produced(now, len(r.Body)))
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

// chargeDecompression charges the time for which a request has held a decompression slot to request_percentage.
func (b *Broker) chargeDecompression(c server.Client, before, after time.Duration) {
	if n := quota.UnchargedTime(before, after); n > 0 && b.quotas.Enabled() {
		b.quotas.Account(nil, c.Principal.User(), c.ID).Computed(time.Now(), n)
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

// describeClientQuotas handles the DescribeClientQuotas request.
func (b *Broker) describeClientQuotas(_ server.Client, req *kmsg.DescribeClientQuotasRequest) *kmsg.DescribeClientQuotasResponse {
	return quota.Describe(b.meta.Image().Quotas(), req)
}
