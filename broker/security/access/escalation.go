package access

import (
	"maps"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"

	"millrace/broker/base/config"
	"millrace/broker/meta"
)

// Some configs make the broker act on other resources with its own rights. A client that changes one needs the rights
// for those actions, in addition to AlterConfigs. A feature has a ConfigRule for its configs.

const (
	deadLetterConfigs = "errors.deadletterqueue." // the prefix of their keys
	deadLetterTopic   = deadLetterConfigs + "topic.name"
	deadLetterRecords = deadLetterConfigs + "copy.record.enable"
	deadLetterHeaders = deadLetterConfigs + "copy.headers.enable"
)

// needForDiscarding checks for Read on a group whose records a change can discard by taking its dead letters away.
func (c caller) needForDiscarding(id string, changes []Setting) *kerr.Error {
	if slices.ContainsFunc(changes, func(s Setting) bool { return strings.HasPrefix(s.Key, deadLetterConfigs) }) {
		return c.need(read, group(id))
	}
	return nil
}

// needForGroupConfigs checks a change of where a share group's dead letters go, or of what they contain. The broker
// writes to that topic and may create it, so the client needs Write on the topic, and Create if it does not exist. It
// needs Describe too, because the controller says why it refuses a topic.
//
// Dead letters that copy records can come from any topic that a member will ever read, and no right on a topic covers
// that. They need AlterConfigs on the cluster.
func (c caller) needForGroupConfigs(r meta.Resource, changes []Setting) *kerr.Error {
	im, changed := c.image(), false
	next := map[string]string{}
	maps.Copy(next, im.Overrides(r))
	for _, s := range changes {
		changed = changed || strings.HasPrefix(s.Key, deadLetterConfigs)
		next[s.Key] = s.Text()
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
func (c caller) needForBrokerConfigs(changes []Setting) *kerr.Error {
	if slices.ContainsFunc(changes, func(s Setting) bool { return slices.Contains(clusterActions, s.Key) }) {
		return c.need(alter, cluster)
	}
	return nil
}
