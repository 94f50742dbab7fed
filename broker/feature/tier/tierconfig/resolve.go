package tierconfig

import (
	"fmt"
	"slices"
	"time"

	"millrace/broker/base/config"
)

// The configs that other packages name.
const (
	StoreURL         = "remote.storage.url"
	BackupIntervalMs = "backup.interval.ms"
)

// Topic holds a topic's configs of tiered storage, apart from config.Topic.RemoteStorage.
type Topic struct {
	CopyDisabled, DeleteOnDisable bool
	// LocalRetentionMs and LocalRetentionBytes are at most the topic's retention. -1 means no limit.
	LocalRetentionMs, LocalRetentionBytes int64
	// CopyLagMs and CopyLagBytes start an upload. They have no effect unless they are positive.
	CopyLagMs, CopyLagBytes int64
}

// Of returns the configs of a topic that a table with the Extension has resolved. Every topic has them, because one that is no longer
// tiered may still have objects.
func Of(t *config.Topic) *Topic { return config.Attached[Topic](t) }

// Store holds the configs of the remote store.
type Store struct {
	URL, KeyFile      string        // URL is empty without a store
	BackupInterval    time.Duration // negative: no continuous backups
	BackupRetentionMs int64
}

// StoreOf returns the configs of the remote store.
func StoreOf(b *config.Broker) Store {
	return Store{
		URL: b.Parsed(StoreURL).(string), KeyFile: b.Parsed("remote.storage.key.file").(string),
		BackupInterval:    time.Duration(b.Parsed(BackupIntervalMs).(int64)) * time.Millisecond,
		BackupRetentionMs: b.Parsed("backup.retention.ms").(int64),
	}
}

// MinLagMs is the least age of a record that starts an upload. It bounds the number of objects.
const MinLagMs = 1000

// resolveTier sets t.RemoteStorage, and attaches a Topic.
func resolveTier(t *config.Topic, v config.Values, overrides map[string]string) error {
	_, chosen := overrides[config.RemoteStorageEnable]
	t.RemoteStorage = v[config.RemoteStorageEnable].(bool) && (chosen || !t.Compact) && t.ViewSource == ""
	v[config.RemoteStorageEnable] = t.RemoteStorage
	for name, least := range map[string]int64{"remote.copy.lag.ms": MinLagMs, "remote.copy.lag.bytes": 64 << 10} {
		if lag := v[name].(int64); lag > 0 {
			v[name] = max(lag, least)
		}
	}
	own := &Topic{
		CopyDisabled: v["remote.log.copy.disable"].(bool), DeleteOnDisable: v["remote.log.delete.on.disable"].(bool),
		CopyLagMs: v["remote.copy.lag.ms"].(int64), CopyLagBytes: v["remote.copy.lag.bytes"].(int64),
	}
	t.Attach(own)
	if t.RemoteStorage && t.Compact {
		return config.Refusal("Remote log storage only supports topics with cleanup.policy=delete or cleanup.policy being an empty list.")
	}
	for _, x := range []struct {
		name  string
		local *int64
		total int64
	}{{"retention.ms", &own.LocalRetentionMs, t.RetentionMs}, {"retention.bytes", &own.LocalRetentionBytes, t.RetentionBytes}} {
		value := v["local."+x.name].(int64)
		exceeds := x.total >= 0 && (value == -1 || value > x.total)
		if _, set := overrides["local."+x.name]; set && exceeds && t.RemoteStorage && chosen {
			return config.Refusal(fmt.Sprintf("Invalid value %d for configuration local.%s: "+
				"Value must not be more than %[2]s property value: %d", value, x.name, x.total))
		}
		if exceeds {
			v["local."+x.name] = x.total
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
	case b.Parsed(StoreURL).(string) != "":
	case b.Parsed("log.remote.storage.enable").(bool):
		return b.Invalid("log.remote.storage.enable", "needs "+StoreURL)
	case b.Parsed(BackupIntervalMs).(int64) > 0:
		return b.Invalid(BackupIntervalMs, "needs "+StoreURL)
	}
	return nil
}

// predictTopic follows resolveTier, in which a compacted topic does not inherit tiering.
func predictTopic(v config.Values, overrides map[string]string) {
	policies, _ := v["cleanup.policy"].([]string)
	if _, chosen := overrides[config.RemoteStorageEnable]; !chosen && slices.Contains(policies, "compact") {
		v[config.RemoteStorageEnable] = false
	}
}
