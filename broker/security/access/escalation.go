package access

import (
	"maps"
	"slices"
	"strings"
	"sync"
	"unicode"

	"github.com/twmb/franz-go/pkg/kerr"

	"millrace/broker/base/config"
	"millrace/broker/feature/queue/selector"
	"millrace/broker/meta"
)

// Some configs make the broker act on other resources with its own rights. A client that changes one needs the rights
// for those actions, in addition to AlterConfigs.

const (
	consumedGroups    = "retention.consumed.groups"
	deadLetterConfigs = "errors.deadletterqueue." // the prefix of their keys
	deadLetterTopic   = deadLetterConfigs + "topic.name"
	deadLetterRecords = deadLetterConfigs + "copy.record.enable"
	deadLetterHeaders = deadLetterConfigs + "copy.headers.enable"
)

// needForTopicConfigs checks for the rights of a consumer, Read on the group and on the topic, for each group that is added
// to retention.consumed.groups. The broker then acts as a member: it creates the group, moves and keeps its offsets, and
// copies the topic's records to the group's dead-letter topic. current is nil for a new topic.
func (c caller) needForTopicConfigs(name string, current *meta.Topic, changes []setting) *kerr.Error {
	if err := c.needForView(current, changes); err != nil {
		return err
	}
	if err := c.needForFields(config.ViewFilter, changes); err != nil {
		return err
	}
	listed := map[string]bool{}
	if current != nil && slices.ContainsFunc(changes, func(s setting) bool { return s.key == consumedGroups }) {
		for _, id := range current.Config.ConsumedGroups {
			listed[id] = true
		}
	}
	for _, s := range changes {
		if s.key != consumedGroups || s.value == nil {
			continue
		}
		for id := range strings.SplitSeq(*s.value, ",") {
			if id = strings.TrimSpace(id); id == "" || listed[id] {
				continue
			}
			if err := c.need(read, group(id)); err != nil {
				return err
			}
			if err := c.need(read, topic(name)); err != nil {
				return err
			}
		}
	}
	return nil
}

// needForView checks for Read on the source of a view that is created, or whose source or filter changes, because the
// view's readers need no right on the source.
func (c caller) needForView(current *meta.Topic, changes []setting) *kerr.Error {
	source, changed := "", false
	if current != nil {
		source = current.Config.ViewSource
	}
	for _, s := range changes {
		if name := strings.TrimSpace(orEmpty(s.value)); s.key == config.ViewSource && name != "" {
			if err := c.need(read, topic(name)); err != nil { // each, because a request may repeat a key
				return err
			}
			source = name
		}
		changed = changed || s.key == config.ViewFilter
	}
	if !changed {
		return nil
	}
	// If source is empty, this broker may not yet know that the topic is a view. Only a right on all topics covers that.
	return c.need(read, topic(source))
}

// errFieldsDenied is no authorization error, because clients would blame the resource that they have named.
var errFieldsDenied = &kerr.Error{
	Message: kerr.PolicyViolation.Message, Code: kerr.PolicyViolation.Code,
	Description: "A filter on fields of the key or the value needs Read on the topic " + meta.Schemas + ", because it can reveal any schema.",
}

// needForFields checks for the right to read all schemas if the config key gets a filter that names fields. The broker decodes a record
// with whichever schema it names, so the filter's author could learn any schema from records of their own. Validation is no
// substitute: it can be turned off, and does not cover existing records.
func (c caller) needForFields(key string, changes []setting) *kerr.Error {
	namesFields := func(s setting) bool {
		if s.key != key {
			return false
		}
		filter, err := selector.Parse(strings.TrimFunc(orEmpty(s.value), func(r rune) bool { return r <= ' ' || unicode.IsSpace(r) }))
		return err == nil && filter.UsesFields()
	}
	if c.may(read, topic(meta.Schemas)) || !slices.ContainsFunc(changes, namesFields) || c.need(read, topic(meta.Schemas)) == nil {
		return nil
	}
	return errFieldsDenied
}

// skipConfigs are Kafka's group configs that can make a share group pass over records or give them up.
var skipConfigs = []string{"share.auto.offset.reset", "share.delivery.count.limit", "share.record.lock.duration.ms", "share.isolation.level"}

// needForDelivery checks for Read on a group whose records a change can discard: through its filter, by taking its dead
// letters away, or through skipConfigs. Kafka asks only AlterConfigs for the latter, so they need Read only if a topic
// deletes what the group has finished.
func (c caller) needForDelivery(id string, changes []setting, retained func() map[string][]string) *kerr.Error {
	for _, s := range changes {
		skips := slices.Contains(skipConfigs, s.key) && retained()[id] != nil
		if skips || s.key == config.ShareFilter || strings.HasPrefix(s.key, deadLetterConfigs) {
			return c.need(read, group(id))
		}
	}
	return nil
}

// needForFilteredLetters checks for Read on the topics whose records a new filter can have copied to the group's dead-letter topic.
func (c caller) needForFilteredLetters(id string, changes []setting, retained func() map[string][]string) *kerr.Error {
	cfg := &c.image().GroupConfig(id).Share
	filters := slices.ContainsFunc(changes, func(s setting) bool { return s.key == config.ShareFilter && orEmpty(s.value) != "" })
	if !filters || !cfg.DeadLetterCopyRecord {
		return nil
	}
	for _, name := range retained()[id] {
		if err := c.need(read, topic(name)); err != nil {
			return err
		}
	}
	return nil
}

// retainedGroups returns a function that finds the topics that have each group in retention.consumed.groups, at its first call.
func (c caller) retainedGroups() func() map[string][]string {
	return sync.OnceValue(func() map[string][]string {
		groups := map[string][]string{}
		for _, t := range c.image().Topics() {
			for _, id := range t.Config.ConsumedGroups {
				groups[id] = append(groups[id], t.Name)
			}
		}
		return groups
	})
}

// needForGroupConfigs checks a change of where a share group's dead letters go, or of what they contain. The broker
// writes to that topic and may create it, so the client needs Write on the topic, and Create if it does not exist. It
// needs Describe too, because the controller says why it refuses a topic.
//
// Dead letters that copy records can come from any topic that a member will ever read, and no right on a topic covers
// that. They need AlterConfigs on the cluster.
func (c caller) needForGroupConfigs(r meta.Resource, changes []setting) *kerr.Error {
	im, changed := c.image(), false
	next := map[string]string{}
	maps.Copy(next, im.Overrides(r))
	for _, s := range changes {
		changed = changed || strings.HasPrefix(s.key, deadLetterConfigs)
		next[s.key] = orEmpty(s.value)
	}
	if !changed {
		return nil
	}
	on := func(key string) bool { return strings.EqualFold(strings.TrimSpace(next[key]), "true") }
	if on(deadLetterRecords) || on(deadLetterHeaders) {
		if err := c.need(alterConfigs, cluster); err != nil {
			return err
		}
	}
	name := strings.TrimSpace(next[deadLetterTopic])
	if name == "" {
		return nil
	}
	if err := c.need(write, topic(name)); err != nil {
		return err
	}
	if err := c.need(describe, topic(name)); err != nil || im.Topic(name) != nil {
		return err
	}
	return c.needCreate(name)
}

// clusterActions are the broker configs that make the controller move replicas or leaders, or unregister brokers.
var clusterActions = []string{config.BalanceAuto, config.BalanceRequested, config.DrainingBrokers, config.MaintenanceBrokers}

// needForBrokerConfigs checks for Alter on the cluster, which the APIs for those actions need.
func (c caller) needForBrokerConfigs(changes []setting) *kerr.Error {
	if slices.ContainsFunc(changes, func(s setting) bool { return slices.Contains(clusterActions, s.key) }) {
		return c.need(alter, cluster)
	}
	return nil
}
