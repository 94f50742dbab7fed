package leader

import (
	"context"
	"log/slog"
	"maps"
	"math"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"millrace/broker/feature/mirror/link"
	"millrace/broker/meta"
	"millrace/broker/node/replica"
	"millrace/net/wait"
	"millrace/replication"
)

var retryBackoff = wait.Backoff{First: 20 * time.Millisecond, Max: time.Second}

// mirror is the part of one mirror that this broker leads.
type mirror struct {
	service *Service
	link    atomic.Pointer[link.Link]
	logger  *slog.Logger
	ctx     context.Context
	stop    context.CancelFunc
	reroute chan struct{} // wakes the router
	updates replica.Batcher[link.PartitionUpdate]

	throttleBytes atomic.Int64 // this broker's part of the mirror's throttle
	// Totals since the mirror was started. sourceGrowth counts the offsets by which the source has grown.
	bytes, records, sourceGrowth, skipped atomic.Int64

	mu       sync.Mutex
	terms    map[*term]struct{}
	throttle throttle
	// Sampled by keepUp.
	byteRate, catchUpRate rate
	failingLogged         bool
}

func startMirror(s *Service, l link.Link) *mirror {
	m := &mirror{service: s, logger: s.opts.Logger.With("mirror", l.Name), reroute: make(chan struct{}, 1), terms: map[*term]struct{}{}}
	m.link.Store(&l)
	m.updates.Send, m.updates.Go, m.updates.Full = m.send, s.running.Go, math.MaxInt // so that one failure drops all that have waited
	m.ctx, m.stop = context.WithCancel(s.ctx)
	s.running.Go(m.route)
	s.running.Go(m.keepUp)
	return m
}

func (m *mirror) beginTerm(im *meta.Image, r *replication.Partition, epoch int32) *term {
	l := m.link.Load()
	topic, _ := l.Topic(im, r.Topic)
	t := &term{
		replica: r, epoch: epoch, mirror: m, sourceID: topic.SourceID, beganMs: m.service.opts.NowMs(),
		reader: link.NewReader(l.Name, r.Topic, r.Index), progress: newProgress(), added: topic.Partitions > 0 && r.Index >= topic.Partitions,
	}
	t.ctx, t.end = context.WithCancel(m.ctx)
	m.mu.Lock()
	defer m.mu.Unlock()
	m.terms[t] = struct{}{}
	return t
}

func (m *mirror) endTerm(t *term) {
	t.end()
	wait.Wake(m.reroute)
	m.mu.Lock()
	defer m.mu.Unlock()
	delete(m.terms, t)
}

func (m *mirror) currentTerms() []*term {
	m.mu.Lock()
	defer m.mu.Unlock()
	return slices.Collect(maps.Keys(m.terms))
}

// divideThrottle gives each broker that leads some of the mirror's partitions an equal part of its throttle.
func (m *mirror) divideThrottle(im *meta.Image, topics map[meta.ID]*meta.Topic) {
	l := m.link.Load()
	if l.Settings.ThrottleBytes == 0 {
		m.throttleBytes.Store(0)
		return
	}
	leaders := map[int32]bool{im.NodeID: true}
	for _, t := range topics {
		for i := 0; t.Config.CopiedBy == l.Name && i < len(t.Partitions); i++ {
			leaders[t.Partitions[i].Leader] = true
		}
	}
	delete(leaders, -1)
	m.throttleBytes.Store(max(l.Settings.ThrottleBytes/int64(len(leaders)), 1))
}

func (m *mirror) charge(bytes int) {
	perSecond := m.throttleBytes.Load()
	if perSecond == 0 {
		return
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.throttle.charge(bytes, perSecond, time.Now())
}

// awaitThrottle waits until the throttle allows a fetch, or was changed.
func (m *mirror) awaitThrottle(ctx context.Context) {
	for perSecond := m.throttleBytes.Load(); perSecond != 0; {
		m.mu.Lock()
		if m.throttleBytes.Load() != perSecond {
			m.throttle = throttle{}
		}
		pause := time.Until(m.throttle.freeAt)
		m.mu.Unlock()
		if pause <= 0 || !wait.Sleep(ctx.Done(), min(pause, fetchWait)) {
			return
		}
	}
}

const (
	keepUpInterval = time.Second
	// maxStartWrites bounds the log start offsets that are being written. Those of one log dir share a write.
	maxStartWrites = 64
	// completeStepMs, times the number of partitions, bounds how often link.Partition.CompleteMs is stored.
	completeStepMs = 20
)

// keepUp does the periodic work of the terms.
func (m *mirror) keepUp() {
	for range wait.Ticks(m.ctx.Done(), keepUpInterval) {
		im := m.service.opts.Image()
		var updates []link.PartitionUpdate
		var writes errgroup.Group
		writes.SetLimit(maxStartWrites)
		terms := m.currentTerms()
		for _, t := range terms {
			v, err := t.view()
			if err != nil {
				continue
			}
			if state, due := v.refreshed(completeStepMs * int64(len(terms))); due {
				updates = append(updates, t.update(state))
			}
			if t.wantedStart(im) > v.start && !t.replica.Log().Dir().Stalled() {
				writes.Go(t.followStartIfCopying)
			}
		}
		_ = writes.Wait() // the log dir reports a failure, and the next round tries again
		m.updates.Add(updates...)
		m.sample()
	}
}

// followStartIfCopying does not hold t.writing during the write, which would hold up the lane. A promotion that overtakes it
// would have raised the log start offset as far.
func (t *term) followStartIfCopying() error {
	if _, err := t.view(); err != nil {
		return err
	}
	return t.followStart(t.mirror.service.opts.Image(), t.replica.KeptFrom())
}

func (m *mirror) sample() {
	failing, example := 0, ""
	nowMs := m.service.opts.NowMs()
	for _, t := range m.currentTerms() {
		if reason := t.failingReason(nowMs); reason != "" {
			failing, example = failing+1, t.replica.String()+": "+reason
		}
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.byteRate.add(m.bytes.Load(), nowMs)
	m.catchUpRate.add(m.records.Load()-m.sourceGrowth.Load(), nowMs)
	switch {
	case failing > 0 && !m.failingLogged:
		m.logger.Warn("failed to copy partitions; retrying", "partitions", failing, "example", example)
	case failing == 0 && m.failingLogged:
		m.logger.Info("no partition is failing any more")
	}
	m.failingLogged = failing > 0
}
