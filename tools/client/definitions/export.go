package definitions

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"go.yaml.in/yaml/v3"

	"millrace/broker/config"
	"millrace/tools/client/admin"
	"millrace/tools/client/display"
	"millrace/tools/client/queues"
)

const header = "# For `millrace apply`. Users, secrets, mirrors and their topics, and the configs of single nodes are not exported.\n"

// Export returns the file for the given sections of a cluster, and notes on what it lacks. A section for a feature that is off is left out.
func Export(ctx context.Context, client *kgo.Client, manage *admin.Client, sections []string) (text []byte, notes []string, err error) {
	wants := func(names ...string) bool {
		return slices.ContainsFunc(names, func(name string) bool { return slices.Contains(sections, name) })
	}
	s, found := newState(ctx, client, manage), map[string]*yaml.Node{}
	if wants("cluster", "topics", "queues", "groups") {
		if notes, err = s.exportConfigs(found, wants("topics", "queues", "groups")); err != nil {
			return nil, nil, err
		}
		if wants("queues") && (!wants("topics") || !wants("groups")) {
			notes = append(notes, s.irregularQueues()...)
		}
	}
	if wants("schemas") {
		if found["schemas"], err = s.exportSchemas(); err != nil {
			return nil, nil, err
		}
	}
	if wants("roles", "acls") {
		if acls, err := manage.ACLs(ctx, nil); err == nil {
			found["roles"], found["acls"] = exportACLs(acls)
			if wants("acls") {
				notes = append(notes, refusedACLs(acls)...)
			}
		} else if !errors.Is(err, kerr.SecurityDisabled) {
			return nil, nil, err
		}
	}
	if wants("quotas") {
		if found["quotas"], err = s.exportQuotas(); err != nil {
			return nil, nil, err
		}
	}
	root := newMapping()
	root.add("version", valueNode("1"))
	for _, section := range Sections {
		if found[section] != nil && wants(section) {
			root.add(section, found[section])
		}
	}
	root.add("end", valueNode("true"))
	out := bytes.NewBufferString(header)
	encoder := yaml.NewEncoder(out)
	encoder.SetIndent(2)
	if err := cmp.Or(encoder.Encode(root.Node), encoder.Close()); err != nil {
		return nil, nil, err
	}
	text = escapeHidden(out.String())
	if _, err := Parse("export", bytes.NewReader(text)); err != nil {
		return nil, nil, fmt.Errorf("this build could not apply the file that it would write: %v", err)
	}
	return text, notes, nil
}

// escapeHidden escapes the characters that the library leaves, although they can hide or reorder text. textNode has put them
// between double quotes.
func escapeHidden(text string) (out []byte) {
	for _, r := range text {
		if r == '\n' || r == '\t' || unicode.IsGraphic(r) {
			out = utf8.AppendRune(out, r)
		} else {
			out = fmt.Appendf(out, `\U%08X`, r)
		}
	}
	return out
}

func configsNode(scope admin.Scope, own map[string]string) *yaml.Node {
	m := newMapping()
	for _, key := range sorted(own) {
		m.add(key, valueNode(scope.WithUnit(key, own[key])))
	}
	return m.Node
}

func (s *state) exportConfigs(found map[string]*yaml.Node, withTopics bool) (notes []string, err error) {
	cluster, err := s.readCluster()
	found["cluster"] = configsNode(admin.Scope{}, cluster.own)
	if err != nil || !withTopics {
		return nil, err
	}
	if err := cmp.Or(s.readAll(), s.denial()); err != nil {
		return nil, err
	}
	topics, queueList, groups := newMapping(), newMapping(), newMapping()
	found["topics"], found["queues"], found["groups"] = topics.Node, queueList.Node, groups.Node
	prefix := letterPrefix(cluster)
	notes = s.unusableLetterTopics(cluster)
	for _, name := range sorted(s.topics) {
		if settings, ok := s.regularQueue(name, prefix); ok {
			queueList.add(name, s.queueNode(name, prefix+name, settings))
			delete(s.topics, name)
			delete(s.topics, prefix+name)
			delete(s.groups, name)
		}
	}
	copies := 0
	for _, name := range sorted(s.topics) {
		t, m := s.topics[name], newMapping()
		if t.mirror() != "" {
			copies++
			continue
		}
		if t.own[config.ViewSource] == "" {
			m.add("partitions", valueNode(fmt.Sprint(t.partitions)))
			m.add("replicas", valueNode(fmt.Sprint(t.replicas)))
		}
		m.addAny("configs", configsNode(admin.Scope{Topic: name}, t.own))
		topics.add(name, m.Node)
	}
	for _, name := range sorted(s.groups) {
		groups.addAny(name, configsNode(admin.Scope{Group: name}, s.groups[name].own))
	}
	if copies > 0 {
		notes = append(notes, "The file lacks "+display.Plural(copies, "topic")+" that mirrors write.")
	}
	return notes, nil
}

// irregularQueues names the queues that exportConfigs has left among the topics and groups.
func (s *state) irregularQueues() (notes []string) {
	for _, name := range sorted(s.topics) {
		if t := s.topics[name]; t.mirror() == "" && queues.IsQueue(name, t.own) {
			notes = append(notes, fmt.Sprintf("WARNING: the file lacks the queue %s, which has settings that the section queues cannot hold. "+
				"Add topics and groups to --only.", name))
		}
	}
	return notes
}

// unusableLetterTopics warns of each group whose dead-letter topic a new cluster would refuse.
func (s *state) unusableLetterTopics(cluster stored) (notes []string) {
	for _, group := range sorted(s.groups) {
		name, fault := s.groups[group].own[letterTopicConfig], ""
		switch t := s.topics[name]; {
		case name == "":
		case !strings.HasPrefix(name, letterPrefix(cluster)):
			fault = "lacks the prefix " + letterPrefix(cluster)
		case t == nil && isTrue(cluster.effective["errors.deadletterqueue.auto.create.topics.enable"]):
		case t == nil:
			fault = "does not exist"
		case t.mirror() != "":
			fault = "is written by a mirror"
		case !isTrue(t.own[takesLetters]):
			fault = "does not take dead letters"
		}
		if fault != "" {
			notes = append(notes, fmt.Sprintf("WARNING: the dead-letter topic %s of group %s %s. A new cluster refuses this file, and `serve --apply` "+
				"never gets ready with it. Correct the topic, or unset the group's %s, and export again.", name, group, fault, letterTopicConfig))
		}
	}
	return notes
}

func letterPrefix(cluster stored) string {
	return cmp.Or(cluster.effective[prefixConfig], config.BrokerOption(prefixConfig).Default)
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
