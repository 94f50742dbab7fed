package controller

import (
	"context"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"

	"millrace/broker/meta"
	"millrace/net/fair"
)

// replicationConfig returns the broker config that sets the replication factor of an internal or owned topic, or "" for another.
func (rs *Rules) replicationConfig(topic string) string {
	switch owned := slices.ContainsFunc(rs.Topics, func(t OwnedTopic) bool { return t.Name == topic }); {
	case topic == meta.ConsumerOffsets || topic == meta.AuditLog || owned:
		return "offsets.topic.replication.factor"
	case topic == meta.TransactionState:
		return "transaction.state.log.replication.factor"
	case topic == meta.ShareGroupState:
		return "share.coordinator.state.topic.replication.factor"
	}
	return ""
}

// EnsureInternal creates an internal topic if it is missing. It returns the topic's actual partition count. If the
// topic is missing and this node is not the active controller, it returns meta.ErrNotController. EnsureInternal blocks.
func (c *Controller) EnsureInternal(topic string, partitions int32, overrides map[string]string) (int32, error) {
	im := c.store.Image()
	if t := im.Topic(topic); t != nil {
		return int32(len(t.Partitions)), nil
	}
	n := &newTopic{name: topic, partitions: partitions, overrides: overrides, replication: -1, origin: meta.NoBroker}
	c.createTopics(context.Background(), fair.Node, []*newTopic{n}, false, nil)
	if n.err == nil {
		return int32(len(n.replicas)), nil
	}
	if t := c.store.Image().Topic(topic); t != nil {
		return int32(len(t.Partitions)), nil // another coordinator has just created it
	}
	if n.err.code == kerr.NotController.Code {
		return 0, meta.ErrNotController
	}
	return 0, fmt.Errorf("create internal topic %s: %w: %s", topic, kerr.ErrorForCode(n.err.code), *n.err.message)
}

// withRequirements refuses overrides with which an internal topic could lose records, and adds those that it needs. Each
// node applies the requirements too, but Apache Kafka sees only what is stored.
func (rs *Rules) withRequirements(im *meta.Image, topic string, overrides map[string]string) (map[string]string, *apiError) {
	required := meta.Requirements(im.Config, topic)
	if owned := rs.owned(im, topic); owned != nil {
		required = owned.Requirements
	}
	if err := required.Check(im.Config.Table(), im.Overrides(topicResource(topic)), overrides); err != nil {
		return nil, errorf(kerr.InvalidConfig, "%v", err)
	}
	return required.Apply(im.Config, overrides), nil
}

// internalTopic returns the settings with which an internal topic is auto-created when a client asks for it first.
func internalTopic(name string, origin int32, im *meta.Image) *newTopic {
	t := &newTopic{name: name, replication: -1, origin: origin}
	switch name {
	case meta.ConsumerOffsets:
		t.overrides = map[string]string{"cleanup.policy": "compact", "compression.type": "producer"}
	case meta.TransactionState:
		t.overrides = im.Config.Transactions.TopicOverrides()
	case meta.ShareGroupState:
		t.overrides = im.Config.ShareState.TopicOverrides()
	case meta.AuditLog:
		t.partitions, t.overrides = 1, im.Config.Audit.TopicOverrides()
	}
	t.partitions, t.overrides = im.StateTopic(origin, name, t.partitions, t.overrides)
	return t
}
