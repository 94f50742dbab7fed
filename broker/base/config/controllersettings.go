package config

import (
	"slices"
	"strings"
)

// Names of broker configs that other packages look up.
const (
	MinInSyncReplicas = "min.insync.replicas"
	AuthorizerClass   = "authorizer.class.name"
	LogDirs           = "log.dirs"
	UncleanElection   = "unclean.leader.election.enable"
	TokenMaxLifetime  = "delegation.token.max.lifetime.ms"
	TokenValidity     = "delegation.token.expiry.time.ms"
	CordonedLogDirs   = "cordoned.log.dirs"
)

// WorkDirSetting is the key in SettingsForController of the directory to which relative paths refer.
const WorkDirSetting = "work.dir"

// OnlyCleanElectionsSetting is a key in SettingsForController of a controller whose file does not enable unclean elections.
const OnlyCleanElectionsSetting = "only.clean.elections"

// MaxBatchSetting is the key in SettingsForController of the node's ceiling for MessageMaxBytes, if it has one.
const MaxBatchSetting = "max.batch.bytes"

// AdoptedByController lists the configs that the controller applies, and that it takes from the brokers' files too. Where the
// controllers are separate nodes, operators usually set them on the brokers.
var AdoptedByController = []string{
	"num.partitions", "default.replication.factor", "offsets.topic.replication.factor", "transaction.state.log.replication.factor",
	"share.coordinator.state.topic.replication.factor", "offsets.topic.num.partitions", "transaction.state.log.num.partitions",
	"share.coordinator.state.topic.num.partitions", "transaction.state.log.min.isr", "share.coordinator.state.topic.min.isr",
	MinInSyncReplicas, "delete.topic.enable", AuthorizerClass, TokenMaxLifetime, TokenValidity,
	"offsets.topic.segment.bytes", "transaction.state.log.segment.bytes", "share.coordinator.state.topic.segment.bytes",
}

// OnlyOnController lists the configs of which the active controller's value applies.
var OnlyOnController = []string{
	"log.durability", UncleanElection, "auto.leader.rebalance.enable", "leader.imbalance.check.interval.seconds", sessionTimeoutKey,
	BalanceAuto, "cluster.balance.auto.interval.ms", "cluster.balance.broker.wait.ms", "cluster.balance.max.moves.per.broker",
	"delegation.token.expiry.check.interval.ms",
}

// Static returns a config from the node's file, environment or flags.
func (b *Broker) Static(name string) (value string, set bool) {
	value, set = b.static[name]
	return strings.TrimSpace(value), set
}

// FromFile is like Static, but returns the value with the node's adjustments.
func (b *Broker) FromFile(name string) (value string, set bool) {
	value, source, _ := (&Broker{table: b.table, static: b.static}).Value(name)
	return strings.TrimSpace(value), source == StaticBroker
}

// SettingsForController returns the part of the static config that a node keeps in the metadata: what is set of
// AdoptedByController and OnlyOnController, and the absolute paths of its log dirs and of the cordoned ones.
func (b *Broker) SettingsForController() map[string]string {
	settings := map[string]string{}
	for _, key := range slices.Concat(AdoptedByController, OnlyOnController) {
		if value, set := b.FromFile(key); set {
			settings[key] = value
		}
	}
	if most, bounded := b.Ceiling(MessageMaxBytes); bounded {
		settings[MaxBatchSetting] = Format(most)
	}
	if b.Cluster.IsController && !strings.EqualFold(settings[UncleanElection], "true") {
		settings[OnlyCleanElectionsSetting] = "true"
	}
	for _, e := range b.Table().extensions {
		if e.Settings != nil {
			e.Settings(b, settings)
		}
	}
	join := func(dirs []string) string {
		paths := make([]string, len(dirs))
		for i, dir := range dirs {
			paths[i] = absolute(dir)
		}
		return strings.Join(paths, ",")
	}
	settings[LogDirs], settings[WorkDirSetting] = join(b.logDirs()), absolute(".")
	if value := strings.TrimSpace(b.static[CordonedLogDirs]); value == "*" {
		settings[CordonedLogDirs] = value
	} else if value != "" {
		settings[CordonedLogDirs] = join(splitList(value))
	}
	return settings
}
