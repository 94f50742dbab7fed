package sasl

import (
	"context"
	"fmt"
	"hash/maphash"
	"maps"
	"math"
	"net/netip"
	"sync"
	"time"

	"millrace/net/fair"
	"millrace/net/wait"
)

// source is where a login comes from. The sources take turns on the processors, so a flood of logins delays only its own source.
type source struct {
	network netip.Prefix
	asNode  bool
}

type sourceKey struct{}
type nodeAddressKey struct{}
type longPasswordKey struct{}

// FromClient returns a context for the logins of a client.
func FromClient(ctx context.Context, from netip.Addr) context.Context {
	return context.WithValue(ctx, sourceKey{}, source{network: fair.Network(from)})
}

// FromNode is FromClient for the handshake between nodes. The failures of clients at the same address do not count there.
func FromNode(ctx context.Context, from netip.Addr) context.Context {
	return context.WithValue(context.WithValue(ctx, nodeAddressKey{}, from), sourceKey{}, source{fair.Network(from), true})
}

// WithLongPassword marks a node's password as too long to guess. Attempts are then unlimited at addresses where it has succeeded.
func WithLongPassword(ctx context.Context) context.Context {
	return context.WithValue(ctx, longPasswordKey{}, true)
}

func (s source) user() fair.User {
	if s.asNode {
		return fair.User{Name: "node at " + s.network.String()}
	}
	return fair.User{Name: s.network.String()}
}

// account is one user at one source.
type account struct {
	source
	userHash uint64
}

// nodePause limits guesses of a node's short password at an address where it has succeeded: the next check waits this long after a
// failure. The node's own logins wait in the same queue, so a flood of guesses from its machine can make them time out.
const nodePause = 15 * time.Millisecond

// maxProven bounds the memory of Limiter.proven.
const maxProven = 65536

// Limiter limits the rate of wrong passwords. All ways into a node share one. Signed tokens and tickets cannot be guessed, so
// they are not limited. A user has no limit across sources, because an attacker could exhaust it and lock that user out.
type Limiter struct {
	seed      maphash.Seed
	turns     *fair.Semaphore // one unit for each source with a check in progress
	queues    *fair.Semaphore // one unit for each account with a call of await
	ofAccount fair.Rate[account]
	// ofSource has a higher limit, so that a script with an old password does not lock out the other users of its machine.
	ofSource fair.Rate[source]

	mu sync.Mutex
	// proven holds the accounts that have logged in. ofSource spares them, because all clients may share the address of a
	// load balancer. ofAccount spares a proven node too, or a few wrong passwords from its machine would cut it off.
	proven map[account]bool
}

// NewLimiter returns a Limiter.
func NewLimiter() *Limiter {
	return &Limiter{
		seed: maphash.MakeSeed(), turns: fair.NewSemaphore(math.MaxInt32, 1), proven: map[account]bool{},
		queues:    fair.NewSemaphore(math.MaxInt32, 1),
		ofAccount: fair.Rate[account]{Burst: 10, Interval: 6 * time.Second},
		ofSource:  fair.Rate[source]{Burst: 100, Interval: time.Second},
	}
}

// Attempt returns the result of check, or a Retriable failure if too many checks from the source of ctx have failed. The
// checks of a source run one at a time, so that concurrent ones cannot pass the limit before they have failed. check must
// therefore not wait for the network.
func (l *Limiter) Attempt(ctx context.Context, user string, check func() error) error {
	from, _ := ctx.Value(sourceKey{}).(source)
	a := account{from, maphash.String(l.seed, user)}
	exact := a
	if node, ok := ctx.Value(nodeAddressKey{}).(netip.Addr); ok { // the other machines of its IPv6 subnet stay limited
		exact.network = netip.PrefixFrom(node, node.BitLen())
	}
	l.mu.Lock()
	proven := l.proven[exact]
	l.mu.Unlock()
	if proven && ctx.Value(longPasswordKey{}) != nil {
		return check()
	}
	if l.turns.Acquire(ctx, from.user(), 1) != nil {
		return &Failure{user, reasonCanceled}
	}
	defer l.turns.Release(from.user(), 1)
	if proven && from.asNode {
		err := check()
		if err != nil {
			time.Sleep(nodePause) // regardless of ctx, which the sender can end
		}
		return err
	}
	if l.ofAccount.Exhausted(a) || !proven && l.ofSource.Exhausted(from) {
		return &Failure{user, reasonThrottled}
	}
	if err := check(); err != nil { // a check that was canceled counts too, because it may have compared the password by then
		l.ofAccount.Count(a)
		l.ofSource.Count(from)
		return err
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.proven) >= maxProven {
		maps.DeleteFunc(l.proven, func(account, bool) bool { return len(l.proven) > maxProven*3/4 })
	}
	l.proven[exact] = true
	return nil
}

// await is Attempt for a Kafka client, which waits until its password may be checked, or ctx ends. The logins of an account are checked
// in their order. Otherwise one client that retries an old password would take every allowed check from the others at its address.
func (l *Limiter) await(ctx context.Context, user string, check func() error) error {
	from, _ := ctx.Value(sourceKey{}).(source)
	if from.asNode { // a waiting login would hold one of the few slots for handshakes between nodes
		return l.Attempt(ctx, user, check)
	}
	queue := fair.User{Name: fmt.Sprint(from.network, maphash.String(l.seed, user))}
	if l.queues.Acquire(ctx, queue, 1) != nil {
		return &Failure{user, reasonCanceled}
	}
	defer l.queues.Release(queue, 1)
	for {
		if err := l.Attempt(ctx, user, check); !Retriable(err) || !wait.Sleep(ctx.Done(), l.ofSource.Interval) {
			return err
		}
	}
}
