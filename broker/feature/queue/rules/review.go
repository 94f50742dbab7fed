package rules

import (
	"cmp"
	"slices"
	"sync"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/broker/base/config"
	"millrace/broker/base/naming"
	"millrace/broker/cluster/controller"
	"millrace/broker/feature/queue/queueconfig"
	"millrace/broker/meta"
	"millrace/net/wire"
)

// review refuses order by key for a group that a topic with priorities names in retention.consumed.groups. The
// metadata does not show which other topics a group consumes. Each resource of a request is checked against the image and
// the resources accepted before it, so one request can turn off one of the two features and then turn on the other.
type review struct {
	im      *meta.Image
	ordered map[string]bool // for each group that the request has changed
	changed map[string]bool // the topics that the request has changed
	// byPriority has the topics with priorities that name each group, of those that the request has changed.
	byPriority map[string][]string
	// stored is the same for the image. It is computed when a group needs it.
	stored  func() map[string][]string
	sharing func() map[string]bool // computes groupsThatShareATopic once
}

func newReview(im *meta.Image) *review {
	return &review{
		im: im, ordered: map[string]bool{}, changed: map[string]bool{}, byPriority: map[string][]string{},
		stored:  sync.OnceValue(func() map[string][]string { return priorityTopicsByGroup(im) }),
		sharing: sync.OnceValue(func() map[string]bool { return groupsThatShareATopic(im) }),
	}
}

// Check also has the other rules that compare a group with topics.
func (p *review) Check(c *controller.ConfigChange) error {
	if c.Type == meta.GroupResource && c.Cause == controller.Requested {
		if err := cmp.Or(checkKeepsLetters(c), p.checkKeepsFilter(c)); err != nil {
			return err
		}
	}
	switch {
	case c.Type == meta.TopicResource:
		return p.checkTopic(c.Name, queueconfig.PriorityGroups(c.Next))
	case c.Type == meta.GroupResource && config.IsOrdered(c.Next):
		return p.checkGroup(c.Name)
	}
	return nil
}

func (p *review) Accept(c *controller.ConfigChange) {
	switch c.Type {
	case meta.TopicResource:
		p.changed[c.Name] = true
		for _, group := range queueconfig.PriorityGroups(c.Next) {
			p.byPriority[group] = append(p.byPriority[group], c.Name)
		}
	case meta.GroupResource:
		p.ordered[c.Name] = config.IsOrdered(c.Next)
	}
}

func (p *review) isOrdered(group string) bool {
	if ordered, changed := p.ordered[group]; changed {
		return ordered
	}
	return config.IsOrdered(p.im.Overrides(meta.Resource{Type: meta.GroupResource, Name: group}))
}

func (p *review) checkTopic(topic string, groups []string) error {
	if i := slices.IndexFunc(groups, p.isOrdered); i >= 0 {
		return orderConflict(groups[i], topic)
	}
	return nil
}

func (p *review) checkGroup(group string) error {
	if p.isOrdered(group) {
		return nil
	}
	if topics := p.byPriority[group]; len(topics) > 0 {
		return orderConflict(group, topics[0])
	}
	for _, topic := range p.stored()[group] {
		if !p.changed[topic] {
			return orderConflict(group, topic)
		}
	}
	return nil
}

func priorityTopicsByGroup(im *meta.Image) map[string][]string {
	topics := map[string][]string{}
	for _, t := range im.Topics() {
		if queueconfig.Of(t.Config).Features.Has(queueconfig.FeaturePriority) {
			for _, group := range t.Config.ConsumedGroups {
				topics[group] = append(topics[group], t.Name)
			}
		}
	}
	return topics
}

func orderConflict(group, topic string) error {
	return controller.InvalidConfig("The group %s cannot have %s=key while its topic %s has priority in queue.features, "+
		"because an urgent record would overtake earlier ones with its key. Turn one of them off first.", group, config.ShareOrdered, topic)
}

// checkMovedKeys refuses new partitions for a topic with an ordered group. Only the leaders know whether the group has unfinished
// records, so the client must have asked them.
func checkMovedKeys(im *meta.Image, t *meta.Topic, req *kmsg.CreatePartitionsRequest) error {
	if wire.TaggedField(&req.UnknownTags, naming.CheckedTag) != nil {
		return nil
	}
	i := slices.IndexFunc(t.Config.ConsumedGroups, newReview(im).isOrdered)
	if i < 0 {
		return nil
	}
	return controller.Refuse(kerr.PolicyViolation, "The group %s is ordered by key, and records in new partitions could overtake "+
		"unfinished ones. For a queue, use `millrace queue alter %s --partitions N`. Otherwise remove %s first.",
		t.Config.ConsumedGroups[i], t.Name, config.ShareOrdered)
}
