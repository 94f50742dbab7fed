package controller

import (
	"cmp"
	"context"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/broker/base/config"
	"millrace/broker/meta"
	"millrace/net/fair"
)

// Commit commits a feature's own change, whose records build returns. It waits for the turn of user like an admin request, and
// counts new topics towards that user's share. fair.Node has no share, and may use all. build runs under the lock.
func (c *Controller) Commit(ctx context.Context, what string, user fair.User, build func(*Planner) ([]meta.Change, error)) error {
	err := errClientGone
	c.inTurnWithClaim(ctx, user, func(cl *claim) *apiError {
		var refusal error
		cl.owner = user
		err = c.decide(what, func(d *draft) error {
			var changes []meta.Change
			if changes, refusal = build(&Planner{c: c, im: d.im, claim: cl}); refusal == nil {
				d.add(changes...)
			}
			return nil
		})
		err = cmp.Or(err, refusal)
		return nil
	})
	return err
}

// Planner validates the changes of topics and groups in one Commit, and returns their records. A refusal is a *wire.Error. The
// Cause is Copied, except in Import.
type Planner struct {
	c     *Controller
	im    *meta.Image
	claim *claim
	plan  *topicPlan // nil until partitions are added
	views map[string][]*meta.Topic
}

// Image returns the metadata against which changes are validated.
func (p *Planner) Image() *meta.Image { return p.im }

// NowMs returns the cluster's time.
func (p *Planner) NowMs() int64 { return p.c.opts.NowMs() }

// Include applies earlier changes of the commit to Image, so that later ones can depend on them.
func (p *Planner) Include(changes []meta.Change) (err error) {
	p.plan, p.views = nil, nil
	p.im, err = p.im.With(changes)
	return err
}

func (p *Planner) topics() *topicPlan {
	if p.plan == nil {
		p.plan = &topicPlan{partitionPlan: p.c.planPartitions(p.im, nil, p.claim), unified: map[string]string{}}
	}
	return p.plan
}

// Create gives a larger topic only as many partitions as one request may. Grow adds the others later. The caller must refuse
// internal topics and views, unless it means to create them.
func (p *Planner) Create(name string, partitions int32, overrides map[string]string) (meta.ID, []meta.Change, error) {
	partitions = min(partitions, maxPartitionsPerRequest)
	return p.add(&newTopic{name: name, partitions: partitions, replication: -1, overrides: overrides, cause: Copied})
}

// Import creates a topic that has existed before, and may have records. It chooses an ID if id is zero.
func (p *Planner) Import(name string, id meta.ID, partitions int32, replicas int16,
	overrides map[string]string) (meta.ID, []meta.Change, error) {
	return p.add(&newTopic{name: name, id: id, partitions: partitions, replication: replicas, overrides: overrides, cause: Imported})
}

func (p *Planner) add(t *newTopic) (meta.ID, []meta.Change, error) {
	_, reserved := t.overrides[config.ViewSource]
	t.hasRecords = t.cause == Imported && !reserved
	t.origin, t.configSize = meta.NoBroker, p.c.rules.configSize(t.name, t.overrides)
	t.validateConfigs(p.c.rules, p.im)
	if r := p.topics().add(t); r != nil {
		return meta.ID{}, nil, r.asError()
	}
	return t.id, t.records(), nil
}

// Grow adds partitions to a topic that exists, but no more than one request may.
func (p *Planner) Grow(name string, partitions int32) ([]meta.Change, error) {
	plan := p.topics().partitionPlan
	plan.requested = 0 // the sender limits the size of the whole change
	count := min(partitions, int32(len(p.im.Topic(name).Partitions))+maxPartitionsPerRequest)
	changes, r := addPartitions(plan, &kmsg.CreatePartitionsRequestTopic{Topic: name, Count: count})
	return changes, r.asError()
}

// Configure replaces the overrides of a topic.
func (p *Planner) Configure(name string, overrides map[string]string) ([]meta.Change, error) {
	if sourceName(overrides) != "" {
		return nil, errorf(kerr.InvalidConfig, "A copy cannot become a view.").asError()
	}
	return p.replaceOverrides(topicResource(name), overrides)
}

// ConfigureGroup replaces the overrides of a group.
func (p *Planner) ConfigureGroup(name string, overrides map[string]string) ([]meta.Change, error) {
	return p.replaceOverrides(meta.Resource{Type: meta.GroupResource, Name: name}, overrides)
}

func (p *Planner) replaceOverrides(r meta.Resource, overrides map[string]string) ([]meta.Change, error) {
	a := &alteration{resource: r, replace: true, cause: Copied}
	for _, key := range slices.Sorted(maps.Keys(overrides)) {
		a.ops = append(a.ops, configOp{key, kmsg.IncrementalAlterConfigOpSet, new(overrides[key])})
	}
	a.validate(p.c.rules, p.im)
	changes := p.c.alterationChanges(p.claim, []*alteration{a}, p.im, p.im)
	return changes, a.err.asError()
}

// Delete deletes a topic and its views.
func (p *Planner) Delete(t *meta.Topic) ([]meta.Change, error) {
	if !p.im.DeletesTopics() {
		return nil, standardError(kerr.TopicDeletionDisabled).asError()
	}
	if p.views == nil {
		p.views = viewsBySource(p.im)
	}
	var changes []meta.Change
	for _, removed := range append(p.views[t.Name], t) {
		changes = append(changes, &meta.RemoveTopicRecord{ID: removed.ID})
	}
	return changes, nil
}
