package mirror

import (
	"context"
	"errors"
	"reflect"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/broker/feature/mirror/link"
	"millrace/broker/feature/mirror/mirrors"
	"millrace/broker/feature/mirror/offsets"
	"millrace/broker/feature/mirror/rights"
	"millrace/broker/feature/mirror/source"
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
	{3 * time.Second, true, (*supervisor).pollPaused},
	{time.Second, false, (*supervisor).pollOffsets},
	{time.Second, true, (*supervisor).pollCuts},
	{5 * time.Second, false, (*supervisor).pollRights},
	{15 * time.Second, false, (*supervisor).pollBrokers},
	{5 * time.Second, true, (*supervisor).pollEnds},
	{time.Second, true, (*supervisor).pollFrozen},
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
	// Unseen counts the offsets of Ends that the leaders have not heard of, as while the mirror is paused or throttled.
	Unseen int64 `json:"unseen,omitempty"`
	// FailedBack has the promoted topics that the source has copied back, so that its growth is not left behind.
	FailedBack map[string]bool `json:"failed_back_topics,omitempty"`
	Moved      offsets.Moved   `json:"moved,omitempty"`
}

// supervisor polls the source of one version of a link.
type supervisor struct {
	service *Service
	link    link.Link
	copier  *offsets.Copier
	stop    context.CancelFunc
	views   atomic.Value // the last result of survey.sameViews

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
	v.findings.Others.OffsetsPending = l.Mode == link.Running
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
	v.views.Store(found.sameViews(s.Image()))
	if upstream, err := askUpstream(ctx, src); err == nil && !slices.Equal(upstream, v.link.Upstream) {
		_, _ = s.Change(ctx, v.link, link.Change{Upstream: &upstream}) // the next poll tries again
	}
}

// pollPaused changes no topic, but lets the partitions learn of configs with which the source removes tombstones sooner.
func (v *supervisor) pollPaused(ctx context.Context, n *notes) {
	if v.link.Mode != link.Paused {
		return
	}
	s := v.service
	found, err := surveySource(ctx, s.sourceOf(v.link), v.link, mirrors.Filter{}, s.Image())
	if err != nil {
		return // which may be why it is paused
	}
	for _, t := range found.topics {
		if v.link.Needs(s.Image(), t) == link.NeedsCreation {
			n.problem(t.Name, "the source has this topic, which is not copied while the mirror is paused")
		}
	}
	_ = s.followTopics(ctx, v.link, found) // the next poll tries again
}

// comparedWithinMs is how recently a leader must have heard from the source for offsets to be copied. A source that has been away
// for longer may have other records.
const comparedWithinMs = 3000

func (v *supervisor) pollOffsets(ctx context.Context, n *notes) {
	s, src, pending := v.service, v.service.sourceOf(v.link), true
	defer v.update(func(f *findings) { f.Others.OffsetsPending = pending })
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
	limits := s.gather(ctx, v.link.Name).highWatermarks(im, sourceTopics(metadata, topics), s.NowMs()-comparedWithinMs)
	views, _ := v.views.Load().(map[string]bool)
	r := v.copier.Copy(ctx, offsets.Round{
		Link: v.link, Source: src, Mode: offsets.Periodic, Brokers: metadata.Brokers, Limits: limits, Views: views, Moved: v.report().Moved,
	})
	n.add(notes{r.Problems, r.Warnings})
	v.update(func(f *findings) { f.Moved = r.Moved })
	if len(r.Diverged) > 0 {
		n.warn("", groupsDiverged, list(r.Diverged))
	}
	if len(r.Problems) == 0 {
		v.update(func(f *findings) { f.Others.Groups = r.Groups })
		pending = slices.ContainsFunc(topics, func(t link.Topic) bool { return slices.Contains(limits[t.Name], -1) })
	}
}

// pollCuts needs no source, which may be gone again.
func (v *supervisor) pollCuts(ctx context.Context, n *notes) {
	n.add(notes{Problems: v.service.newCopier().Rewind(ctx, v.link, offsets.Periodic)})
}

func (v *supervisor) pollRights(ctx context.Context, n *notes) {
	s, src := v.service, v.service.sourceOf(v.link)
	topics := v.link.TopicsIn(s.Image(), link.Copying)
	metadata, err := src.Metadata(ctx, topicNames(topics))
	if err != nil {
		n.unreachable(err)
		return
	}
	// A cluster that was formatted again may have its old ID. Its empty lists would remove the rights that a failover needs.
	if len(topics) > 0 && len(sourceTopics(metadata, topics)) == 0 {
		n.warn("", "the source has none of the copied topics, so their ACLs and quotas stay as they are; remove revoked ones here")
		return
	}
	plan := s.followRights(ctx, v.link, src, n)
	if plan.MayBeRevoked != "" {
		n.warn("", "%s", plan.MayBeRevoked)
	}
	if len(n.Problems) == 0 {
		v.update(func(f *findings) { f.Others.ACLs, f.Others.Quotas, f.Others.Users = plan.ACLs, plan.Quotas, plan.Users })
	}
}

func (s *Service) compareRights(ctx context.Context, l link.Link, src *source.Cluster) rights.Plan {
	im := s.Image()
	return rights.Compare(ctx, src, l, im, topicNames(l.TopicsIn(im, link.Copying)))
}

// aclsWithheld is about rights.Plan.Withheld.
const aclsWithheld = "%d ACLs on groups or transactional IDs are not copied, because this cluster has topics of its own, whose clients they " +
	"could reach; name the source's groups with `millrace mirror alter --groups`, which may be '*'"

func (s *Service) followRights(ctx context.Context, l link.Link, src *source.Cluster, n *notes) rights.Plan {
	plan := s.compareRights(ctx, l, src)
	n.add(notes{plan.Problems, plan.Warnings})
	if plan.Withheld > 0 {
		n.problem("", aclsWithheld, plan.Withheld)
	}
	s.storeRights(ctx, l, plan, n)
	return plan
}

func (s *Service) storeRights(ctx context.Context, l link.Link, plan rights.Plan, n *notes) {
	for _, step := range plan.Steps() {
		result, err := s.Change(ctx, l, link.Change{Rights: &step})
		if err != nil {
			n.problem("", "failed to store ACLs and quotas: %v", err)
			return
		}
		n.Warnings = addNotes(n.Warnings, result.Refused...)
	}
}

func (v *supervisor) pollFrozen(ctx context.Context, n *notes) {
	n.Problems = v.service.thawAbandoned(ctx, v.link)
}

// pollEnds tells the lag of the partitions that are not being fetched, and what is written to the source after a promotion. It
// reports no failure, because the source of a closed link may be gone for good.
func (v *supervisor) pollEnds(ctx context.Context, n *notes) {
	s, src := v.service, v.service.sourceOf(v.link)
	topics := v.link.Topics(s.Image())
	names := topicNames(topics)
	if v.link.Mode == link.Closed {
		names = nil
	}
	metadata, err := src.Metadata(ctx, names)
	if err != nil {
		return
	}
	ends, _ := src.Offsets(ctx, sourceTopics(metadata, topics), source.HighWatermark) // the missing ones keep their last values
	// Asked afterwards, so that the copies of a failback do not count as growth.
	failedBack, err := v.askFailedBack(ctx, src)
	if v.link.Mode == link.Closed && err == nil && len(failedBack) == 0 {
		v.noteMissed(ctx, n, metadata)
	}
	before := v.report().Ends
	for _, t := range topics {
		grew := len(before[t.Name]) > 0 && !slices.Contains(before[t.Name], -1) && slices.Compare(ends[t.Name], before[t.Name]) > 0
		if grew && t.Failover && err == nil && !failedBack[t.Name] {
			n.problem(t.Name, "the source is still being written after the failover; move its producers here")
		}
	}
	unseen := int64(0)
	for key, p := range s.gather(ctx, v.link.Name).partitions {
		unseen += max(ends.Of(key.Topic, key.Partition)-max(p.SourceEnd, p.HighWatermark, p.Start), 0)
	}
	v.update(func(f *findings) {
		f.Unseen = unseen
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
			f.FailedBack = failedBack
		}
	})
}

// askFailedBack returns the promoted topics whose last promotion a failback on the source has followed.
func (v *supervisor) askFailedBack(ctx context.Context, src *source.Cluster) (map[string]bool, error) {
	im := v.service.Image()
	if len(v.link.TopicsIn(im, link.Promoted)) == 0 {
		return nil, nil
	}
	theirs, err := askMirrors(ctx, src, v.link.Name, mirrors.Query{Detail: mirrors.WithTopics})
	if errors.Is(err, kerr.ResourceNotFound) {
		return nil, nil
	}
	failedBack := map[string]bool{}
	for _, m := range theirs {
		for _, t := range m.Topics {
			if own, known := v.link.Topic(im, t.Name); known && t.Origin == originOf(v.link.ID, own.PromotedMs) {
				failedBack[t.Name] = true
			}
		}
	}
	return failedBack, err
}

// noteMissed reports the source's topics that have records, and that a closed link has never copied.
func (v *supervisor) noteMissed(ctx context.Context, n *notes, metadata *source.Metadata) {
	im := v.service.Image()
	missed := slices.DeleteFunc(selected(metadata, v.link), func(t *source.Topic) bool {
		_, known := v.link.Topic(im, t.Name)
		return known || im.Topic(t.Name) != nil
	})
	note := n.problem
	if slices.ContainsFunc(v.link.Topics(im), func(t link.Topic) bool { return t.Failover }) {
		note = n.warn
	}
	ends, _ := v.service.sourceOf(v.link).Offsets(ctx, missed, source.HighWatermark) // the next poll asks again for the missing ones
	for _, t := range missed {
		if slices.ContainsFunc(ends[t.Name], func(end int64) bool { return end > 0 }) {
			note(t.Name, "the source has records in this topic, which the mirror did not know when it ended; copy it with another mirror")
		}
	}
}

// askMirrors returns the mirrors of a source to which the caller has connected. Only Millrace has any.
func askMirrors(ctx context.Context, src *source.Cluster, name string, q mirrors.Query) (found []mirrors.Mirror, err error) {
	if _, millrace := src.Identity(); !millrace {
		return nil, nil
	}
	req := mirrors.StatusCall.Request(name, q)
	resp, err := source.Do[*kmsg.DescribeConfigsResponse](ctx, src, source.AnyBroker, req)
	if err != nil {
		return nil, err
	}
	return mirrors.StatusCall.Read(resp, checkAnswerSize(resp, q.Detail))
}

// askUpstream returns the sorted IDs of the clusters from which a source copies.
func askUpstream(ctx context.Context, src *source.Cluster) ([]string, error) {
	theirs, err := askMirrors(ctx, src, "", mirrors.Query{Detail: mirrors.OnlySettings})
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
