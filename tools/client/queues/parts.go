package queues

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/broker/base/config"
	"millrace/broker/base/naming"
	"millrace/broker/feature/queue/queueconfig"
	"millrace/tools/client/admin"
	"millrace/tools/client/configtable"
)

// storedConfigs are the configs of a topic or a group, as a broker has described them.
type storedConfigs map[string]storedConfig

type storedConfig struct {
	value string
	own   bool // set on the topic or the group itself
}

func (c storedConfigs) text(name string) string { return strings.TrimSpace(c[name].value) }
func (c storedConfigs) isTrue(name string) bool { return strings.EqualFold(c.text(name), "true") }

// number returns 0 for a config that is absent or has no limit.
func (c storedConfigs) number(name string) int64 {
	n, _ := strconv.ParseInt(c.text(name), 10, 64)
	return max(n, 0)
}

func (c storedConfigs) list(name string) []string { return config.ListItems(c.text(name)) }

// overrides returns the configs that are set on the topic or the group itself.
func (c storedConfigs) overrides() map[string]string {
	own := map[string]string{}
	for name, stored := range c {
		if stored.own {
			own[name] = stored.value
		}
	}
	return own
}

// changesTo returns the changes that give the configs their wanted values, sorted by name.
func (c storedConfigs) changesTo(w wanted) (changes []admin.ConfigChange) {
	for _, name := range slices.Sorted(maps.Keys(w)) {
		switch value := w[name]; {
		case value == "" && c[name].own:
			changes = append(changes, admin.ConfigChange{Name: name})
		case value != "" && (!c[name].own || c.text(name) != value):
			changes = append(changes, admin.ConfigChange{Name: name, Value: &value})
		}
	}
	return changes
}

func ofTopic(name string, configs ...string) admin.ConfigQuery {
	return admin.ConfigQuery{ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: name, ConfigNames: configs}
}

func ofGroup(name string, configs ...string) admin.ConfigQuery {
	return admin.ConfigQuery{ResourceType: kmsg.ConfigResourceTypeGroupConfig, ResourceName: name, ConfigNames: configs}
}

// readConfigs returns the configs of each resource, or the error that the broker has for it. Resources that fit into one
// request are read at the same instant.
func readConfigs(ctx context.Context, client *kgo.Client, resources ...admin.ConfigQuery) ([]storedConfigs, []error, error) {
	answers, err := admin.ReadConfigs(ctx, admin.RetryingSeed(client), resources...)
	all, refused := make([]storedConfigs, len(answers)), make([]error, len(answers))
	for i, r := range answers {
		if refused[i] = r.Err; refused[i] != nil {
			continue
		}
		all[i] = storedConfigs{}
		for _, c := range r.Configs {
			own := c.Source == kmsg.ConfigSourceDynamicTopicConfig || c.Source == kmsg.ConfigSourceGroupConfig
			all[i][c.Name] = storedConfig{*cmp.Or(c.Value, new("")), own}
		}
	}
	return all, refused, err
}

// parts holds the configs of a queue's topic, group and dead-letter topic, as far as they exist.
type parts struct {
	name                 string
	topic, group         storedConfigs // topic is nil if there is none
	partitions, replicas int64

	letterTopic    string        // the one that the group names, or else the default
	letters        storedConfigs // nil if that topic does not exist, or with lettersRefused
	lettersRefused error         // why its configs could not be read
}

func (p *parts) isQueue() bool { return slices.Contains(p.topic.list(consumedConfig), p.name) }

// lettersAreQueue reports whether the dead-letter topic is a queue itself, so that its records are jobs.
func (p *parts) lettersAreQueue() bool {
	return slices.Contains(p.letters.list(consumedConfig), p.letterTopic)
}

// checkLetterTopic refuses to make another queue the dead-letter topic. An existing queue that has such a topic can still be altered.
func (p *parts) checkLetterTopic() error {
	if !p.lettersAreQueue() || p.isQueue() && p.letters.isTrue(deadLettersConfig) {
		return nil
	}
	return refuse(QueueConflict, "topic %s cannot take the dead letters of %s, because it is a queue itself; choose another name", p.letterTopic, p.name)
}

// isUnfinished reports whether the last step of Create has yet to store the settings in the group's configs.
func (p *parts) isUnfinished() bool {
	for name := range DefaultSettings().groupConfigs() {
		if p.group[name].own {
			return false
		}
	}
	return p.isQueue()
}

func (p *parts) settings() Settings {
	s := Settings{
		Partitions: p.partitions, Replicas: p.replicas,
		Attempts: p.group.number(attemptsConfig), LockMs: p.group.number(lockConfig),
		BackoffMs: p.group.number(backoffConfig), MaxBackoffMs: p.group.number(maxBackoffConfig),
		Ordered: p.group.text(orderedConfig) == "key", DeadLetterExpired: p.group.isTrue(expiredConfig), Filter: p.group.text(config.ShareFilter),
		TTLMs: p.topic.number(ttlConfig), MaxBytes: p.topic.number(maxBytesConfig), MaxJobBytes: p.topic.number(batchBytesConfig),
		Priorities: slices.Contains(p.topic.list(queueconfig.FeaturesConfig), "priority"),
	}
	if !p.group[maxBackoffConfig].own { // a broker does not list its default
		s.MaxBackoffMs, _ = strconv.ParseInt(configtable.All().GroupOption(maxBackoffConfig).Default, 10, 64)
	}
	return s
}

// readParts returns the parts that exist, whether or not they make a queue.
func readParts(ctx context.Context, client *kgo.Client, name string) (*parts, error) {
	if err := naming.ValidateTopicName(name); err != nil {
		return nil, invalidSetting("name", "%v", err)
	}
	found, refused, err := readConfigs(ctx, client, ofTopic(name), ofGroup(name))
	if err != nil {
		return nil, err
	}
	if err := refused[0]; err != nil && !errors.Is(err, kerr.UnknownTopicOrPartition) {
		return nil, asDenial(err, "describe", "queue", name)
	}
	if err := refused[1]; err != nil {
		return nil, asDenial(err, "describe", "queue", name)
	}
	p := &parts{name: name, topic: found[0], group: found[1], letterTopic: found[1].text(letterTopicConfig)}
	if p.topic != nil {
		if err := p.readSize(ctx, client); err != nil {
			return nil, err
		}
	}
	if p.letterTopic == "" || p.letterTopic == name { // a topic cannot take its own dead letters
		p.letterTopic = deadLetterPrefix(ctx, client) + name
	}
	if found, refused, err = readConfigs(ctx, client, ofTopic(p.letterTopic)); err != nil {
		return nil, err
	}
	p.letters = found[0]
	if !admin.IsMissingTopic(refused[0]) {
		p.lettersRefused = asDenial(refused[0], "describe,describe-configs", "topic", p.letterTopic)
	}
	return p, nil
}

// readQueue is readParts for a queue that must exist.
func readQueue(ctx context.Context, client *kgo.Client, name string) (*parts, error) {
	p, err := readParts(ctx, client, name)
	switch {
	case err != nil || p.isQueue():
		return p, err
	case p.topic != nil:
		return nil, refuse(QueueNotFound, "topic %s is not a queue", name).advise("make it one with", "queue create "+name+" --adopt")
	}
	return nil, refuse(QueueNotFound, "there is no queue %s", name).advise("list the queues with", "queue list")
}

func (p *parts) readSize(ctx context.Context, client *kgo.Client) error {
	t, err := admin.FindTopic(ctx, admin.RetryingSeed(client), p.name)
	if err != nil && !admin.IsMissingTopic(err) {
		return asDenial(err, "describe", "topic", p.name)
	}
	p.partitions, p.replicas = int64(len(t.Partitions)), int64(t.Replicas())
	if p.partitions == 0 { // it has just been deleted
		p.topic = nil
	}
	return nil
}

// deadLetterPrefix returns the beginning of the names of dead-letter topics. It assumes the default if the caller may not read
// the cluster's configs.
func deadLetterPrefix(ctx context.Context, client *kgo.Client) string {
	const name = "errors.deadletterqueue.topic.name.prefix"
	configs, _ := admin.New(client, retryFor).Configs(ctx, admin.Scope{})
	for _, c := range configs {
		if c.Name == name && c.Value != nil && *c.Value != "" {
			return *c.Value
		}
	}
	return configtable.All().BrokerOption(name).Default
}

// findGroup returns a group of any type, or nil if there is none.
func findGroup(ctx context.Context, client *kgo.Client, name string) (g *admin.Group, err error) {
	g, exists, err := admin.New(client, retryFor).Group(ctx, name)
	if !exists {
		g = nil
	}
	return g, asDenial(err, "describe", "group", name)
}

// otherTopics returns the topics besides its queue that a group reads. g may be nil.
func otherTopics(g *admin.Group) []string {
	if g == nil {
		return nil
	}
	return slices.DeleteFunc(g.Topics(), func(topic string) bool { return topic == g.Group })
}
