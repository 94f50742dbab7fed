package controller

import (
	"strconv"
	"strings"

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

// highestOnBrokers returns the highest value of a numeric config in the brokers' files, and whether all of them set it.
// One broker that joins with a low value must not change the defaults of the cluster.
func highestOnBrokers(im *meta.Image, key string) (highest int, setOnAll bool) {
	setOnAll = len(im.Brokers) > 0
	for _, b := range im.Brokers {
		n, set := numberOnBroker(im, b.ID, key)
		highest, setOnAll = max(highest, n), setOnAll && set
	}
	return highest, setOnAll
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

// deletionEnabled reports whether topics may be deleted. Any broker can forbid that.
func deletionEnabled(im *meta.Image) bool {
	for _, b := range im.Brokers {
		if value, _ := im.BrokerSetting(b.ID, "delete.topic.enable"); strings.EqualFold(value, "false") {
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
		return d.settleConfigs()
	})
	if err == nil {
		c.warnOfIgnoredSettings(c.store.Image(), node)
	}
	return err
}

// warnOfIgnoredSettings logs the configs in a broker's file that differ from those in effect.
func (c *Controller) warnOfIgnoredSettings(im *meta.Image, broker int32) {
	for _, key := range append([]string{config.MinInSyncReplicas}, config.OnlyOnController...) {
		own, set := im.BrokerSetting(broker, key)
		if value, _, _ := im.Config.Value(key); set && !strings.EqualFold(own, strings.TrimSpace(value)) {
			c.log.Warn("a config in a broker's file has no effect; set it on the controllers, or with `millrace config set`",
				"broker", broker, "config", key, "ignored", own, "in_effect", value)
		}
	}
}
