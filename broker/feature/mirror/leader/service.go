package leader

import (
	"context"
	"log/slog"
	"sync"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/broker/api/data"
	"millrace/broker/base/decompress"
	"millrace/broker/feature/mirror/link"
	"millrace/broker/feature/mirror/source"
	"millrace/broker/meta"
	"millrace/broker/node/replica"
	"millrace/net/fair"
	"millrace/net/wait"
	"millrace/replication"
)

// Replicas is implemented by replica.Manager.
type Replicas interface {
	Track(wanted func(*meta.Topic) bool) *replica.Tracker
	Changed() <-chan struct{}
	OnLeadershipChange(func(replica.LeadershipChange))
}

// Options configures a Service. All fields are required.
type Options struct {
	Image    func() *meta.Image
	Replicas Replicas
	// Source returns the same Cluster for as long as the link's address and credentials stay the same.
	Source func(link.Link) *source.Cluster
	// Change returns when Image shows the change.
	Change func(context.Context, link.Change) (link.Result, error)
	// Forward sends a request to the controller, and returns when Image shows its effect.
	Forward func(kmsg.Request) kmsg.Response
	Call    data.Caller
	Slots   *decompress.Slots
	// AdmitDelayed returns an error if a topic may get no more delayed messages.
	AdmitDelayed func(topic string) error
	NowMs        func() int64 // the cluster's time
	Logger       *slog.Logger
}

// Service runs the mirrored partitions that one broker leads.
type Service struct {
	opts    Options
	ctx     context.Context
	stop    context.CancelFunc
	running sync.WaitGroup
	woken   chan struct{}
	saving  chan struct{}         // semaphore of the partitions that save a cut
	skipLog fair.LogLimit[string] // by mirror

	mu      sync.Mutex
	mirrors map[string]*mirror // by name; written only by the service's goroutine

	// Owned by the service's goroutine.
	followed *replica.Tracker
	terms    map[*replication.Partition]*term // nil for a replica that does not lead
	linksOf  *meta.Image                      // the image that mirrors was made from
}

// New returns a Service that does nothing until Start.
func New(o Options) *Service {
	s := &Service{
		opts: o, woken: make(chan struct{}, 1), saving: make(chan struct{}, maxSaving), mirrors: map[string]*mirror{},
		terms: map[*replication.Partition]*term{}, followed: o.Replicas.Track(func(t *meta.Topic) bool { return t.Config.Mirror != "" }),
	}
	s.ctx, s.stop = context.WithCancel(context.Background())
	return s
}

// Start starts the service.
func (s *Service) Start() {
	s.opts.Replicas.OnLeadershipChange(func(replica.LeadershipChange) { wait.Wake(s.woken) })
	s.running.Go(func() {
		for s.ctx.Err() == nil {
			changed := s.opts.Replicas.Changed()
			s.review(s.opts.Image())
			select {
			case <-changed:
			case <-s.woken:
			case <-s.ctx.Done():
			}
		}
	})
}

// Close stops the service and waits for its goroutines.
func (s *Service) Close() {
	s.stop()
	s.running.Wait()
}

// review derives every term and its task from the image and the roles of the replicas, so that no order of events can miss one.
func (s *Service) review(im *meta.Image) {
	s.followLinks(im)
	s.followed.Advance(im, func(r *replication.Partition) {
		s.endTerm(r)
		delete(s.terms, r)
	}, func(_ *meta.Topic, r *replication.Partition) {
		if _, known := s.terms[r]; !known {
			s.terms[r] = nil
		}
	})
	for r, t := range s.terms {
		topic := s.followed.Topics[r.TopicID]
		m, epoch := s.mirrors[topic.Config.Mirror], topic.Partitions[r.Index].LeaderEpoch
		leads := m != nil && r.CheckLeaderEpoch(epoch) == nil
		if t != nil && (!leads || t.epoch != epoch || t.mirror != m) {
			s.endTerm(r)
			t = nil
		}
		if leads && t == nil {
			t = m.beginTerm(im, r, epoch)
			s.terms[r] = t
		}
		if leads {
			s.assign(t, topic, t.state(im))
		}
	}
	for _, m := range s.mirrors {
		m.divideThrottle(im, s.followed.Topics)
	}
}

func (s *Service) endTerm(r *replication.Partition) {
	if t := s.terms[r]; t != nil {
		t.mirror.endTerm(t)
		s.terms[r] = nil
	}
}

// followLinks starts and stops mirrors to match the image.
func (s *Service) followLinks(im *meta.Image) {
	if !link.Changed(s.linksOf, im) {
		return
	}
	s.linksOf = im
	next := map[string]*mirror{}
	for _, l := range link.All(im) {
		m := s.mirrors[l.Name]
		if m == nil || m.link.Load().ID != l.ID {
			m = startMirror(s, l)
		}
		m.link.Store(&l)
		wait.Wake(m.reroute)
		next[l.Name] = m
	}
	for name, m := range s.mirrors {
		if next[name] != m {
			m.stop()
		}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.mirrors = next
}

// assign sets the task of a term, and starts what does it.
func (s *Service) assign(t *term, topic *meta.Topic, state link.Partition) {
	next, work := copying, (func(*term) error)(nil)
	switch {
	case state.Step == link.Save || state.Step == link.Cut:
		next, work = cutting, (*term).cut
	case state.Step == link.Sealed:
		next = resting
	case topic.Config.Promoting:
		next, work = promoting, (*term).promote
	case state.Stop != "" || t.mirror.link.Load().Mode != link.Running:
		next = resting
	}
	if before := task(t.task.Swap(int32(next))); before != next {
		t.fail(nil)
		if before == copying || next == copying {
			wait.Wake(t.mirror.reroute)
		}
	}
	if work != nil && !t.working.Swap(true) {
		s.running.Go(func() { s.work(t, next, work) })
	}
}

// work calls f until it succeeds or the term has another task.
func (s *Service) work(t *term, k task, f func(*term) error) {
	defer wait.Wake(s.woken)
	defer t.working.Store(false)
	for n := 0; t.is(k); n++ {
		err := f(t)
		t.fail(describeLocal(err))
		if err == nil || !wait.Sleep(t.ctx.Done(), retryBackoff.Delay(n)) {
			return
		}
	}
}
