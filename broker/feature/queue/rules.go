package queue

import (
	"maps"
	"strings"

	"millrace/broker/base/config"
	"millrace/broker/base/naming"
	"millrace/broker/cluster/controller"
	"millrace/broker/feature/queue/queueconfig"
	"millrace/broker/feature/queue/selector"
	"millrace/broker/meta"
)

// AddRules adds the rules of queues. See controller.Rules for when each rule runs.
func AddRules(r *controller.Rules) {
	r.Complete = append(r.Complete, addRedriveGroup, keepRecords)
	r.Confirm = append(r.Confirm, checkLosses)
	r.Group = append(r.Group, checkRedriveGroup)
	r.Review = append(r.Review, func(im *meta.Image) controller.Review { return newReview(im) })
	r.Grow = append(r.Grow, checkMovedKeys)
	r.NotInternal = append(r.NotInternal, queueconfig.FeaturesConfig, "message.ttl.ms", "queue.delay.max.ms", queueconfig.DelayUsedConfig,
		"queue.index.header", config.ViewSource, config.ViewFilter)
	r.ViewOnly = append(r.ViewOnly, config.ViewFilter)
	for _, name := range []string{config.ViewFilter, config.ShareFilter} {
		r.Compiled = append(r.Compiled, controller.CompiledConfig{Name: name, Bytes: selector.MemoryBytes})
	}
}

// keepRecords keeps an alteration from removing, as a side effect, what protects the records of a topic.
func keepRecords(c *controller.ConfigChange) error {
	t := c.Image.Topic(c.Name)
	if c.New || t == nil {
		return nil
	}
	t.Config.KeepOverrides(c.Next)
	_, named := c.Next[config.ConsumedGroups]
	if c.Replace && c.Cause == controller.Requested && !named && len(t.Config.ConsumedGroups) > 0 {
		return controller.InvalidConfig("AlterConfigs would remove %s, which keeps the unfinished records. "+
			"Repeat that config, or use IncrementalAlterConfigs.", config.ConsumedGroups)
	}
	// Such a topic would stop inheriting compaction, and retention would delete its records.
	if _, explicit := c.Next["cleanup.policy"]; t.Config.Compact && !explicit && queueconfig.UsesFeatures(c.Next) {
		return controller.InvalidConfig("queue.features cannot be used on a compacted topic. " +
			"To end compaction, set cleanup.policy=delete as well.")
	}
	return nil
}

func checkLosses(c *controller.ConfigChange) error {
	if c.Cause != controller.Requested { // a copy has the configs that its original has
		return nil
	}
	return queueconfig.CheckQueueChange(c.Image.Config, c.Name, c.Was, c.Next)
}

// addRedriveGroup makes a new topic that replaces the dead-letter topic of a queue list the group of its redrives by default. The
// broker's retention would otherwise delete the only copies of failed jobs.
func addRedriveGroup(c *controller.ConfigChange) error {
	im, requested := c.Image, c.Next
	queue := strings.TrimPrefix(c.Name, im.Config.Groups.DeadLetterPrefix)
	if c.New && c.Cause == controller.Requested && im.Topic(queue).KeepsFor(queue) && im.GroupConfig(queue).Share.DeadLetterTopic == c.Name {
		c.Next = map[string]string{config.ConsumedGroups: naming.RedrivePrefix + c.Name}
		maps.Copy(c.Next, requested)
	}
	return nil
}

func checkRedriveGroup(c *controller.ConfigChange) error {
	if len(c.Next) > 0 && naming.IsRedriveGroup(c.Name) {
		return controller.InvalidConfig("A group that stores the progress of a redrive cannot have configs.")
	}
	return nil
}

// checkKeepsLetters refuses to give a queue a dead-letter topic that would delete the only copies of failed jobs.
func checkKeepsLetters(c *controller.ConfigChange) error {
	const key = "errors.deadletterqueue.topic.name"
	im, group := c.Image, c.Name
	if c.Next[key] == c.Was[key] || !im.Topic(group).KeepsFor(group) {
		return nil
	}
	letters := im.Topic(im.Config.ResolveGroup(map[string]string{key: c.Next[key]}).Share.DeadLetterTopic)
	if letters == nil || im.GroupConfig(group).Share.DeadLetterTopic == letters.Name {
		return nil
	}
	if cfg := letters.Config; cfg.Compact || cfg.RetentionMs >= 0 || cfg.RetentionBytes >= 0 {
		return controller.InvalidConfig("The topic %s would delete the dead letters of the queue. First run: millrace topic alter %[1]s "+
			"--set retention.ms=-1 --set retention.bytes=-1 --set cleanup.policy=delete", letters.Name)
	}
	return nil
}
