package exactlyonce

import (
	"context"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"
)

// protocol is a version of the transaction protocol, and the group that uses it.
type protocol struct {
	group string
	old   bool
	// committed counts the group's confirmed commits.
	committed atomic.Int64
}

// processor is one member of a group. It starts a new instance whenever the current one retires.
type processor struct {
	w        *Workload
	protocol *protocol
	name     string

	mu      sync.Mutex
	rng     *rand.Rand
	planned []int     // indexes of the incidents that come next
	delayed []request // held back by the proxies of earlier transactions
}

func (p *processor) run(ctx context.Context) {
	var previous *instance
	timeout := transactionTimeout
	for ids := 0; ctx.Err() == nil; time.Sleep(pause) {
		if p.random(8) == 0 {
			ids++
		}
		before := p.protocol.committed.Load()
		in := newInstance(ctx, p, fmt.Sprintf("%s-%d", p.name, ids), timeout)
		p.w.running.Go(in.run)
		if previous != nil {
			previous.successor <- in
		}
		<-in.retired.Done()
		previous, timeout = in, transactionTimeout
		if p.protocol.committed.Load() == before {
			timeout = longTransactionTimeout
		}
	}
}

// random returns a number in [0, n).
func (p *processor) random(n int) int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.rng.IntN(n)
}

// nextIncident returns the incident for a new transaction. Each kind has its turn before any is repeated.
func (p *processor) nextIncident() incident {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.rng.IntN(4) > 0 {
		return incident{}
	}
	if len(p.planned) == 0 {
		p.planned = p.rng.Perm(len(incidents))
	}
	next := incidents[p.planned[0]]
	p.planned = p.planned[1:]
	return next
}

func (p *processor) hold(requests []request) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.delayed = append(p.delayed, requests...)
}

// maybeRelease delivers the delayed requests on one call in three.
func (p *processor) maybeRelease() {
	var due []request
	p.mu.Lock()
	if p.rng.IntN(3) == 0 {
		due, p.delayed = p.delayed, nil
	}
	p.mu.Unlock()
	for _, r := range due {
		r.deliver()
	}
}
