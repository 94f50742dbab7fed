package controller

import (
	"context"
	"maps"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/broker/base/config"
	"millrace/broker/feature/mirror/link"
	"millrace/broker/meta"
	"millrace/net/fair"
	"millrace/net/wire"
)

// ChangeMirror commits a change of a mirror. A mirror counts as a user, so its source cannot take all of the cluster's partitions.
func (c *Controller) ChangeMirror(ctx context.Context, change link.Change) (result link.Result, err error) {
	err = errClientGone
	c.inTurnWithClaim(ctx, fair.User{Name: "mirror " + change.Name, Authenticated: true}, func(cl *claim) *apiError {
		var refusal error
		err = c.decide("change a mirror", func(d *draft) error {
			var changes []meta.Change
			changes, result, refusal = link.Apply(d.im, change, &mirrorPlanner{c: c, im: d.im, claim: cl}, c.nowMs())
			d.add(changes...)
			return nil
		})
		if err == nil {
			err = refusal
		}
		return nil
	})
	return result, err
}

// mirrorPlanner implements link.TopicPlanner with the rules for clients' requests.
type mirrorPlanner struct {
	c     *Controller
	im    *meta.Image
	claim *claim
	plan  *topicPlan // nil until partitions are added
	views map[string][]*meta.Topic
}

func (p *mirrorPlanner) topics() *topicPlan {
	if p.plan == nil {
		p.plan = &topicPlan{partitionPlan: p.c.planPartitions(p.im, nil, p.claim), unified: map[string]string{}}
	}
	return p.plan
}

// Create gives a larger topic only as many partitions as one request may. Grow adds the others later.
func (p *mirrorPlanner) Create(name string, partitions int32, overrides map[string]string) (meta.ID, []meta.Change, error) {
	if meta.IsInternal(name) || name == meta.ClusterMetadata || partitions <= 0 || sourceName(overrides) != "" {
		return meta.ID{}, nil, errorf(kerr.InvalidTopicException, "The topic cannot be mirrored.").asError()
	}
	t := &newTopic{
		name: name, partitions: min(partitions, maxPartitionsPerRequest), replication: -1, origin: meta.NoBroker, overrides: overrides,
		configSize: configSize(name, overrides), byMirror: true,
	}
	t.validateConfigs(p.im)
	if r := p.topics().add(t); r != nil {
		return meta.ID{}, nil, r.asError()
	}
	return t.id, t.records(), nil
}

func (p *mirrorPlanner) Grow(name string, partitions int32) ([]meta.Change, error) {
	plan := p.topics().partitionPlan
	plan.requested = 0 // the sender limits the size of the whole change
	count := min(partitions, int32(len(p.im.Topic(name).Partitions))+maxPartitionsPerRequest)
	changes, r := addPartitions(plan, &kmsg.CreatePartitionsRequestTopic{Topic: name, Count: count})
	return changes, r.asError()
}

func (p *mirrorPlanner) Configure(name string, overrides map[string]string) ([]meta.Change, error) {
	if sourceName(overrides) != "" {
		return nil, errorf(kerr.InvalidConfig, "A copy cannot become a view.").asError()
	}
	return p.replaceOverrides(topicResource(name), overrides)
}

func (p *mirrorPlanner) ConfigureGroup(name string, overrides map[string]string) ([]meta.Change, error) {
	return p.replaceOverrides(meta.Resource{Type: meta.GroupResource, Name: name}, overrides)
}

func (p *mirrorPlanner) replaceOverrides(r meta.Resource, overrides map[string]string) ([]meta.Change, error) {
	a := &alteration{resource: r, replace: true, byMirror: true}
	for _, key := range slices.Sorted(maps.Keys(overrides)) {
		a.ops = append(a.ops, configOp{key, kmsg.IncrementalAlterConfigOpSet, new(overrides[key])})
	}
	a.validate(p.im)
	changes := p.c.alterationChanges(p.claim, []*alteration{a}, p.im, p.im)
	return changes, a.err.asError()
}

func (p *mirrorPlanner) Delete(t *meta.Topic) ([]meta.Change, error) {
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

// asError returns nil for success.
func (r *apiError) asError() error {
	if r == nil {
		return nil
	}
	code := kerr.TypedErrorForCode(r.code)
	if r.message == nil {
		return &wire.Error{Code: code, Message: code.Description}
	}
	return &wire.Error{Code: code, Message: *r.message}
}

// checkWriteConfigs refuses a client's change of a topic's overrides if only a mirror may make it.
func checkWriteConfigs(im *meta.Image, topic string, current, next map[string]string) *apiError {
	for _, key := range []string{config.ReadOnlyTopic, config.ReadOnlyBy} {
		if _, set := next[key]; !set {
			continue
		}
		if meta.IsInternal(topic) {
			return errorf(kerr.InvalidConfig, "%s cannot be set on the internal topic %s.", key, topic)
		}
	}
	for _, key := range []string{config.KeyValidation, config.ValueValidation} {
		if is := strings.TrimSpace(next[key]); is != current[key] && is != "" && is != "none" && !im.HasRegistry() && !im.HasExternalRegistry() {
			return errorf(kerr.InvalidConfig, "%s needs a schema registry. Set %s or %s on the brokers.", key, config.RegistryListener, config.RegistryURL)
		}
	}
	mirror := current[config.MirrorName]
	for _, key := range slices.Concat(slices.Sorted(maps.Keys(next)), slices.Sorted(maps.Keys(current))) {
		was, had := current[key]
		is, has := next[key]
		switch {
		case was == is && had == has:
		case key == config.MirrorName || key == config.MirrorPromoting:
			return errorf(kerr.InvalidConfig, "%s is managed by the cluster. Use millrace mirror create, promote or failover.", key)
		case mirror != "" && !link.IsLocalConfig(key):
			return errorf(kerr.InvalidConfig, "%s is a copy in the mirror %s, which takes %.100s from the source. Change it there.", topic, mirror, key)
		}
	}
	return nil
}
