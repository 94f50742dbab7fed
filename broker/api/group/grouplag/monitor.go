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
// of a processor at any size. A round counts one unit of work (round.work) for each of these: a topic of a group, a
// position of a group in a partition, a partition, and a question to Options.Count.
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
	// Image returns the current metadata.
	Image func() *meta.Image
	// Progress returns the groups that this broker coordinates, with their positions.
	Progress func() []group.Progress
	// Peek reads the state of a share partition from its share coordinator.
	Peek func(k sharestate.Key, done func(sharestate.State, *kerr.Error))
	// Call sends a request to a broker, which may be this one.
	Call func(node int32, req kmsg.Request, done func(kmsg.Response, error))
	// Count asks the partitions' leaders how many records could be delivered now, and waits for the answers. If it is nil,
	// the lag in records is a difference of offsets, and a group that is behind has no lag in time.
	Count func(context.Context, []counts.Question) []counts.Answer
	// NowMs returns the cluster's time.
	NowMs func() int64
	// Permits reports whether a client is authorized for an operation on a resource.
	Permits func(c server.Client, op kmsg.ACLOperation, resourceType kmsg.ACLResourceType, name string) bool
}

// Monitor measures the lag of groups in the background.
type Monitor struct {
	opts         Options
	latestGroups atomic.Pointer[[]Group] // the result of the latest round
	answerSlots  *fair.Semaphore         // bounds the concurrent calls of Answer
	stop         context.CancelFunc
	running      sync.WaitGroup
}

// Start starts a Monitor.
func Start(o Options) *Monitor {
	ctx, stop := context.WithCancel(context.Background())
	m := &Monitor{opts: o, stop: stop, answerSlots: fair.NewSemaphore(maxAnswers, maxAnswersPerUser)}
	m.latestGroups.Store(new([]Group))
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
	offsetsTopic := im.Topic(meta.ConsumerOffsets)
	return slices.DeleteFunc(slices.Clone(*m.latestGroups.Load()), func(g Group) bool {
		if offsetsTopic == nil {
			return true
		}
		partition := coordinator.PartitionFor(g.Name, int32(len(offsetsTopic.Partitions)))
		return offsetsTopic.Partitions[partition].Leader != im.NodeID
	})
}

// run measures in rounds until ctx ends.
func (m *Monitor) run(ctx context.Context) {
	timeLags := timeLagMeter{started: time.Now()}
	pause := minPause
	for wait.Sleep(ctx.Done(), wait.RoundUp(pause)) {
		r := newRound(m.opts)
		r.measure(ctx)      // the lag in records
		timeLags.measure(r) // the lag in time, which also depends on earlier rounds

		groups := r.groups // storing &r.groups would keep all of r alive, including its metadata image
		m.latestGroups.Store(&groups)
		workUnits := time.Duration(r.work)
		pause = minPause + workUnits*pausePerWork + min(workUnits*extraPausePerWork, maxExtraPause)
	}
}
