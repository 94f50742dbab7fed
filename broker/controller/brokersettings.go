package controller

import (
	"strconv"
	"strings"
	"time"

	"millrace/broker/config"
	"millrace/broker/meta"
)

// noBroker is the origin of a topic that a client has asked for with CreateTopics.
const noBroker = -1

// numberOnBroker returns a positive numeric config from the file of a broker.
func numberOnBroker(im *meta.Image, broker int32, key string) (n int, set bool) {
	text, _ := im.BrokerSetting(broker, key)
	parsed, err := strconv.ParseInt(text, 10, 32)
	return int(parsed), err == nil && parsed > 0
}

// highestOnBrokers returns the highest value of a numeric config in the nodes' files, and whether all brokers set it.
// One broker that joins with a low value must not change the defaults of the cluster.
func highestOnBrokers(im *meta.Image, key string) (highest int, setOnAll bool) {
	highest, setOnAll = highestOnVoters(im, key), len(im.Brokers) > 0
	for _, b := range im.Brokers {
		n, set := numberOnBroker(im, b.ID, key)
		highest, setOnAll = max(highest, n), setOnAll && set
	}
	return highest, setOnAll
}

// highestOnVoters returns the highest value of a numeric config in the voters' files, or 0.
func highestOnVoters(im *meta.Image, key string) (highest int) {
	for _, v := range im.Voters() {
		n, _ := numberOnBroker(im, int32(v.ID), key)
		highest = max(highest, n)
	}
	return highest
}

// isDynamic reports whether a config was set at run time, which overrides all files.
func isDynamic(im *meta.Image, key string) bool {
	_, source, _ := im.Config.Value(key)
	return source == config.DynamicBroker || source == config.DynamicDefaultBroker
}

// tokenLimits returns the config of delegation tokens, with the shortest times that any node's file sets.
func tokenLimits(im *meta.Image) config.DelegationTokens {
	cfg := im.Config.DelegationTokens()
	for key, limit := range map[string]*time.Duration{config.TokenMaxLifetime: &cfg.MaxLifetime, config.TokenValidity: &cfg.Validity} {
		for _, node := range im.NodeIDs() {
			text, _ := im.BrokerSetting(node, key)
			if ms, err := strconv.ParseInt(text, 10, 64); err == nil && ms < limit.Milliseconds() {
				*limit = time.Duration(ms) * time.Millisecond
			}
		}
	}
	return cfg
}

// configuredNumber returns a numeric config for a topic that the broker origin creates: that broker's value, or else the
// controller's, or else that of highestOnBrokers. If none is set, it returns the default.
func configuredNumber(im *meta.Image, origin int32, key string) (n int, set bool) {
	if n, set = numberOnBroker(im, origin, key); set {
		return n, true
	}
	if n, set = highestOnBrokers(im, key); set && !im.Config.IsSet(key) {
		return n, true
	}
	return int(intConfig(im.Config, key, 1)), im.Config.IsSet(key)
}

// deletionEnabled reports whether topics may be deleted. Any node can forbid that.
func deletionEnabled(im *meta.Image) bool {
	for _, node := range im.NodeIDs() {
		if value, _ := im.BrokerSetting(node, "delete.topic.enable"); strings.EqualFold(value, "false") {
			return false
		}
	}
	return im.Config.DeleteTopicEnable
}

// StoreSettings replaces the settings of a broker or a voter. See meta.Image.BrokerSetting.
func (c *Controller) StoreSettings(node int32, settings map[string]string) error {
	err := c.decide("store a node's settings", func(d *draft) error {
		if !isNode(d.im, node) {
			return nil
		}
		d.add(d.im.SettingChanges(node, settings)...)
		return d.completeConfigs()
	})
	if err == nil {
		c.warnOfIgnoredSettings(c.store.Image(), node)
	}
	return err
}

// warnOfIgnoredSettings logs the configs in a node's file that differ from those in effect.
func (c *Controller) warnOfIgnoredSettings(im *meta.Image, broker int32) {
	if _, forbids := im.BrokerSetting(broker, config.OnlyCleanElectionsSetting); forbids && im.OverrulesUncleanElection() {
		c.log.Warn("unclean.leader.election.enable=true has no effect until all controllers have it", "missing_on", broker)
	}
	for _, key := range append([]string{config.MinInSyncReplicas}, config.OnlyOnController...) {
		own, set := im.BrokerSetting(broker, key)
		value, _, _ := im.Config.Value(key)
		if key == config.UncleanElection && im.OverrulesUncleanElection() {
			value = "false"
		}
		if set && !strings.EqualFold(own, strings.TrimSpace(value)) {
			c.log.Warn("a config in a node's file has no effect; set it on all controllers, or with `millrace config set`",
				"broker", broker, "config", key, "ignored", own, "in_effect", value)
		}
	}
}
