package quota

import (
	"math"
	"sync/atomic"
	"time"

	"millrace/broker/meta"
	"millrace/net/server"
)

// Account applies the quotas of one user and client ID to one connection.
type Account struct {
	limiter        *Limiter
	set            *meta.QuotaSet
	user, clientID string

	produce, consume, requestTime limit

	// turn is when the wait that the last fetch was given ends, or nil. From then on the connection may fetch even if
	// other connections have put the bucket in debt again. Otherwise the quickest of them could starve the rest.
	turn atomic.Pointer[time.Time]
}

// Enabled reports whether any entity has a quota.
func (l *Limiter) Enabled() bool { return l.rules.Load().set.Len() > 0 }

// Account returns the account of a connection's next request. That is last, the account of its previous request or nil,
// unless the client's names or the quotas have changed.
func (l *Limiter) Account(last *Account, user, clientID string) *Account {
	set := l.rules.Load().set
	if last != nil && last.set == set && last.user == user && last.clientID == clientID {
		return last
	}
	return &Account{
		limiter: l, set: set, user: user, clientID: clientID,
		produce:     findLimit(set, Produce, user, clientID),
		consume:     findLimit(set, Consume, user, clientID),
		requestTime: findLimit(set, RequestTime, user, clientID),
	}
}

// charge takes n from the bucket of q, and returns how long the debt takes to pay.
func (a *Account) charge(kind Kind, q limit, now time.Time, n float64) time.Duration {
	if !q.exists() {
		return 0
	}
	return a.limiter.ledgers[kind].charge(q, now, n)
}

// Produced charges a Produce request of n bytes, and returns the wait.
func (a *Account) Produced(now time.Time, n int) time.Duration {
	return a.limiter.impose(Produce, a.produce, a.charge(Produce, a.produce, now, float64(n)))
}

// ProduceDebt returns how long the debt of earlier Produce requests takes to pay.
func (a *Account) ProduceDebt(now time.Time) time.Duration {
	return a.charge(Produce, a.produce, now, 0)
}

// LimitsFetches reports whether the client has a consumer_byte_rate. Only then may MaxBytes and Charge be called.
func (a *Account) LimitsFetches() bool { return a.consume.exists() }

// MaxBytes implements server.Meter. A response has at most half a burst, so that the wait after it is short.
func (a *Account) MaxBytes(now time.Time) int {
	if turn := a.turn.Load(); (turn == nil || now.Before(*turn)) && a.charge(Consume, a.consume, now, 0) > 0 {
		return 0
	}
	return int(min(max(a.limiter.ledgers[Consume].capacity(a.consume)/2, 1), math.MaxInt32))
}

// Charge implements server.Meter.
func (a *Account) Charge(now time.Time, n int) time.Duration {
	wait := a.charge(Consume, a.consume, now, float64(n))
	if wait == 0 {
		a.turn.Store(nil)
		return 0
	}
	a.turn.Store(new(now.Add(wait)))
	return a.limiter.impose(Consume, a.consume, wait)
}

const (
	// maxRequestWait bounds the wait for request_percentage, as in Kafka, so that a throttled member still sends
	// heartbeats in time. The rest of the debt delays its later requests.
	maxRequestWait = time.Second
	// maxRequestTime bounds what one request is charged. A handler that takes longer is nearly always waiting for the
	// controller or a disk, not using a core.
	maxRequestTime = 50 * time.Millisecond
)

// LimitsRequestTime reports whether the client has a request_percentage. a may be nil.
func (a *Account) LimitsRequestTime() bool { return a != nil && a.requestTime.exists() }

// Worked charges the time that the broker has spent on a request. The wait is imposed on a later one (RequestWait), because
// the response may have been sent already.
func (a *Account) Worked(start, end time.Time) {
	a.charge(RequestTime, a.requestTime, end, 100*min(end.Sub(start), maxRequestTime).Seconds())
}

// RequestWait returns the wait for the time that the client's earlier requests have taken.
func (a *Account) RequestWait(now time.Time) time.Duration {
	return a.limiter.impose(RequestTime, a.requestTime, min(a.charge(RequestTime, a.requestTime, now, 0), maxRequestWait))
}

// ChargeDecompression charges the time for which a request has held a decompression slot to request_percentage. Of
// the time between the two totals, it leaves out what Worked charges.
func (l *Limiter) ChargeDecompression(c server.Client, before, after time.Duration) {
	if n := after - max(before, maxRequestTime); n > 0 && l.Enabled() {
		a := l.Account(nil, c.Principal.User(), c.ID)
		a.charge(RequestTime, a.requestTime, time.Now(), 100*n.Seconds())
	}
}

// ChargeSearch charges the bytes that a look-up has examined to the client's consumer_byte_rate, and returns the wait.
func (l *Limiter) ChargeSearch(c server.Client, n int64) time.Duration {
	if !l.Enabled() {
		return 0
	}
	a := l.Account(nil, c.Principal.User(), c.ID)
	return l.impose(Consume, a.consume, a.charge(Consume, a.consume, time.Now(), float64(n)))
}

// ChargeRepeats charges n bytes of a topic's schedules to producer_byte_rate, and returns the wait. The log does not tell
// who has produced a schedule, so each topic counts as a user and client ID of its own.
func (l *Limiter) ChargeRepeats(topic string, n int) time.Duration {
	if !l.Enabled() {
		return 0
	}
	name := "schedules:" + topic
	return l.Account(nil, name, name).Produced(time.Now(), n)
}
