package pool

import (
	"context"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"millrace/net/fair"
	"millrace/tools/client/queues"
)

const (
	// maxKnownQueues bounds the queues whose leaders one pooled client remembers.
	maxKnownQueues = 256
	// maxWatchers bounds the clients that wait for jobs. The workers of further queues ask at intervals.
	maxWatchers = 64
	// watcherIdleTimeout is how long such a client is kept for the next worker.
	watcherIdleTimeout = 15 * time.Second
)

// Queue returns the leaders of a queue together with the result of Client. Only the first call asks the cluster.
func (c *Caller) Queue(ctx context.Context, name string) (*queues.Leaders, error) {
	pooled, err := c.pooledClient()
	if err != nil {
		return nil, err
	}
	c.pool.mu.Lock()
	known := pooled.queues[name]
	c.pool.mu.Unlock()
	if known != nil {
		return known, nil
	}
	if known, err = queues.LeadersOf(ctx, pooled.client, name); err != nil {
		return nil, err
	}
	c.pool.mu.Lock()
	defer c.pool.mu.Unlock()
	if pooled.queues == nil || len(pooled.queues) >= maxKnownQueues {
		pooled.queues = map[string]*queues.Leaders{}
	}
	pooled.queues[name] = known
	return known, nil
}

// ResponseMemory returns an empty Hold for large responses to the result of Client, whose connections reserve nothing.
func (c *Caller) ResponseMemory() *fair.Hold { return c.pool.responses.NewHold(c.User()) }

type waitKey struct {
	user  fair.User
	queue string
}

// waitList holds the requests of one user that wait for the jobs of one queue. Only the request whose turn it is talks to
// the brokers, so the others need no client and no connection.
type waitList struct {
	turn chan struct{} // a semaphore that guards client and watcher

	client  *kgo.Client // nil while the user has no room among maxWatchers
	watcher *queues.Watcher

	// Guarded by the Pool's mutex.
	requests int
	expiry   *time.Timer
}

// AwaitTurn waits until the earlier requests of the user for the jobs of a queue have ended. The clients and the queues
// that the Caller has returned before must not be used afterwards. Unless it returns the error of ctx, the caller must
// call done. The Watcher may be nil.
func (c *Caller) AwaitTurn(ctx context.Context, queue string) (_ *queues.Watcher, done func(), _ error) {
	c.releasePooled()
	p, key := c.pool, waitKey{c.User(), queue}
	l := p.join(key)
	select {
	case l.turn <- struct{}{}:
	case <-ctx.Done():
		p.leave(key, l)
		return nil, nil, ctx.Err()
	}
	if l.client == nil && p.watchers.TryAcquire(key.user, 1) {
		// Callers at other addresses share this client. It receives nothing, so each still needs its own rights for a job.
		if client, err := p.newClient(c.Caller); err == nil {
			l.client, l.watcher = client, queues.NewWatcher(client)
		} else {
			p.watchers.Release(key.user, 1)
		}
	}
	return l.watcher, func() {
		<-l.turn
		p.leave(key, l)
	}, nil
}

func (p *Pool) join(key waitKey) *waitList {
	p.mu.Lock()
	defer p.mu.Unlock()
	l := p.waitLists[key]
	if l == nil {
		l = &waitList{turn: make(chan struct{}, 1)}
		p.waitLists[key] = l
	}
	l.requests++
	return l
}

func (p *Pool) leave(key waitKey, l *waitList) {
	p.mu.Lock()
	defer p.mu.Unlock()
	switch l.requests--; {
	case l.requests > 0:
	case l.client == nil || p.running.Err() != nil:
		p.removeWaitList(key, l)
	case l.expiry != nil:
		l.expiry.Reset(watcherIdleTimeout)
	default:
		l.expiry = time.AfterFunc(watcherIdleTimeout, func() {
			p.mu.Lock()
			defer p.mu.Unlock()
			p.removeWaitList(key, l)
		})
	}
}

// removeWaitList does nothing if the list has requests or is removed already. The caller holds the mutex.
func (p *Pool) removeWaitList(key waitKey, l *waitList) {
	if l.requests > 0 || p.waitLists[key] != l {
		return
	}
	delete(p.waitLists, key)
	if l.expiry != nil {
		l.expiry.Stop()
	}
	if l.client != nil {
		go l.client.Close()
		p.watchers.Release(key.user, 1)
	}
}
