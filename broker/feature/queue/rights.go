package queue

import (
	"slices"
	"strings"
	"sync"
	"unicode"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/broker/base/config"
	"millrace/broker/feature/queue/selector"
	"millrace/broker/meta"
	"millrace/broker/security/access"
)

const read, onTopic, onGroup = kmsg.ACLOperationRead, kmsg.ACLResourceTypeTopic, kmsg.ACLResourceTypeGroup

type request struct {
	access.Caller
	listedBy func() map[string][]*meta.Topic // computes topicsByGroup once
}

// ConfigRights is an access.ConfigRule. It has the rights that a client needs, besides AlterConfigs, to change the configs of queues,
// views and filters.
func ConfigRights(c access.Caller) access.ConfigCheck {
	return request{c, sync.OnceValue(func() map[string][]*meta.Topic { return topicsByGroup(c.Image()) })}.check
}

func (c request) check(r meta.Resource, current *meta.Topic, changes []access.Setting) *kerr.Error {
	if r.Type == meta.TopicResource {
		return c.needForTopicConfigs(r.Name, current, changes)
	}
	if err := c.needForDelivery(r.Name, changes); err != nil {
		return err
	}
	if err := c.needForFields(config.ShareFilter, changes); err != nil {
		return err
	}
	return c.needForFilteredLetters(r.Name, changes)
}

// needForTopicConfigs checks for the rights of a consumer, Read on the group and on the topic, for each group that is added
// to retention.consumed.groups. The broker then acts as a member: it creates the group, moves and keeps its offsets, and
// copies the topic's records to the group's dead-letter topic. current is nil for a new topic.
func (c request) needForTopicConfigs(name string, current *meta.Topic, changes []access.Setting) *kerr.Error {
	if err := c.needForView(current, changes); err != nil {
		return err
	}
	if err := c.needForFields(config.ViewFilter, changes); err != nil {
		return err
	}
	listed := map[string]bool{}
	if current != nil && slices.ContainsFunc(changes, func(s access.Setting) bool { return s.Key == config.ConsumedGroups }) {
		for _, id := range current.Config.ConsumedGroups {
			listed[id] = true
		}
	}
	for _, s := range changes {
		if s.Key != config.ConsumedGroups || s.Value == nil {
			continue
		}
		for id := range strings.SplitSeq(*s.Value, ",") {
			if id = strings.TrimSpace(id); id == "" || listed[id] {
				continue
			}
			if err := c.Need(read, onGroup, id); err != nil {
				return err
			}
			if err := c.Need(read, onTopic, name); err != nil {
				return err
			}
		}
	}
	return nil
}

// needForView checks for Read on the source of a view that is created, or whose source or filter changes, because the
// view's readers need no right on the source.
func (c request) needForView(current *meta.Topic, changes []access.Setting) *kerr.Error {
	source, changed := "", false
	if current != nil {
		source = current.Config.ViewSource
	}
	for _, s := range changes {
		if name := strings.TrimSpace(s.Text()); s.Key == config.ViewSource && name != "" {
			if err := c.Need(read, onTopic, name); err != nil { // each, because a request may repeat a key
				return err
			}
			source = name
		}
		changed = changed || s.Key == config.ViewFilter
	}
	if !changed {
		return nil
	}
	// If source is empty, this broker may not yet know that the topic is a view. Only a right on all topics covers that.
	return c.Need(read, onTopic, source)
}

// errFieldsDenied is no authorization error, because clients would blame the resource that they have named.
var errFieldsDenied = &kerr.Error{
	Message: kerr.PolicyViolation.Message, Code: kerr.PolicyViolation.Code,
	Description: "A filter on fields of the key or the value needs Read on the topic " + meta.Schemas + ", because it can reveal any schema.",
}

// needForFields checks for the right to read all schemas if the config key gets a filter that names fields. The broker decodes a record
// with whichever schema it names, so the filter's author could learn any schema from records of their own. Validation is no
// substitute: it can be turned off, and does not cover existing records.
func (c request) needForFields(key string, changes []access.Setting) *kerr.Error {
	namesFields := func(s access.Setting) bool {
		if s.Key != key {
			return false
		}
		filter, err := selector.Parse(strings.TrimFunc(s.Text(), func(r rune) bool { return r <= ' ' || unicode.IsSpace(r) }))
		return err == nil && filter.UsesFields()
	}
	if c.May(read, onTopic, meta.Schemas) || !slices.ContainsFunc(changes, namesFields) || c.Need(read, onTopic, meta.Schemas) == nil {
		return nil
	}
	return errFieldsDenied
}

// skipConfigs are Kafka's group configs that can make a share group pass over records or give them up.
var skipConfigs = []string{
	"share.auto.offset.reset", "share.delivery.count.limit", "share.record.lock.duration.ms", "share.isolation.level",
}

// needForDelivery checks for Read on a group whose records a change can discard: through its filter, or through skipConfigs.
// Kafka asks only AlterConfigs for the latter, so they need Read only if a topic deletes what the group has finished.
func (c request) needForDelivery(id string, changes []access.Setting) *kerr.Error {
	for _, s := range changes {
		skips := slices.Contains(skipConfigs, s.Key) && c.listedBy()[id] != nil
		if skips || s.Key == config.ShareFilter {
			return c.Need(read, onGroup, id)
		}
	}
	return nil
}

// needForFilteredLetters checks for Read on the topics whose records a new filter can have copied to the group's dead-letter topic.
func (c request) needForFilteredLetters(id string, changes []access.Setting) *kerr.Error {
	cfg := &c.Image().GroupConfig(id).Share
	filters := slices.ContainsFunc(changes, func(s access.Setting) bool { return s.Key == config.ShareFilter && s.Text() != "" })
	if !filters || !cfg.DeadLetterCopyRecord {
		return nil
	}
	for _, t := range c.listedBy()[id] {
		if err := c.Need(read, onTopic, t.Name); err != nil {
			return err
		}
	}
	return nil
}
