package controller

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/broker/base/config"
	"millrace/broker/base/naming"
	"millrace/broker/meta"
	"millrace/net/wire"
)

// orderPlan refuses order by key for a group that a topic with priorities names in retention.consumed.groups. The
// metadata does not show which other topics a group consumes. Each resource of a request is checked against the image and
// the resources accepted before it, so one request can turn off one of the two features and then turn on the other.
type orderPlan struct {
	im      *meta.Image
	ordered map[string]bool // for each group that the request has changed
	changed map[string]bool // the topics that the request has changed
	// byPriority has the topics with priorities that name each group, of those that the request has changed.
	byPriority map[string][]string
	// stored is the same for the image. It is nil until a group needs it.
	stored map[string][]string
}

func newOrderPlan(im *meta.Image) *orderPlan {
	return &orderPlan{im: im, ordered: map[string]bool{}, changed: map[string]bool{}, byPriority: map[string][]string{}}
}

// check checks the valid overrides that a resource is about to get.
func (p *orderPlan) check(r meta.Resource, next map[string]string) *apiError {
	switch {
	case r.Type == meta.TopicResource:
		return p.checkTopic(r.Name, config.PriorityGroups(next))
	case r.Type == meta.GroupResource && config.IsOrdered(next):
		return p.checkGroup(r.Name)
	}
	return nil
}

// accept notes that a resource gets its overrides. Nothing may refuse the resource afterwards.
func (p *orderPlan) accept(r meta.Resource, next map[string]string) {
	switch r.Type {
	case meta.TopicResource:
		p.changed[r.Name] = true
		for _, group := range config.PriorityGroups(next) {
			p.byPriority[group] = append(p.byPriority[group], r.Name)
		}
	case meta.GroupResource:
		p.ordered[r.Name] = config.IsOrdered(next)
	}
}

func (p *orderPlan) isOrdered(group string) bool {
	if ordered, changed := p.ordered[group]; changed {
		return ordered
	}
	return config.IsOrdered(p.im.Overrides(meta.Resource{Type: meta.GroupResource, Name: group}))
}

func (p *orderPlan) checkTopic(topic string, groups []string) *apiError {
	if i := slices.IndexFunc(groups, p.isOrdered); i >= 0 {
		return orderConflict(groups[i], topic)
	}
	return nil
}

func (p *orderPlan) checkGroup(group string) *apiError {
	if p.isOrdered(group) {
		return nil
	}
	if topics := p.byPriority[group]; len(topics) > 0 {
		return orderConflict(group, topics[0])
	}
	if p.stored == nil {
		p.stored = priorityTopicsByGroup(p.im)
	}
	for _, topic := range p.stored[group] {
		if !p.changed[topic] {
			return orderConflict(group, topic)
		}
	}
	return nil
}

func priorityTopicsByGroup(im *meta.Image) map[string][]string {
	topics := map[string][]string{}
	for _, t := range im.Topics() {
		if t.Config.Features.Has(config.FeaturePriority) {
			for _, group := range t.Config.ConsumedGroups {
				topics[group] = append(topics[group], t.Name)
			}
		}
	}
	return topics
}

func orderConflict(group, topic string) *apiError {
	return errorf(kerr.InvalidConfig, "The group %s cannot have %s=key while its topic %s has priority in queue.features, "+
		"because an urgent record would overtake earlier ones with its key. Turn one of them off first.", group, config.ShareOrdered, topic)
}

// checkMovedKeys refuses new partitions for a topic with an ordered group. Only the leaders know whether the group has unfinished
// records, so the client must have asked them. t may be nil.
func checkMovedKeys(im *meta.Image, t *meta.Topic, req *kmsg.CreatePartitionsRequest) *apiError {
	if t == nil || wire.TaggedField(&req.UnknownTags, naming.CheckedTag) != nil {
		return nil
	}
	i := slices.IndexFunc(t.Config.ConsumedGroups, newOrderPlan(im).isOrdered)
	if i < 0 {
		return nil
	}
	return errorf(kerr.PolicyViolation, "The group %s is ordered by key, and records in new partitions could overtake unfinished ones. "+
		"For a queue, use `millrace queue alter %s --partitions N`. Otherwise remove %s first.",
		t.Config.ConsumedGroups[i], t.Name, config.ShareOrdered)
}
