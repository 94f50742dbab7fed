package controller

import (
	"slices"

	"millrace/broker/meta"
)

// maxLoggedTopics bounds the topic names in one log message. A request can have 100,000.
const maxLoggedTopics = 100

// logChanges logs the committed changes that an operator would look for when records are missing. before is the image
// to which they were applied. Most broker configs are logged without their values, which can be secrets.
func (c *Controller) logChanges(before *meta.Image, changes []meta.Change) {
	var created, deleted []string
	for _, change := range changes {
		switch r := change.(type) {
		case *meta.TopicRecord:
			created = append(created, r.Name)
		case *meta.RemoveTopicRecord:
			deleted = append(deleted, before.TopicByID(r.ID).Name)
		case *meta.FeatureLevelRecord:
			if _, set := before.Features[r.Name]; set || r.Name != meta.MetadataVersion && r.Name != meta.LevelFeature {
				c.log.Info("feature level changed", "feature", r.Name, "from", before.Finalized(r.Name), "to", r.Level)
			} else if r.Name == meta.LevelFeature {
				c.log.Info("feature level set", "feature", r.Name, "level", r.Level)
			}
		case *meta.ClientQuotaRecord:
			c.logQuota(r)
		case *meta.ConfigRecord:
			switch {
			case r.Type == provisionalDefaults.Type: // the controller's own records
			case r.Type == meta.BrokerResource && (slices.Contains(sharedConfigs, r.Key) || slices.Contains(goalConfigs, r.Key)) && r.Value != nil:
				c.log.Info("config changed", "broker", r.Name, "key", r.Key, "value", *r.Value)
			case r.Type == meta.BrokerResource && r.Value != nil && before.Config.Table().IgnoredAtRunTime(r.Key):
				c.log.Warn("config is stored but has no effect in the running broker", "broker", r.Name, "key", r.Key)
			case r.Type != meta.TopicResource:
				c.log.Info("config changed", "resource_type", int(r.Type), "resource", r.Name, "key", r.Key, "deleted", r.Value == nil)
			case before.Topic(r.Name) == nil: // a config of a topic that is being created
			case r.Value == nil:
				c.log.Info("config changed", "topic", r.Name, "key", r.Key, "deleted", true)
			default:
				c.log.Info("config changed", "topic", r.Name, "key", r.Key, "value", *r.Value)
			}
		}
	}
	c.logTopics("topics created", created)
	c.logTopics("topics deleted", deleted)
}

func (c *Controller) logTopics(message string, names []string) {
	if len(names) > 0 {
		c.log.Info(message, "count", len(names), "topics", names[:min(len(names), maxLoggedTopics)])
	}
}
