package definitions

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"go.yaml.in/yaml/v3"

	"millrace/broker/base/config"
	"millrace/broker/base/naming"
	"millrace/broker/feature/queue/queueconfig"
	"millrace/tools/client/admin"
	"millrace/tools/client/configtable"
	"millrace/tools/client/display"
	"millrace/tools/client/queues"
)

// Export returns the file for the given sections of a cluster, and notes on what it lacks. A section for a feature that is off is left out.
func Export(ctx context.Context, client *kgo.Client, manage *admin.Client, sections []string) (text []byte, notes []string, err error) {
	return newState(ctx, client, manage).export(newOutput(sections, maxFileBytes))
}

func (s *state) export(out *output) (text []byte, notes []string, err error) {
	if out.wants("cluster", "topics", "queues", "groups") {
		if err := s.exportConfigs(out); err != nil {
			return nil, nil, err
		}
	}
	if out.wants("schemas") {
		if err := s.exportSchemas(out); err != nil {
			return nil, nil, err
		}
	}
	if out.wants("roles", "acls") {
		if acls, err := s.manage.ACLs(s.ctx, nil); err == nil {
			out.sections["roles"], out.sections["acls"] = exportACLs(acls)
			if out.wants("acls") {
				out.notes = append(out.notes, refusedACLs(acls)...)
			}
		} else if !errors.Is(err, kerr.SecurityDisabled) {
			return nil, nil, err
		}
	}
	if out.wants("quotas") {
		if out.sections["quotas"], err = s.exportQuotas(); err != nil {
			return nil, nil, err
		}
	}
	text, err = out.finish()
	return text, out.notes, err
}

func configsNode(scope admin.Scope, own map[string]string) *yaml.Node {
	m := newMapping()
	for _, key := range sorted(own) {
		m.add(key, valueNode(scope.WithUnit(key, own[key])))
	}
	return m.Node
}

func (s *state) exportConfigs(out *output) error {
	cluster, err := s.readCluster()
	out.sections["cluster"] = configsNode(admin.Scope{}, cluster.own)
	if err != nil || !out.wants("topics", "queues", "groups") {
		return err
	}
	if err := cmp.Or(s.readAll(), s.denial()); err != nil {
		return err
	}
	out.sections["topics"], out.sections["queues"], out.sections["groups"] = newMapping().Node, newMapping().Node, newMapping().Node
	prefix, queueOf := letterPrefix(cluster), map[string]itemKey{}
	itemOf := func(topic string) itemKey { return cmp.Or(queueOf[topic], itemKey{"topics", topic}) }
	for _, name := range sorted(s.topics) {
		if settings, ok := s.regularQueue(name, prefix); ok {
			queueOf[name], queueOf[prefix+name] = itemKey{"queues", name}, itemKey{"queues", name}
			out.add(itemOf(name), s.queueNode(name, prefix+name, settings))
			delete(s.groups, name)
		}
	}
	copies := 0
	for _, name := range sorted(s.topics) {
		switch t, fault := s.topics[name], s.topicFault(name); {
		case t.mirror() != "":
			copies++
		case fault != "":
			out.omit(itemOf(name), fault)
		case itemOf(name).section == "topics":
			needed := itemOf(t.own[config.ViewSource])
			if s.isQueue(name) { // without the configs of its group, it would treat jobs differently
				needed = itemKey{"groups", name}
			}
			out.add(itemOf(name), t.node(name), needed)
			if queues.IsQueue(name, t.own) && out.wants("queues") && (!out.wants("topics") || !out.wants("groups")) {
				out.warn("the file lacks the queue %s, which has settings that the section queues cannot hold. "+
					"Add topics and groups to --only", name)
			}
		}
	}
	for _, name := range sorted(s.groups) {
		if own, fault := s.groups[name].own, s.groupFault(name, cluster); fault != "" {
			out.omit(itemKey{"groups", name}, fault)
		} else if len(own) > 0 {
			out.add(itemKey{"groups", name}, configsNode(admin.Scope{Group: name}, own), itemOf(own[letterTopicConfig]))
		}
	}
	if copies > 0 {
		out.notes = append(out.notes, "The file lacks "+display.Plural(copies, "topic")+" that mirrors write.")
	}
	return nil
}

func (t *storedTopic) node(name string) *yaml.Node {
	m := newMapping()
	if t.own[config.ViewSource] == "" {
		m.add("partitions", valueNode(fmt.Sprint(t.partitions)))
		m.add("replicas", valueNode(fmt.Sprint(t.replicas)))
	}
	m.addAny("configs", configsNode(admin.Scope{Topic: name}, t.own))
	return m.Node
}

// Limits of the controller, which clients cannot import.
const (
	maxNewPartitions   = 10_000
	minDeadLetterBytes = 256
)

// topicFault returns why a new cluster would refuse a topic, or "". Later changes or an earlier version can lead to such a state.
func (s *state) topicFault(name string) string {
	t := s.topics[name]
	switch source, lossy := s.topics[t.own[config.ViewSource]], queueconfig.LossyQueueConfigs(name, t.own); {
	case len(lossy) > 0:
		return "its " + sorted(lossy)[0] + " can lose jobs"
	case t.partitions > maxNewPartitions:
		return "it has more partitions than a new topic may have"
	case t.own[config.ViewSource] == "":
	case source == nil || source.mirror() != "":
		return "its source is not exported"
	case source.own["max.message.bytes"] == "0":
		return "its source has max.message.bytes=0"
	}
	return ""
}

// groupFault is topicFault for the configs of a group.
func (s *state) groupFault(group string, cluster stored) string {
	name := s.groups[group].own[letterTopicConfig]
	its := "its dead-letter topic " + name
	switch t := s.topics[name]; {
	case naming.IsRedriveGroup(group):
		return "the group of a redrive takes no configs"
	case name == "":
	case !strings.HasPrefix(name, letterPrefix(cluster)):
		return its + " lacks the prefix " + letterPrefix(cluster)
	case t == nil && isTrue(cluster.effective[createsLetters]):
	case t == nil:
		return its + " does not exist"
	case t.mirror() != "":
		return its + " is written by a mirror"
	case !isTrue(t.own[takesLetters]):
		return its + " does not take dead letters"
	case t.isCompacted() && !isTrue(s.groups[group].own["errors.deadletterqueue.copy.record.enable"]):
		return its + " is compacted"
	case t.number("max.message.bytes") < minDeadLetterBytes:
		return its + " has too small a max.message.bytes"
	case s.isQueue(group) && isTrue(s.topics[group].own[takesLetters]): // such a topic is created before its group
		if t.isCompacted() || t.number("retention.ms") >= 0 || t.number("retention.bytes") >= 0 {
			return its + " would delete the dead letters of a queue"
		}
	}
	return ""
}

func letterPrefix(cluster stored) string {
	return cmp.Or(cluster.effective[prefixConfig], configtable.All().BrokerOption(prefixConfig).Default)
}

func (s *state) queueNode(name, letterTopic string, settings queues.Settings) *yaml.Node {
	m, defaults := newMapping(), queues.DefaultSettings()
	defaults.MaxJobBytes = 1 << 20
	for _, f := range queues.Fields {
		if text := f.Text(settings); text != f.Text(defaults) {
			m.add(f.Name, valueNode(text))
		}
	}
	m.addAny("configs", configsNode(admin.Scope{Topic: name}, without(s.topics[name].own, queueKeys.Topic)))
	m.addAny("group-configs", configsNode(admin.Scope{Group: name}, without(s.groups[name].own, queueKeys.Group)))
	m.addAny("dead-letter-configs", configsNode(admin.Scope{Topic: name}, without(s.topics[letterTopic].own, queueKeys.Letters)))
	return m.Node
}
