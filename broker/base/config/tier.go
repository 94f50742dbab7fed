package config

import (
	"fmt"
	"time"
)

// The configs of tiered storage that other packages name.
const (
	StoreURL         = "remote.storage.url"
	TierEnable       = "remote.storage.enable"
	TierDeleteOnOff  = "remote.log.delete.on.disable"
	BackupIntervalMs = "backup.interval.ms"
)

var tierTable = []Option{
	{Name: StoreURL, Type: String, Default: "", Unlisted: true, Protects: true,
		Doc: "The store for tiered storage and backups: file:///PATH for a directory that all brokers share, or s3://BUCKET/PREFIX, optionally followed by ?endpoint=URL&region=NAME. Set it on every node. Millrace only."},
	{Name: "remote.storage.key.file", Type: String, Default: "", Unlisted: true, Protects: true,
		Doc: "A file with the keys that encrypt the store's objects, one on each line, as 32 bytes in base64. The first key encrypts, and all decrypt. Changes take effect without a restart. Millrace only."},
	{Name: "log.remote.storage.enable", Type: Boolean, Default: "false", Dynamic: ClusterWide, Unlisted: true,
		Doc: "The default of the topic config remote.storage.enable. Compacted topics do not inherit it. Millrace only."},
	{Name: BackupIntervalMs, Type: Long, Default: "-1", Bounds: minusOneOr(1000, 1<<40), Dynamic: ClusterWide, Unlisted: true,
		Protects: true, Doc: "The time between the starts of two backups. -1 means that only `millrace backup` makes one. Millrace only."},
	{Name: "backup.retention.ms", Type: Long, Default: "604800000", Bounds: atLeast(0), Dynamic: ClusterWide, Unlisted: true, Protects: true,
		Doc: "How long backups are kept, and so how long deleted topics and records can be restored. The newest backup is always kept. Millrace only."},
}

// Store holds the configs of the remote store.
type Store struct {
	URL, KeyFile      string        // URL is empty without a store
	BackupInterval    time.Duration // negative: no continuous backups
	BackupRetentionMs int64
}

// Store returns the configs of the remote store.
func (b *Broker) Store() Store {
	return Store{b.str(StoreURL), b.str("remote.storage.key.file"), time.Duration(b.num(BackupIntervalMs)) * time.Millisecond, b.num("backup.retention.ms")}
}

// Tier holds a topic's configs of tiered storage (KIP-405).
type Tier struct {
	Enabled, CopyDisabled, DeleteOnDisable bool
	// LocalRetentionMs and LocalRetentionBytes are at most the topic's retention. -1 means no limit.
	LocalRetentionMs, LocalRetentionBytes int64
	// CopyLagMs and CopyLagBytes start an upload. They have no effect unless they are positive.
	CopyLagMs, CopyLagBytes int64
}

// resolveTier sets t.Tier from the topic's values.
func (t *Topic) resolveTier(v map[string]any, overrides map[string]string) error {
	_, chosen := overrides[TierEnable]
	t.Tier = Tier{
		Enabled: v[TierEnable].(bool) && (chosen || !t.Compact) && t.ViewSource == "", CopyDisabled: v["remote.log.copy.disable"].(bool),
		DeleteOnDisable: v[TierDeleteOnOff].(bool), CopyLagMs: v["remote.copy.lag.ms"].(int64), CopyLagBytes: v["remote.copy.lag.bytes"].(int64),
	}
	if t.Tier.Enabled && t.Compact {
		return Refusal("Remote log storage only supports topics with cleanup.policy=delete or cleanup.policy being an empty list.")
	}
	for _, x := range []struct {
		name  string
		local *int64
		total int64
	}{{"retention.ms", &t.Tier.LocalRetentionMs, t.RetentionMs}, {"retention.bytes", &t.Tier.LocalRetentionBytes, t.RetentionBytes}} {
		value := v["local."+x.name].(int64)
		exceeds := x.total >= 0 && (value == -1 || value > x.total)
		if _, set := overrides["local."+x.name]; set && exceeds && t.Tier.Enabled && chosen {
			return Refusal(fmt.Sprintf("Invalid value %d for configuration local.%s: Value must not be more than %[2]s property value: %d", value, x.name, x.total))
		}
		*x.local = value
		if value == -2 || exceeds {
			*x.local = x.total
		}
	}
	return nil
}

// checkStore refuses the configs that need a store if there is none.
func (b *Broker) checkStore() error {
	switch {
	case b.str(StoreURL) != "":
	case b.boolean("log.remote.storage.enable"):
		return b.invalid("log.remote.storage.enable", "needs "+StoreURL)
	case b.num(BackupIntervalMs) > 0:
		return b.invalid(BackupIntervalMs, "needs "+StoreURL)
	}
	return nil
}
