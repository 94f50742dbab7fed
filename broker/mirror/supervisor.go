package mirror

import (
	"context"
	"reflect"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/broker/extension"
	"millrace/broker/extension/mirrors"
	"millrace/broker/mirror/link"
	"millrace/broker/mirror/offsets"
	"millrace/broker/mirror/rights"
	"millrace/broker/mirror/source"
	"millrace/net/wait"
)

// poll is one thing that a supervisor keeps doing.
type poll struct {
	interval time.Duration
	always   bool // also while the link is paused or closed
	run      func(*supervisor, context.Context, *notes)
}

var polls = []poll{
	{3 * time.Second, false, (*supervisor).pollTopics},
	{time.Second, false, (*supervisor).pollOffsets},
	{time.Second, true, (*supervisor).pollCuts},
	{5 * time.Second, false, (*supervisor).pollRights},
	{5 * time.Second, true, (*supervisor).pollEnds},
}

const (
	// A poll that succeeds is followed by a pause of restFactor times its duration, so that a large source is asked less often.
	restFactor = 10
	maxRest    = time.Minute
	// pollTimeout bounds one poll.
	pollTimeout = 2 * time.Minute
	// A problem is reported once it has lasted this long, so that a failover on either side raises no alert.
	problemDelay = 5 * time.Second
)

// findings is what a supervisor knows. Brokers send it to each other.
type findings struct {
	notes
	Others mirrors.Others `json:"others,omitzero"`
	Ends   source.Offsets `json:"ends,omitempty"` // the last high watermarks that the source has told
	// FailedBack is set if the source copies this cluster, so that its growth is not left behind.
	FailedBack bool `json:"failed_back,omitempty"`
}

// supervisor polls the source of one version of a link.
type supervisor struct {
	service *Service
	link    link.Link
	copier  *offsets.Copier
	stop    context.CancelFunc

	mu       sync.Mutex
	findings findings     // without its notes
	results  []pollResult // indexed like polls
}

type pollResult struct {
	notes
	failingSince time.Time // zero without problems
	logged       bool
}

// startSupervisor takes over the findings of the previous one, which may be nil. Service.mu must be held.
func startSupervisor(s *Service, l link.Link, previous *supervisor) *supervisor {
	v := &supervisor{service: s, link: l, copier: s.newCopier(), results: make([]pollResult, len(polls))}
	if previous != nil && previous.link.ID == l.ID {
		v.findings = previous.report()
		v.findings.notes = notes{}
	}
	ctx, stop := context.WithCancel(s.ctx)
	v.stop = stop
	for i, p := range polls {
		if p.always || l.Mode == link.Running {
			s.running.Go(func() { v.repeat(ctx, i) })
		}
	}
	return v
}

func (v *supervisor) isFor(l link.Link) bool { return reflect.DeepEqual(v.link, l) }

func (v *supervisor) repeat(ctx context.Context, i int) {
	for pause := time.Duration(0); wait.Sleep(ctx.Done(), pause); {
		var found notes
		began := time.Now()
		limited, cancel := context.WithTimeout(ctx, pollTimeout)
		polls[i].run(v, limited, &found)
		cancel()
		if ctx.Err() != nil {
			return
		}
		v.record(i, found)
		pause = polls[i].interval
		if took := time.Since(began); took < time.Second || len(found.Problems) == 0 {
			pause = wait.RoundUp(min(max(pause, restFactor*took), maxRest))
		}
	}
}

func (v *supervisor) record(i int, found notes) {
	v.mu.Lock()
	defer v.mu.Unlock()
	r := &v.results[i]
	r.notes = found
	switch {
	case len(found.Problems) == 0:
		r.failingSince, r.logged = time.Time{}, false
	case r.failingSince.IsZero():
		r.failingSince = time.Now()
	case !r.logged && time.Since(r.failingSince) >= problemDelay:
		r.logged = true
		v.service.Logger.Warn("a mirror is incomplete; see millrace mirror status", "mirror", v.link.Name,
			"problems", len(found.Problems), "topic", found.Problems[0].Topic, "first", found.Problems[0].Message)
	}
}

func (v *supervisor) report() findings {
	v.mu.Lock()
	defer v.mu.Unlock()
	f := v.findings
	for _, r := range v.results {
		if time.Since(r.failingSince) < problemDelay {
			r.Problems = nil
		}
		f.add(r.notes)
	}
	f.Problems = slices.Compact(f.Problems) // each poll reports a source that is down
	return f
}

func (v *supervisor) update(f func(*findings)) {
	v.mu.Lock()
	defer v.mu.Unlock()
	f(&v.findings)
}

func (n *notes) unreachable(err error) { n.problem("", "failed to reach the source: %v", err) }

func (v *supervisor) pollTopics(ctx context.Context, n *notes) {
	s, src := v.service, v.service.sourceOf(v.link)
	found, err := surveySource(ctx, src, v.link, mirrors.Filter{}, s.Image())
	if err != nil {
		n.unreachable(err)
		return
	}
	if err := s.followTopics(ctx, v.link, found); err != nil {
		n.problem("", "failed to create or change topics: %v", err)
	}
	n.add(found.notes)
	if upstream, err := askUpstream(ctx, src); err == nil && !slices.Equal(upstream, v.link.Upstream) {
		change := v.link.Change()
		change.Upstream = &upstream
		_, _ = s.Change(ctx, change) // the next poll tries again
	}
}

func (v *supervisor) pollOffsets(ctx context.Context, n *notes) {
	s, src := v.service, v.service.sourceOf(v.link)
	im := s.Image()
	topics := slices.DeleteFunc(v.link.TopicsIn(im, link.Copying), func(t link.Topic) bool { return v.link.IsCutting(im, t) })
	if len(topics) == 0 {
		return
	}
	metadata, err := src.Metadata(ctx, topicNames(topics))
	if err != nil {
		n.unreachable(err)
		return
	}
	// The offsets in a topic that was created again, or in a partition that has diverged, are not about these records.
	limits := s.gather(ctx, v.link.Name).highWatermarks(im, sourceTopics(metadata, topics))
	r := v.copier.Copy(ctx, offsets.Round{Link: v.link, Source: src, Mode: offsets.Periodic, Brokers: metadata.Brokers, Limits: limits})
	n.add(notes{r.Problems, r.Warnings})
	if len(r.Problems) == 0 {
		v.update(func(f *findings) { f.Others.Groups = r.Groups })
	}
}

// pollCuts needs no source, which may be gone again.
func (v *supervisor) pollCuts(ctx context.Context, n *notes) {
	n.add(notes{Problems: v.service.newCopier().Rewind(ctx, v.link, offsets.Periodic)})
}

func (v *supervisor) pollRights(ctx context.Context, n *notes) {
	s, src := v.service, v.service.sourceOf(v.link)
	if _, err := src.Metadata(ctx, []string{}); err != nil {
		n.unreachable(err)
		return
	}
	plan := s.followRights(ctx, v.link, src, n)
	if len(n.Problems) == 0 {
		v.update(func(f *findings) { f.Others.ACLs, f.Others.Quotas, f.Others.Users = plan.ACLs, plan.Quotas, plan.Users })
	}
}

func (s *Service) followRights(ctx context.Context, l link.Link, src *source.Cluster, n *notes) rights.Plan {
	im := s.Image()
	own := slices.DeleteFunc(l.Topics(im), func(t link.Topic) bool { return t.Local(im) == nil })
	plan := rights.Compare(ctx, src, l, im, topicNames(own))
	n.add(notes{plan.Problems, plan.Warnings})
	for _, step := range plan.Steps() {
		change := l.Change()
		change.Rights = &step
		result, err := s.Change(ctx, change)
		if err != nil {
			n.problem("", "failed to store ACLs and quotas: %v", err)
			break
		}
		n.Warnings = addNotes(n.Warnings, result.Refused...)
	}
	return plan
}

// pollEnds tells the lag of the partitions that are not being fetched, and what is written to the source after a promotion. It
// reports no problem, because the source of a closed link may be gone for good.
func (v *supervisor) pollEnds(ctx context.Context, _ *notes) {
	s, src := v.service, v.service.sourceOf(v.link)
	topics := v.link.Topics(s.Image())
	metadata, err := src.Metadata(ctx, topicNames(topics))
	if err != nil {
		return
	}
	ends, _ := src.Offsets(ctx, sourceTopics(metadata, topics), source.HighWatermark) // the missing ones keep their last values
	// Asked afterwards, so that the copies of a failback do not count as growth.
	theirs, err := askMirrors(ctx, src, "", mirrors.OnlySettings)
	v.update(func(f *findings) {
		for topic, old := range f.Ends {
			if ends[topic] == nil {
				ends[topic] = old
			}
			for i := range min(len(old), len(ends[topic])) {
				if ends[topic][i] < 0 {
					ends[topic][i] = old[i]
				}
			}
		}
		f.Ends = ends
		if err == nil {
			f.FailedBack = slices.ContainsFunc(theirs, func(m mirrors.Mirror) bool { return m.SourceClusterID == s.Image().ClusterID })
		}
	})
}

// askMirrors returns the mirrors of a source to which the caller has connected. Only Millrace has any.
func askMirrors(ctx context.Context, src *source.Cluster, name string, detail mirrors.Detail) (found []mirrors.Mirror, err error) {
	if _, millrace := src.Identity(); !millrace {
		return nil, nil
	}
	req := extension.NewRequest(extension.MirrorStatusResourceType, name, mirrors.Query{Detail: detail})
	resp, err := source.Do[*kmsg.DescribeConfigsResponse](ctx, src, source.AnyBroker, req)
	if err != nil {
		return nil, err
	}
	if err := checkAnswerSize(resp, detail); err != nil {
		return nil, err
	}
	return found, extension.ReadAnswer(resp, &found)
}

// askUpstream returns the sorted IDs of the clusters from which a source copies.
func askUpstream(ctx context.Context, src *source.Cluster) ([]string, error) {
	theirs, err := askMirrors(ctx, src, "", mirrors.OnlySettings)
	ids := []string{}
	for _, m := range theirs {
		for _, id := range append(m.Upstream, m.SourceClusterID) {
			if m.State != mirrors.Promoted && len(ids) < link.MaxUpstream {
				ids = append(ids, source.Quote(id))
			}
		}
	}
	slices.Sort(ids)
	return slices.Compact(ids), err
}
