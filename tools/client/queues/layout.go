package queues

import (
	"maps"
	"slices"

	"millrace/broker/base/config"
)

// Layout has the configs that Create gives the parts of a queue. An empty value means that the config is not set.
type Layout struct{ Topic, Group, Letters map[string]string }

// Layout returns the configs of a new queue.
func (s Settings) Layout(name, letterTopic string) Layout {
	s.MaxJobBytes = max(s.MaxJobBytes, leastJobBytes)
	l := Layout{s.topicConfigs(nil), s.groupConfigs(), new(parts).letterSize(s.MaxJobBytes)}
	l.Topic[consumedConfig] = name
	l.Letters[consumedConfig], l.Letters[deadLettersConfig] = RedriveGroup(letterTopic), "true"
	maps.Copy(l.Group, safeGroupConfigs(letterTopic))
	return l
}

// SettingsOf is the inverse of Layout, given the configs that are set on a topic and a group themselves. ok is false unless
// they make a finished queue. The result lacks the partitions and the replicas.
func SettingsOf(name string, topic, group map[string]string) (s Settings, ok bool) {
	p := parts{name: name, topic: storedConfigs{}, group: storedConfigs{}}
	for key, value := range topic {
		p.topic[key] = storedConfig{value, true}
	}
	for key, value := range group {
		p.group[key] = storedConfig{value, true}
	}
	return p.settings(), p.isQueue() && !p.isUnfinished()
}

// IsQueue reports whether a topic with these configs of its own holds the jobs of a queue.
func IsQueue(name string, topic map[string]string) bool {
	return slices.Contains(config.ListItems(topic[consumedConfig]), name)
}

// HasGroupLayout reports whether the configs that are set on a group are those that Create gives the group of a queue.
func HasGroupLayout(name, letterTopic string, group map[string]string) bool {
	s, ok := SettingsOf(name, map[string]string{consumedConfig: name}, group)
	for key, value := range s.Layout(name, letterTopic).Group {
		ok = ok && group[key] == value
	}
	return ok && letterTopic != ""
}
