package grouplag

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/broker/api/coordinator"
	"millrace/broker/api/group"
	"millrace/broker/api/share/sharestate"
	"millrace/broker/base/extension/counts"
	"millrace/broker/meta"
	"millrace/net/fair"
	"millrace/net/server"
	"millrace/net/wait"
)

// A Monitor measures in rounds. The pause after a round grows with the round's work, so that measuring takes a small share
// of a processor at any size. Each position, each topic of a group, each partition and each requested count is one unit
// of work (round.work).
const (
	minPause     = 2 * time.Second
	pausePerWork = 50 * time.Microsecond
	// With pausePerWork alone, thousands of idle groups would still take a few percent of a processor. So each unit also
	// adds extraPausePerWork, up to a total of maxExtraPause, which is a typical scrape interval.
	extraPausePerWork = 500 * time.Microsecond
	maxExtraPause     = 10 * time.Second
)

// Options configures a Monitor. The functions that take done do not block, and call done once.
type Options struct {
	Image func() *meta.Image
	// Progress returns the groups that this broker coordinates.
	Progress func() []group.Progress
	// Peek reads the state of a share partition from its share coordinator.
	Peek func(k sharestate.Key, done func(sharestate.State, *kerr.Error))
	// Call sends a request to a broker, which may be this one.
	Call func(node int32, req kmsg.Request, done func(kmsg.Response, error))
	// Count asks the leaders for the records that could be delivered now, and waits. If it is nil, lag is a difference of
	// offsets, and a group that is behind has no lag in time.
	Count func(context.Context, []counts.Question) []counts.Answer
	// NowMs returns the cluster's time.
	NowMs func() int64
	// Permits reports whether a client has a right.
	Permits func(c server.Client, op kmsg.ACLOperation, of kmsg.ACLResourceType, name string) bool
}

// Monitor measures the lag of groups in the background.
type Monitor struct {
	opts    Options
	latest  atomic.Pointer[[]Group]
	answers *fair.Semaphore // bounds the concurrent calls of Answer
	stop    context.CancelFunc
	running sync.WaitGroup
}

// Start starts a Monitor.
func Start(o Options) *Monitor {
	ctx, stop := context.WithCancel(context.Background())
	m := &Monitor{opts: o, stop: stop, answers: fair.NewSemaphore(maxAnswers, maxAnswersPerUser)}
	m.latest.Store(new([]Group))
	m.running.Go(func() { m.run(ctx) })
	return m
}

// Close stops the Monitor.
func (m *Monitor) Close() {
	m.stop()
	m.running.Wait()
}

// Groups returns the result of the latest round, in no particular order. It leaves out the groups whose partition of
// __consumer_offsets this broker no longer leads, because it is not their coordinator any more. It does not block.
func (m *Monitor) Groups() []Group {
	im := m.opts.Image()
	offsets := im.Topic(meta.ConsumerOffsets)
	return slices.DeleteFunc(slices.Clone(*m.latest.Load()), func(g Group) bool {
		if offsets == nil {
			return true
		}
		partition := coordinator.PartitionFor(g.Name, int32(len(offsets.Partitions)))
		return offsets.Partitions[partition].Leader != im.NodeID
	})
}

// run measures in rounds until ctx ends.
func (m *Monitor) run(ctx context.Context) {
	times := timer{started: time.Now()}
	pause := minPause
	for wait.Sleep(ctx.Done(), wait.RoundUp(pause)) {
		r := newRound(m.opts)
		r.measure(ctx)   // the lag in records
		times.measure(r) // the lag in time, which also depends on earlier rounds

		groups := r.groups // storing &r.groups would keep all of r alive, including its metadata image
		m.latest.Store(&groups)
		work := time.Duration(r.work)
		pause = minPause + work*pausePerWork + min(work*extraPausePerWork, maxExtraPause)
	}
}
