package meta

import (
	"context"
	"slices"
	"sync"

	"millrace/net/wait"
	"millrace/replication/quorum"
)

// publisher calls the subscribers on its own goroutine, so that a slow one delays neither commits nor the quorum.
type publisher struct {
	current    *current
	subscribed chan struct{} // wakes run
	stopping   chan struct{}
	stopOnce   sync.Once
	done       chan struct{}

	mu          sync.Mutex
	subscribers []*subscriber
	advanced    wait.Event // a subscriber has seen an image
}

type subscriber struct {
	f    func(prev, next *Image)
	seen *Image // nil: none. Only run writes it, under publisher.mu.
}

func (s *subscriber) hasSeen(version int64) bool { return s.seen != nil && s.seen.Version >= version }

func startPublisher(c *current) *publisher {
	p := &publisher{current: c, subscribed: make(chan struct{}, 1), stopping: make(chan struct{}), done: make(chan struct{})}
	go p.run()
	return p
}

func (p *publisher) run() {
	defer close(p.done)
	for {
		// The list is read first. An image that is read afterwards cannot be older than the one a subscriber began with.
		p.mu.Lock()
		subscribers := p.subscribers
		p.mu.Unlock()
		im, changed := p.current.watchImage()
		for _, s := range subscribers {
			if !s.hasSeen(im.Version) && !wait.IsClosed(p.stopping) {
				p.call(s, im)
			}
		}
		select {
		case <-changed:
		case <-p.subscribed:
		case <-p.stopping:
			return
		}
	}
}

func (p *publisher) call(s *subscriber, im *Image) {
	s.f(s.seen, im)
	p.mu.Lock()
	defer p.mu.Unlock()
	s.seen = im
	p.advanced.Signal()
}

func (p *publisher) subscribe(from *Image, f func(prev, next *Image)) {
	p.mu.Lock()
	p.subscribers = append(p.subscribers, &subscriber{f, from})
	p.mu.Unlock()
	wait.Wake(p.subscribed)
}

// await waits until every subscriber has seen version.
func (p *publisher) await(ctx context.Context, version int64) error {
	for {
		p.mu.Lock()
		behind := slices.ContainsFunc(p.subscribers, func(s *subscriber) bool { return !s.hasSeen(version) })
		advanced := p.advanced.Next()
		p.mu.Unlock()
		if !behind {
			return nil
		}
		select {
		case <-advanced:
		case <-p.stopping:
			return quorum.ErrClosed
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

func (p *publisher) stop() {
	p.stopOnce.Do(func() { close(p.stopping) })
	<-p.done
}
