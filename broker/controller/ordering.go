package controller

import (
	"github.com/twmb/franz-go/pkg/kerr"

	"millrace/broker/config"
	"millrace/broker/meta"
)

// orderPlan refuses order by key for a group that a topic with priorities names in retention.consumed.groups. Which other
// topics a group consumes is not in the metadata. It checks the resources of one request against an image and against each
// other, and errs towards refusing: ending one of the two features and beginning the other takes two requests.
type orderPlan struct {
	im      *meta.Image
	ordered map[string]bool // the groups that the request orders
	// byPriority has a topic with priorities for each group that one names. The image's topics are added when a group needs them.
	byPriority map[string]string
	complete   bool
}

func newOrderPlan(im *meta.Image) *orderPlan {
	return &orderPlan{im: im, ordered: map[string]bool{}, byPriority: map[string]string{}}
}

// add checks the valid overrides that a resource is about to get.
func (p *orderPlan) add(r meta.Resource, next map[string]string) *apiError {
	switch {
	case r.Type == meta.TopicResource:
		return p.addTopic(r.Name, config.PriorityGroups(next))
	case r.Type == meta.GroupResource && config.IsOrdered(next):
		return p.addGroup(r.Name)
	}
	return nil
}

func (p *orderPlan) addTopic(topic string, groups []string) *apiError {
	for _, group := range groups {
		if p.ordered[group] || config.IsOrdered(p.im.Overrides(meta.Resource{Type: meta.GroupResource, Name: group})) {
			return orderConflict(group, topic)
		}
	}
	for _, group := range groups {
		p.byPriority[group] = topic
	}
	return nil
}

func (p *orderPlan) addGroup(group string) *apiError {
	if config.IsOrdered(p.im.Overrides(meta.Resource{Type: meta.GroupResource, Name: group})) {
		return nil
	}
	if reason := p.im.LevelRefusal(meta.QueueLevel, "Order by key"); reason != "" {
		return errorf(kerr.InvalidConfig, "%s", reason)
	}
	if !p.complete {
		p.complete = true
		for _, t := range p.im.Topics() {
			if t.Config.Features.Has(config.FeaturePriority) {
				for _, named := range t.Config.ConsumedGroups {
					p.byPriority[named] = t.Name
				}
			}
		}
	}
	if topic, found := p.byPriority[group]; found {
		return orderConflict(group, topic)
	}
	p.ordered[group] = true
	return nil
}

func orderConflict(group, topic string) *apiError {
	return errorf(kerr.InvalidConfig, "The group %s cannot have %s=key while its topic %s has priority in queue.features, "+
		"because an urgent record would overtake earlier ones with its key. Turn one of them off first.", group, config.ShareOrdered, topic)
}
