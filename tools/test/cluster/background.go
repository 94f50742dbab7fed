package cluster

import (
	"context"
	"sync"
)

// background is a client that runs in a goroutine, and can be stopped for a check. Call its methods from one goroutine at a time.
type background struct {
	resume func() // after stop
	stop   func() // returns when the goroutine has ended
}

func (b *background) start(ctx context.Context, run func(context.Context)) {
	running, cancel := context.WithCancel(ctx)
	var ended sync.WaitGroup
	ended.Go(func() { run(running) })
	b.resume = func() { b.start(ctx, run) }
	b.stop = func() {
		cancel()
		ended.Wait()
	}
}

// Progress has no counters, because the client may be stopped, and nothing is promised to it during a fault.
func (*background) Progress() map[string]int64 { return nil }
