package queue

import (
	"cmp"
	"slices"
	"strings"
	"sync"
	"unicode"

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
	listedBy   func() map[string][]*meta.Topic // computes topicsByGroup once, when a group needs it
}

func newReview(im *meta.Image) *review {
	return &review{
		im: im, ordered: map[string]bool{}, changed: map[string]bool{}, byPriority: map[string][]string{},
		listedBy: sync.OnceValue(func() map[string][]*meta.Topic { return topicsByGroup(im) }),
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
	for _, t := range p.listedBy()[group] {
		if !p.changed[t.Name] && queueconfig.Of(t.Config).Features.Has(queueconfig.FeaturePriority) {
			return orderConflict(group, t.Name)
		}
	}
	return nil
}

// topicsByGroup returns the topics that have each group in retention.consumed.groups.
func topicsByGroup(im *meta.Image) map[string][]*meta.Topic {
	topics := map[string][]*meta.Topic{}
	for _, t := range im.Topics() {
		for _, group := range t.Config.ConsumedGroups {
			topics[group] = append(topics[group], t)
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

// checkKeepsFilter refuses to remove the filter of a group that may have left records to another listed group. That group could then
// get a filter, and leave the same records to this one.
func (p *review) checkKeepsFilter(c *controller.ConfigChange) error {
	if p.im.GroupConfig(c.Name).Share.Filter == "" {
		return nil
	}
	next := strings.TrimFunc(c.Next[config.ShareFilter], func(r rune) bool { return r <= ' ' || unicode.IsSpace(r) })
	listsOthers := func(t *meta.Topic) bool { return len(t.Config.ConsumedGroups) > 1 && !t.IsQueue() }
	if next != "" || !slices.ContainsFunc(p.listedBy()[c.Name], listsOthers) {
		return nil
	}
	return controller.InvalidConfig("%s cannot be removed while a topic lists this group with others in %s, because they would rely on "+
		"it for records that it has already passed over. To deliver all records, set %[1]s=TRUE.", config.ShareFilter, config.ConsumedGroups)
}
