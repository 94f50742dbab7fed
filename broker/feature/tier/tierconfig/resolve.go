package tierconfig

import (
	"fmt"
	"slices"
	"time"

	"millrace/broker/base/config"
)

// Store holds the configs of the remote store.
type Store struct {
	URL, KeyFile      string        // URL is empty without a store
	BackupInterval    time.Duration // negative: no continuous backups
	BackupRetentionMs int64
}

// StoreOf returns the configs of the remote store.
func StoreOf(b *config.Broker) Store {
	return Store{
		URL: b.Parsed(config.StoreURL).(string), KeyFile: b.Parsed("remote.storage.key.file").(string),
		BackupInterval:    time.Duration(b.Parsed(config.BackupIntervalMs).(int64)) * time.Millisecond,
		BackupRetentionMs: b.Parsed("backup.retention.ms").(int64),
	}
}

// resolveTier sets t.Tier from the topic's values.
func resolveTier(t *config.Topic, v config.Values, overrides map[string]string) error {
	_, chosen := overrides[config.TierEnable]
	t.Tier = config.Tier{
		Enabled:      v[config.TierEnable].(bool) && (chosen || !t.Compact) && t.ViewSource == "",
		CopyDisabled: v["remote.log.copy.disable"].(bool), DeleteOnDisable: v[config.TierDeleteOnOff].(bool),
		CopyLagMs: v["remote.copy.lag.ms"].(int64), CopyLagBytes: v["remote.copy.lag.bytes"].(int64),
	}
	if t.Tier.Enabled && t.Compact {
		return config.Refusal("Remote log storage only supports topics with cleanup.policy=delete or cleanup.policy being an empty list.")
	}
	for _, x := range []struct {
		name  string
		local *int64
		total int64
	}{{"retention.ms", &t.Tier.LocalRetentionMs, t.RetentionMs}, {"retention.bytes", &t.Tier.LocalRetentionBytes, t.RetentionBytes}} {
		value := v["local."+x.name].(int64)
		exceeds := x.total >= 0 && (value == -1 || value > x.total)
		if _, set := overrides["local."+x.name]; set && exceeds && t.Tier.Enabled && chosen {
			return config.Refusal(fmt.Sprintf("Invalid value %d for configuration local.%s: "+
				"Value must not be more than %[2]s property value: %d", value, x.name, x.total))
		}
		*x.local = value
		if value == -2 || exceeds {
			*x.local = x.total
		}
	}
	return nil
}

// checkStore refuses the configs that need a store if there is none.
func checkStore(b *config.Broker) error {
	switch {
	case b.Parsed(config.StoreURL).(string) != "":
	case b.Parsed("log.remote.storage.enable").(bool):
		return b.Invalid("log.remote.storage.enable", "needs "+config.StoreURL)
	case b.Parsed(config.BackupIntervalMs).(int64) > 0:
		return b.Invalid(config.BackupIntervalMs, "needs "+config.StoreURL)
	}
	return nil
}

// predictTopic follows resolveTier, in which a compacted topic does not inherit tiering.
func predictTopic(v config.Values, overrides map[string]string) {
	policies, _ := v["cleanup.policy"].([]string)
	if _, chosen := overrides[config.TierEnable]; !chosen && slices.Contains(policies, "compact") {
		v[config.TierEnable] = false
	}
}
