package mirror

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"millrace/broker/base/metrics/condition"
	"millrace/broker/feature/mirror/link"
	"millrace/broker/feature/mirror/mirrors"
	"millrace/broker/feature/mirror/offsets"
	"millrace/broker/feature/mirror/source"
	"millrace/broker/meta"
	"millrace/net/wait"
)

const (
	// quietTime is how long a source that takes records must not grow. A read-only one only has appends under way to finish.
	quietTime         = time.Second
	readOnlyQuietTime = 200 * time.Millisecond
	// drainTimeout bounds each wait of a promotion for the copy, and for the source's transactions.
	drainTimeout  = 5 * time.Second
	drainInterval = 20 * time.Millisecond
	// writableTimeout bounds the wait for the leaders after the commit.
	writableTimeout = 15 * time.Second
	// reachTimeout bounds the check whether the source of a failover is really gone.
	reachTimeout = 500 * time.Millisecond
	maxNamed     = 10 // groups or producers in one message
)

// promotion is a planned promotion in progress.
type promotion struct {
	*command
	source   *source.Cluster
	found    *survey
	topics   []link.Topic
	onSource []*source.Topic
	beganMs  int64
}

// promote commits the promotion only if the copy has all that the source has, and the source has stopped growing.
func (c *command) promote() error {
	switch c.link.Mode {
	case link.Closed:
		c.checkNotTakenOver()
		c.awaitWritable(c.link.TopicsIn(c.service.Image(), link.Promoting))
		return nil
	case link.Paused:
		return invalid("the mirror is paused; resume it first")
	}
	p := &promotion{command: c, source: c.service.sourceOf(c.link), beganMs: c.service.NowMs()}
	defer p.takeLease()()
	if c.blocked() {
		return nil
	}
	if err := p.selectTopics(); err != nil || c.blocked() {
		return err
	}
	var ends source.Offsets
	for _, check := range []func(){
		func() { p.noteDifferences(p.source, p.found) },
		p.checkRights,
		func() { p.checkGroups(offsets.Inspect) },
		func() { ends = p.askOffsets(source.HighWatermark) },
		func() { p.awaitCopy(ends, 0) },
		p.freeze,
		func() { ends = p.awaitQuiet() },
		func() { p.awaitCopy(ends, p.beganMs) },
		func() {
			if !p.link.SourceIsMillrace {
				p.checkWriters(p.service.gather(p.ctx, p.link.Name), ends)
			}
		},
		p.copyOthers,
		func() { p.checkUnchanged(ends) },
	} {
		if !c.blocked() {
			check()
		}
	}
	if c.blocked() {
		p.explainWriters(ends)
		p.thaw()
		return nil
	}
	return p.finish()
}

// selectTopics first follows the source's topics and configs one last time.
func (p *promotion) selectTopics() (err error) {
	s := p.service
	if p.found, err = surveySource(p.ctx, p.source, p.link, p.withViews(), s.Image()); err != nil {
		p.problem("", "failed to reach the source: %v; if it is gone for good, use `millrace mirror failover`", err)
		return nil
	}
	if err := s.followTopics(p.ctx, p.link, p.found); err != nil {
		return err
	}
	p.add(p.found.notes)
	if p.topics, err = p.command.selectTopics(); err != nil {
		return err
	}
	p.onSource = sourceTopics(p.found.metadata, p.topics)
	p.add(notes{Problems: unobservedGaps(s.Image(), p.link, p.topics)})
	for _, t := range p.topics {
		if len(sourceTopics(p.found.metadata, []link.Topic{t})) == 0 {
			p.problem(t.Name, "the source no longer has this topic; keep the copy with `millrace mirror failover --topics`, or delete it")
		}
		if p.found.copies[t.Name] {
			p.problem(t.Name, "the source's topic is itself a copy, and may lack records; promote that first, or use `millrace mirror failover`")
		}
	}
	return nil
}

// withViews returns the command's filter, widened to the views of its topics, whose groups must move too.
func (p *promotion) withViews() mirrors.Filter {
	f := mirrors.Filter{Include: slices.Clone(p.Topics.Include), Exclude: p.Topics.Exclude}
	for _, view := range p.service.Image().Views() {
		if len(f.Include) > 0 && p.Topics.Matches(view.Config.ViewSource) {
			f.Include = append(f.Include, view.Name)
		}
	}
	return f
}

// checkTopics returns an error if the command names a topic that the mirror does not have.
func (c *command) checkTopics() error {
	im := c.service.Image()
	for _, name := range c.Topics.Literals() {
		if t, _ := c.link.Topic(im, name); t.Local(im) == nil && !c.blocked() {
			return invalid("the mirror %s has no topic %.249s", c.link.Name, name)
		}
	}
	if !c.Topics.IsZero() && !c.blocked() && !slices.ContainsFunc(topicNames(c.link.Topics(im)), c.Topics.Matches) {
		return invalid("no topic of the mirror %s matches", c.link.Name)
	}
	return nil
}

// takenOver describes a promoted topic that another cluster's promotion has made read-only.
const takenOver = "the topic is read-only, because another cluster has taken it over, and nothing copies it; run `millrace mirror failback` here, " +
	"or if that cluster is lost, delete the config read.only.by, or read.only, and do without the newer records"

// checkNotTakenOver keeps a command from reporting success for topics that stay read-only, unless it has others to promote.
func (c *command) checkNotTakenOver() {
	im := c.service.Image()
	for _, t := range c.link.TopicsIn(im, link.Promoted) {
		if t.Local(im).Config.ReadOnly && c.Topics.Matches(t.Name) && len(c.outcome.Topics) == 0 {
			c.problem(t.Name, "%s", takenOver)
		}
	}
}

// selectTopics returns the copies that the command names.
func (c *command) selectTopics() ([]link.Topic, error) {
	if err := c.checkTopics(); err != nil {
		return nil, err
	}
	im := c.service.Image()
	topics := slices.DeleteFunc(c.link.TopicsIn(im, link.Copying), func(t link.Topic) bool { return !c.Topics.Matches(t.Name) })
	for _, t := range topics {
		if c.link.IsCutting(im, t) {
			c.problem(t.Name, "the failback is still saving and cutting records")
		}
		c.outcome.Topics = append(c.outcome.Topics, mirrors.PlannedTopic{Name: t.Name, Partitions: len(t.Local(im).Partitions)})
	}
	c.checkNotTakenOver()
	return topics, nil
}

// checkRights finds the obstacles that would last, before the source is made read-only.
func (p *promotion) checkRights() {
	plan := p.service.compareRights(p.ctx, p.link, p.source)
	p.add(notes{Problems: plan.Problems})
	p.outcome.Others.Users = plan.Users
	if p.DryRun { // otherwise copyOthers adds them
		p.add(notes{Warnings: plan.Warnings})
	}
	if plan.Withheld > 0 {
		p.problem("", aclsWithheld, plan.Withheld)
	}
	if plan.MayBeRevoked != "" && !p.KeepACLs {
		p.problem("", "%s, or use --keep-acls", plan.MayBeRevoked)
	}
}

func (p *promotion) checkGroups(mode offsets.Mode) {
	s := p.service
	g := s.gather(p.ctx, p.link.Name)
	limits := g.highWatermarks(s.Image(), p.onSource, 0)
	for topic, partitions := range limits {
		if i := slices.Index(partitions, -1); i >= 0 && mode == offsets.Final {
			p.problem(topic, "partition %d has no leader here", i)
		}
	}
	r := s.newCopier().Copy(p.ctx, offsets.Round{
		Link: p.link, Source: p.source, Mode: mode, Brokers: p.found.metadata.Brokers, Limits: limits, Views: p.found.sameViews(s.Image()),
		Moved: g.Moved,
	})
	p.add(notes{Problems: r.Problems})
	if mode == offsets.Final || p.DryRun {
		p.add(notes{Warnings: r.Warnings})
	}
	if len(r.Active) > 0 && !p.IgnoreGroups {
		p.problem("", "these groups still have members on the source, whose progress would be lost: %s; stop them, or use --ignore-groups", list(r.Active))
	}
	if len(r.Behind) > 0 && !p.IgnoreGroups {
		p.problem("", "these groups have members here, and so lack their offsets from the source: %s; stop those, wait until the sessions of "+
			"dead ones end, or use --ignore-groups", list(r.Behind))
	}
	if len(r.Diverged) > 0 && !p.IgnoreGroups {
		p.problem("", groupsDiverged, list(r.Diverged))
	}
	if p.DryRun && !p.blocked() && p.Topics.IsZero() { // a dry run stores nothing, so only the supervisor knows what fails to be stored
		p.add(notes{Problems: slices.DeleteFunc(g.Problems, func(n mirrors.Note) bool { return n.Topic != "" })})
	}
}

// groupsDiverged is about offsets.Report.Diverged. A look at the copy with an application's group would make it skip records.
const groupsDiverged = "these groups have committed on both clusters, and are here beyond their offsets on the source: %s; " +
	"delete each on the cluster whose progress you do not want"

func list(names []string) string { return mirrors.JoinNames(names, maxNamed) }

func (p *promotion) askOffsets(bound source.Bound) source.Offsets {
	found, err := p.source.Offsets(p.ctx, p.onSource, bound)
	if err != nil {
		p.problem("", "failed to ask the source for its offsets: %v", err)
	}
	return found
}

// retry calls check until it notes no problem or drainTimeout has passed, and keeps the last notes. check returns false if
// waiting is of no use.
func (p *promotion) retry(check func(n *notes) (mayPass bool)) {
	for deadline, pause := time.Now().Add(drainTimeout), drainInterval; ; pause = min(2*pause, quietTime/2) {
		var n notes
		if !check(&n) || len(n.Problems) == 0 || time.Now().After(deadline) || !wait.Sleep(p.ctx.Done(), pause) {
			p.add(n)
			return
		}
	}
}

// awaitCopy waits until the local high watermarks have reached the source's, and the leaders have seen that after sinceMs. Equal
// offsets alone do not prove equal records.
func (p *promotion) awaitCopy(ends source.Offsets, sinceMs int64) {
	p.retry(func(n *notes) (mayPass bool) {
		g, im := p.service.gather(p.ctx, p.link.Name), p.service.Image()
		mayPass = true
		for i, own := range p.topics {
			if own.Local(im) == nil {
				n.problem(own.Name, "the topic has been deleted here")
				return false
			}
			lag, stopped := compareTopic(n, describeTopic(im, p.link, own, g), ends[own.Name])
			p.outcome.Topics[i].Records, mayPass = lag, mayPass && !stopped
			for index := range int32(len(ends[own.Name])) {
				if len(n.Problems) == 0 && g.partitions[meta.TopicPartition{Topic: own.Name, Partition: index}].SyncedMs < sinceMs {
					n.problem(own.Name, "partition %d has not been compared with the source since the command began", index)
				}
			}
		}
		return mayPass
	})
}

// compareTopic notes why a copy does not end where its source does.
func compareTopic(n *notes, t mirrors.Topic, ends []int64) (lag int64, stopped bool) {
	if len(ends) > len(t.Partitions) {
		n.problem(t.Name, "the source has more partitions than the copy")
	}
	for i, part := range t.Partitions {
		if i < len(ends) {
			lag += max(ends[i]-part.Offset, 0)
		}
		if part.State == mirrors.Stopped || part.State == mirrors.Failing {
			n.problem(t.Name, "partition %d is %s: %s", i, part.State, part.Reason)
		}
	}
	if lag > 0 {
		n.problem(t.Name, "the copy still lacks %s", condition.Plural(lag, "record"))
	}
	return lag, t.State == mirrors.Stopped
}

// awaitQuiet returns the source's high watermarks once it has no open transaction, and notes the topics that still grow.
func (p *promotion) awaitQuiet() (ends source.Offsets) {
	pause := quietTime
	if p.link.SourceIsMillrace && p.DryRun {
		return p.askOffsets(source.HighWatermark) // the real command would make it read-only
	}
	if p.link.SourceIsMillrace {
		pause = readOnlyQuietTime
	}
	p.retry(func(n *notes) bool {
		before := p.askOffsets(source.HighWatermark)
		wait.Sleep(p.ctx.Done(), pause)
		stable := p.askOffsets(source.LastStable)
		ends = p.askOffsets(source.HighWatermark)
		for _, t := range p.onSource {
			switch {
			case p.blocked():
			case !slices.Equal(before[t.Name], ends[t.Name]):
				n.problem(t.Name, "the topic is still being written on the source; stop its producers")
			case !slices.Equal(stable[t.Name], ends[t.Name]):
				n.problem(t.Name, "a transaction is open on the source; let its producer end it, or wait until it times out")
			}
		}
		if len(n.Problems) > 0 {
			ends = stable
			for topic := range ends {
				for i := range ends[topic] {
					ends[topic][i] = min(ends[topic][i], before[topic][i])
				}
			}
		}
		return p.link.SourceIsMillrace && !p.blocked()
	})
	return ends
}

func (p *promotion) copyOthers() {
	p.add(notes{Problems: unobservedGaps(p.service.Image(), p.link, p.topics)}) // the last records may have brought one
	if !p.DryRun {
		p.checkGroups(offsets.Final)
		p.service.followRights(p.ctx, p.link, p.source, &p.notes)
	}
}

// checkUnchanged also looks for what the earlier questions would miss: new topics and partitions, and records that wait for a slow
// replica. The source acknowledges those whenever that replica catches up.
func (p *promotion) checkUnchanged(ends source.Offsets) {
	if p.DryRun && p.link.SourceIsMillrace {
		return
	}
	metadata, err := p.source.Metadata(p.ctx, nil)
	if err != nil {
		p.unreachable(err)
		return
	}
	for _, t := range selected(metadata, p.link) {
		if p.found.metadata.Topics[t.Name] == nil && p.Topics.Matches(t.Name) {
			p.problem(t.Name, "the topic has just been created on the source; stop its producers, and try again")
		}
	}
	p.onSource = sourceTopics(metadata, p.topics)
	now := p.askOffsets(source.LogEnd)
	for _, t := range p.topics {
		if !p.blocked() && !slices.Equal(now[t.Name], ends[t.Name]) {
			p.problem(t.Name, "the topic is still being written on the source, or has records that are not replicated there yet; stop its producers")
		}
	}
}

func (p *promotion) finish() error {
	err := p.commitPromotion(p.topics, false)
	if _, refused := errors.AsType[*kerr.Error](err); refused { // after any other error the promotion may take effect
		p.thaw()
	}
	return err
}

// failover makes the copy writable as it is.
func (c *command) failover() error {
	s := c.service
	topics, err := c.selectTopics()
	if err != nil {
		return err
	}
	g, im := s.gather(c.ctx, c.link.Name), s.Image()
	for i, own := range topics {
		if own.Local(im) == nil {
			continue
		}
		t := describeTopic(im, c.link, own, g)
		c.outcome.Topics[i].Records = t.Progress.LagRecords
		if slices.ContainsFunc(t.Partitions, func(p mirrors.Partition) bool { return p.SourceEnd < 0 }) {
			c.outcome.Topics[i].Records = -1
		}
	}
	c.Warnings = addNotes(c.Warnings, slices.DeleteFunc(g.Problems, func(n mirrors.Note) bool { return n.Topic == "" || !c.Topics.Matches(n.Topic) })...)
	c.add(notes{Warnings: unobservedGaps(im, c.link, topics)})
	if !c.DryRun && !c.blocked() {
		c.Warnings = addNotes(c.Warnings, s.newCopier().Rewind(c.ctx, c.link, offsets.Final)...)
	}
	reachable := make(chan bool, 1)
	go func() {
		ctx, cancel := context.WithTimeout(c.ctx, reachTimeout)
		defer cancel()
		_, err := s.sourceOf(c.link).Metadata(ctx, []string{})
		reachable <- err == nil
	}()
	err = c.commitPromotion(topics, true)
	if <-reachable {
		c.warn("", "the source still answers, and its producers can go on writing there; for a planned switch, use `millrace mirror promote`")
	}
	return err
}

func (c *command) commitPromotion(topics []link.Topic, failover bool) error {
	err := c.commit(link.Change{
		Promote: &link.Promotion{Topics: topicNames(topics), Failover: failover, Close: c.Topics.IsZero(), Lease: c.lease},
	})
	if err == nil && !c.blocked() && !c.DryRun {
		c.awaitWritable(topics)
	}
	return err
}

// awaitWritable waits for the leaders to finish, and warns of the topics for which they have not.
func (c *command) awaitWritable(topics []link.Topic) {
	ctx, cancel := context.WithTimeout(c.ctx, writableTimeout)
	defer cancel()
	topics = slices.Clone(topics)
	c.service.Replicas.Await(ctx, func() bool {
		im := c.service.Image()
		topics = slices.DeleteFunc(topics, func(t link.Topic) bool { return t.Local(im) == nil || t.Local(im).Config.CopiedBy == "" })
		return len(topics) == 0
	})
	for _, t := range topics {
		c.warn(t.Name, "the topic is not writable yet, but will be once each partition has a leader and enough replicas; see `millrace mirror status`")
	}
}
