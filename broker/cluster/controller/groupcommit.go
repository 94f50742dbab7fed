package controller

import "sync"

// maxGroupItems bounds a group of several requests, because the fencing of a broker waits for the commit in progress.
const maxGroupItems = 10_000

// groupCommit lets the requests of one kind that wait for the lock share a commit. One event, such as the restart of a
// broker, makes many brokers send a request, and every node stores every commit. With a commit for each request, the work
// would grow with the square of the number of brokers. The zero value is ready for use.
type groupCommit[Item any] struct {
	mu   sync.Mutex
	open *commitGroup[Item] // the group that the next request joins, if any
}

// commitGroup is the requests of one commit. The goroutine of the first request commits them.
type commitGroup[Item any] struct {
	items []Item // guarded by groupCommit.mu while the group is open
	done  chan struct{}
	err   error // set before done is closed
}

// decide is Controller.decide for the items of this request and of the others in its group. All calls must pass an
// equivalent build, because only one is used.
func (gc *groupCommit[Item]) decide(c *Controller, what string, items []Item, build func(*draft, []Item)) error {
	g, first := gc.join(items)
	if !first {
		<-g.done
		return g.err
	}
	defer close(g.done)
	defer gc.seal(g) // decide may fail before it builds
	g.err = c.decide(what, func(d *draft) error {
		gc.seal(g)
		build(d, g.items)
		return nil
	})
	return g.err
}

func (gc *groupCommit[Item]) join(items []Item) (g *commitGroup[Item], first bool) {
	gc.mu.Lock()
	defer gc.mu.Unlock()
	first = gc.open == nil || len(gc.open.items)+len(items) > maxGroupItems
	if first {
		gc.open = &commitGroup[Item]{done: make(chan struct{})}
	}
	gc.open.items = append(gc.open.items, items...)
	return gc.open, first
}

// seal keeps further requests from joining g.
func (gc *groupCommit[Item]) seal(g *commitGroup[Item]) {
	gc.mu.Lock()
	defer gc.mu.Unlock()
	if gc.open == g {
		gc.open = nil
	}
}
