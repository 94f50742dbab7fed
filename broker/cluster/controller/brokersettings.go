package controller

import (
	"strings"
	"time"

	"millrace/broker/base/config"
	"millrace/broker/meta"
)

// tokenLimits returns the config of delegation tokens, with the shortest times that any node's file sets.
func tokenLimits(im *meta.Image) config.DelegationTokens {
	cfg := im.Config.DelegationTokens()
	for key, limit := range map[string]*time.Duration{config.TokenMaxLifetime: &cfg.MaxLifetime, config.TokenValidity: &cfg.Validity} {
		*limit = time.Duration(min(limit.Milliseconds(), im.ShortestMs(key))) * time.Millisecond
	}
	return cfg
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
		value, dynamic := im.OnController(key)
		remedy := "set it in the files of all controllers"
		if dynamic {
			remedy = "millrace config set " + key + "=" + own
		}
		if set && !strings.EqualFold(own, strings.TrimSpace(value)) {
			c.log.Warn("a config in a node's file has no effect", "broker", broker, "config", key, "ignored", own, "in_effect", value,
				"remedy", remedy)
		}
	}
}
