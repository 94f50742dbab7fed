package controller

import (
	"millrace/broker/config"
	"millrace/broker/meta"
)

// mostNamed is how many topics one line of the log names: a request may have a hundred thousand.
const mostNamed = 100

// tell logs committed changes that an operator will ask about when records are gone. before is the image that they were made to. Values of
// configs are told for topics only: a broker's may be secrets.
func (c *Controller) tell(before *meta.Image, changes []meta.Change) {
	var created, deleted []string
	for _, change := range changes {
		switch r := change.(type) {
		case *meta.TopicRecord:
			created = append(created, r.Name)
		case *meta.RemoveTopicRecord:
			deleted = append(deleted, before.TopicByID(r.ID).Name)
		case *meta.ConfigRecord:
			switch {
			case r.Type == meta.BrokerResource && r.Value != nil && config.IgnoredAtRunTime(r.Key):
				c.log.Warn("config is stored but has no effect in the running broker", "broker", r.Name, "key", r.Key)
			case r.Type != meta.TopicResource:
				c.log.Info("config changed", "resourceType", int(r.Type), "resource", r.Name, "key", r.Key, "deleted", r.Value == nil)
			case before.Topic(r.Name) == nil: // it is made with it
			case r.Value == nil:
				c.log.Info("config changed", "topic", r.Name, "key", r.Key, "deleted", true)
			default:
				c.log.Info("config changed", "topic", r.Name, "key", r.Key, "value", *r.Value)
			}
		}
	}
	c.tellTopics("topics created", created)
	c.tellTopics("topics deleted", deleted)
}

func (c *Controller) tellTopics(what string, names []string) {
	if len(names) > 0 {
		c.log.Info(what, "count", len(names), "topics", names[:min(len(names), mostNamed)])
	}
}
