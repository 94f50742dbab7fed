package cluster

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"millrace/broker/meta"
	"millrace/net/wait"
	"millrace/replication/election"
	"millrace/replication/isr"
)

// ErrReplaced means that the cluster no longer accepts this process as the broker with its node.id.
var ErrReplaced = errors.New("this broker was unregistered, or another process has taken over its node.id; " +
	"make sure that each node has its own node.id, and start the broker again if it is still wanted")

// ErrDrained means that the broker was unregistered because a drain has emptied it.
var ErrDrained = errors.New("this broker was drained and has left the cluster")

// LogDir is what a registration needs of a log dir. It is implemented by segment.Dir.
type LogDir interface {
	Path() string
	ID() string
	CleanShutdownEpoch() int64
	SetBrokerEpoch(epoch int64)
}

// LifecycleOptions configures a Lifecycle.
type LifecycleOptions struct {
	// Dirs are the log dirs that the broker has opened. After Register, a clean Close of a dir records the broker's
	// epoch, as proof for the next registration that no record was lost.
	Dirs []LogDir
	// FailedDirs returns all log dirs that have failed in this process, and UnwritableDirs those that are stalled, slow or full.
	// Both are called for each heartbeat, and must not block.
	FailedDirs, UnwritableDirs func() []meta.ID
	// ReportLogs says where the replicas' logs end. It may block, and may leave queries unanswered. The Store's
	// subscribers have seen the metadata that the queries are based on.
	ReportLogs func([]election.LogQuery) []election.LogReport
	// OnStanding, if set, is called after each change of Client.Standing. It must not block or call the Lifecycle.
	OnStanding func()
	// OnLinkChange, if set, is called when the link to another broker has been cut or restored. It must not block.
	OnLinkChange func(broker int32)
}

// maxQueuedQueries bounds the replies whose queries wait for ReportLogs. The controller repeats a lost query.
const maxQueuedQueries = 16

// Lifecycle registers a broker, keeps its session with heartbeats, and ends it with a controlled shutdown.
type Lifecycle struct {
	client *Client
	opts   LifecycleOptions

	ctx          context.Context // ends with Close and with the Client
	cancel       context.CancelCauseFunc
	workers      sync.WaitGroup
	heartbeatNow chan struct{}
	queries      chan reply
	fatal        chan error

	mu      sync.Mutex
	state   brokerState
	changed wait.Event // of the phase
}

// NewLifecycle returns the Lifecycle of the Client's node. A Client has at most one.
func NewLifecycle(c *Client, o LifecycleOptions) *Lifecycle {
	l := &Lifecycle{
		client: c, opts: o, heartbeatNow: make(chan struct{}, 1), queries: make(chan reply, maxQueuedQueries),
		fatal: make(chan error, 1),
	}
	l.ctx, l.cancel = context.WithCancelCause(c.ctx)
	return l
}

// Start begins the heartbeats, which unfence the broker. Call it once, after Register has succeeded and the Store's
// subscribers have subscribed.
func (l *Lifecycle) Start() {
	l.step(func(s *brokerState) { s.start(isr.Member{ID: l.client.opts.NodeID, Epoch: l.client.brokerEpoch}) })
	l.client.lease.start(l.client.opts.Transport.Config().SessionTimeout, l.standingChanged)
	l.workers.Go(l.followMetadata)
	l.workers.Go(l.probeBrokers)
	l.workers.Go(l.sendHeartbeats)
	l.workers.Go(l.answerQueries)
}

// AwaitActive returns when the Store's subscribers have seen that the broker is unfenced.
func (l *Lifecycle) AwaitActive(ctx context.Context) error {
	ctx, cancel := l.client.whileStarting(ctx)
	defer cancel(nil)
	p, err := l.await(ctx, func(p phase) bool { return p != phaseNew && p != phaseFenced })
	if err == nil && p != phaseActive {
		err = errors.New("the broker is shutting down")
	}
	if err != nil {
		return fmt.Errorf("wait for the controller to unfence the broker: %w", err)
	}
	return nil
}

// ControlledShutdown has the controller move this broker's leaderships elsewhere, and returns when the Store's
// subscribers have seen that. It gives up when ctx ends, and when the quorum has had no leader for a session timeout,
// as happens to the last nodes of a cluster that is being stopped.
func (l *Lifecycle) ControlledShutdown(ctx context.Context) error {
	l.step((*brokerState).shutDown)
	wait.Wake(l.heartbeatNow)
	ctx, cancel := l.client.whileLeaderExists(ctx)
	defer cancel(nil)
	if _, err := l.await(ctx, func(p phase) bool { return p == phaseStopped }); err != nil {
		return fmt.Errorf("controlled shutdown: %w", err)
	}
	return nil
}

// isActive reports whether the published metadata shows the broker as active, so that it may lead partitions.
func (l *Lifecycle) isActive() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.state.phase == phaseActive
}

// Fatal returns a channel that delivers ErrReplaced or ErrDrained, once, if the broker loses its registration. The
// process should then stop.
func (l *Lifecycle) Fatal() <-chan error { return l.fatal }

// Close stops the heartbeats, and waits for a call of ReportLogs that is in progress.
func (l *Lifecycle) Close() {
	l.cancel(ErrClosed)
	l.workers.Wait()
	l.client.lease.stop()
}

// step applies an event to the state, and announces a change of phase.
func (l *Lifecycle) step(event func(*brokerState)) {
	l.mu.Lock()
	before := l.state.phase
	event(&l.state)
	after := l.state.phase
	if after != before {
		l.changed.Signal()
	}
	l.mu.Unlock()
	switch {
	case after == phaseReplaced && before != phaseReplaced:
		l.fatal <- l.whyReplaced()
	case after == phaseFenced && before == phaseActive:
		l.client.log.Warn("the controller has fenced this broker; it will join the in-sync replica sets again")
	}
}

func (l *Lifecycle) whyReplaced() error {
	im := l.client.opts.Store.Image()
	if !im.HasBroker(im.NodeID) && slices.Contains(im.Config.Balance.Draining, im.NodeID) {
		return ErrDrained
	}
	return ErrReplaced
}

// await returns the first phase that is reached.
func (l *Lifecycle) await(ctx context.Context, reached func(phase) bool) (phase, error) {
	for {
		l.mu.Lock()
		p, changed := l.state.phase, l.changed.Next()
		l.mu.Unlock()
		if p == phaseReplaced {
			return p, ErrReplaced
		} else if reached(p) {
			return p, nil
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return p, context.Cause(ctx)
		case <-l.ctx.Done():
			return p, context.Cause(l.ctx)
		}
	}
}

// followMetadata passes the published versions to the state. A subscription would run before later subscribers.
func (l *Lifecycle) followMetadata() {
	for store := l.client.opts.Store; ; {
		im := store.Image()
		if store.AwaitPublished(l.ctx, im.Version) != nil {
			return
		}
		l.client.lease.update(func(s *isr.Lease, _ time.Duration) { s.Applied(im.Version) })
		l.step(func(s *brokerState) {
			if s.published(im.Version, im.Brokers) {
				wait.Wake(l.heartbeatNow)
			}
		})
		if store.AwaitApplied(l.ctx, im.Version+1) != nil {
			return
		}
	}
}
