package controller

import (
	"context"
	"fmt"

	"github.com/twmb/franz-go/pkg/kerr"

	"millrace/broker/base/config"
	"millrace/broker/meta"
	"millrace/net/fair"
)

// internalReplication maps each internal topic to the broker config that sets its replication factor.
var internalReplication = map[string]string{
	meta.ConsumerOffsets:  "offsets.topic.replication.factor",
	meta.TransactionState: "transaction.state.log.replication.factor",
	meta.AuditLog:         "offsets.topic.replication.factor",
	meta.Schemas:          "offsets.topic.replication.factor",
	meta.ShareGroupState:  "share.coordinator.state.topic.replication.factor",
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
func withRequirements(im *meta.Image, topic string, overrides map[string]string) (map[string]string, *apiError) {
	required := meta.Requirements(im.Config, topic)
	if im.IsRegistryTopic(topic) {
		required = config.RegistryRequirements
	}
	if err := required.Check(im.Overrides(topicResource(topic)), overrides); err != nil {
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
