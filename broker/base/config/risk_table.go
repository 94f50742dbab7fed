package config

import (
	"slices"
	"strings"
)

// Every topic config, group config and dynamic broker config is either in one of these tables or in one of the lists of harmless configs.
// A broker config that gives a topic or group config its default shares that config's entry.

const failureLoses = "a failure may lose acknowledged records"

var topicRisks = map[string]Risk{
	"retention.ms":          {worse: lowerLimit, when: hasItem("cleanup.policy", "delete")},
	"retention.bytes":       {worse: lowerLimit, when: hasItem("cleanup.policy", "delete")},
	"min.compaction.lag.ms": {worse: lowerLimit, when: hasItem("cleanup.policy", "compact")},
	"delete.retention.ms":   {worse: lowerLimit, when: hasItem("cleanup.policy", "compact")},
	"message.ttl.ms":        {worse: lowerLimit},
	"cleanup.policy":        {worse: lacks},
	"retention.consumed.groups": {worse: func(old, next any) bool {
		return len(old.([]string)) == 0 || lacks(next, old)
	}},
	FeaturesConfig: {worse: func(old, next any) bool { return lacks(old, []string{"ttl"}) && !lacks(next, []string{"ttl"}) }},
	TierEnable:     {worse: becomes(false)},
	// A topic keeps its tiered records if a node's config file turns tiering off.
	TierDeleteOnOff: {worse: becomes(true), when: is(TierEnable, false)},
	ViewSource:      {},
	ViewFilter:      {},

	"unclean.leader.election.enable": {Later: failureLoses, Endangers: true, worse: becomes(true)},
	"min.insync.replicas":            {Later: failureLoses, worse: lowerLimit},
	"durability":                     {Later: failureLoses, worse: func(old, next any) bool { return old == "flush" || next == "async" }},
	"flush.messages":                 {Later: failureLoses, worse: higherLimit, when: is("durability", "async")},
	"max.message.bytes":              {Later: "large dead letters may not fit", worse: lowerLimit, when: is("errors.deadletterqueue.group.enable", true)},
	"message.timestamp.type":         {Later: "a producer's clock may expire records early", worse: becomes("CreateTime"), when: hasItem(FeaturesConfig, "ttl")},
}

// The configs of segments and of compaction's schedule only decide when a record goes that the retention has already given up. Local
// retention deletes only uploaded records. Limits on writes refuse records, and jobs wait while their dead letters are refused.
var harmlessTopicConfigs = strings.Fields(`
	compression.type compression.gzip.level compression.lz4.level compression.zstd.level preallocate index.interval.bytes flush.ms
	segment.bytes segment.index.bytes segment.jitter.ms segment.ms file.delete.delay.ms max.compaction.lag.ms min.cleanable.dirty.ratio
	local.retention.bytes local.retention.ms remote.copy.lag.bytes remote.copy.lag.ms remote.log.copy.disable
	max.decompressed.message.bytes message.timestamp.after.max.ms message.timestamp.before.max.ms schema.validation.key schema.validation.value
	queue.delay.max.ms queue.delay.used queue.index.header queue.max.bytes errors.deadletterqueue.group.enable
	mirror.name mirror.promoting read.only read.only.by leader.replication.throttled.replicas follower.replication.throttled.replicas`)

const letterTopicKey = "errors.deadletterqueue.topic.name"

var groupRisks = map[string]Risk{
	ShareFilter:    {},
	letterTopicKey: {Later: "jobs that fail are dropped, instead of becoming dead letters", worse: becomes("")},

	"errors.deadletterqueue.expired.enable":      {Later: "jobs that expire are dropped, instead of becoming dead letters", worse: becomes(false)},
	"errors.deadletterqueue.copy.record.enable":  {Later: "dead letters lack the key and the value of their job", worse: becomes(false)},
	"errors.deadletterqueue.copy.headers.enable": {Later: "dead letters lack the headers of their job", worse: becomes(false)},

	"share.delivery.count.limit": {Later: "jobs that fail are dropped sooner", worse: lowerLimit, when: is(letterTopicKey, "")},
	"share.auto.offset.reset": {Later: "the group skips records of a partition that is new to it", worse: func(old, next any) bool {
		return !strings.EqualFold(old.(string), "latest") && !strings.EqualFold(next.(string), "earliest")
	}},
}

var harmlessGroupConfigs = strings.Fields(`
	exclusive consumer.assignment.interval.ms consumer.heartbeat.interval.ms consumer.session.timeout.ms
	share.assignment.interval.ms share.heartbeat.interval.ms share.session.timeout.ms share.isolation.level share.ordered
	share.partition.max.record.locks share.record.lock.duration.ms share.renew.acknowledge.enable
	share.retry.backoff.ms share.retry.backoff.multiplier share.retry.backoff.max.ms
	streams.assignment.interval.ms streams.heartbeat.interval.ms streams.session.timeout.ms streams.initial.rebalance.delay.ms
	streams.num.standby.replicas streams.num.warmup.replicas streams.task.offset.interval.ms streams.acceptable.recovery.lag
	streams.rack.aware.assignment.tags streams.assignor.name`)

var brokerRisks = map[string]Risk{
	"backup.retention.ms": {Later: "older backups are deleted, except the newest one", Endangers: true, worse: lowerLimit},
	BackupIntervalMs:      {Later: "a restore lacks more of the newest records", worse: higherLimit},
}

var harmlessBrokerConfigs = strings.Fields(`
	cluster.balance.auto cluster.balance.auto.interval.ms cluster.balance.broker.wait.ms cluster.balance.max.moves.per.broker
	cluster.balance.requested cluster.draining.brokers cluster.maintenance.brokers cordoned.log.dirs num.recovery.threads.per.data.dir
	replica.alter.log.dirs.io.max.bytes.per.second leader.replication.throttled.rate follower.replication.throttled.rate reassignment.throttled.rate
	log.cleaner.threads log.cleaner.dedupe.buffer.size log.cleaner.io.buffer.size log.cleaner.io.buffer.load.factor
	log.cleaner.io.max.bytes.per.second log.cleaner.backoff.ms producer.id.expiration.ms transaction.partition.verification.enable
	max.connections max.connections.per.ip max.connections.per.ip.overrides max.connection.creation.rate config.providers
	errors.deadletterqueue.auto.create.topics.enable errors.deadletterqueue.topic.name.prefix
	sasl.enabled.mechanisms sasl.jaas.config sasl.mechanism.inter.broker.protocol sasl.kerberos.service.name sasl.kerberos.principal.to.local.rules
	ssl.keystore.location ssl.keystore.password ssl.keystore.key.location ssl.keystore.key ssl.keystore.certificate.chain ssl.key.password
	ssl.truststore.location ssl.truststore.password ssl.truststore.certificates ssl.keystore.type ssl.truststore.type ssl.client.auth
	ssl.enabled.protocols ssl.cipher.suites ssl.endpoint.identification.algorithm`)

// lowerLimit compares numbers of which a negative one means no limit.
func lowerLimit(old, next any) bool {
	return next.(int64) >= 0 && (old.(int64) < 0 || next.(int64) < old.(int64))
}

func higherLimit(old, next any) bool { return lowerLimit(next, old) }

func becomes(value any) func(old, next any) bool {
	return func(_, next any) bool { return next == value }
}

// lacks reports whether a list lacks an item of another one.
func lacks(list, other any) bool {
	return slices.ContainsFunc(other.([]string), func(item string) bool { return !slices.Contains(list.([]string), item) })
}

func is(name string, value any) func(Values) bool {
	return func(v Values) bool { return v[name] == nil || v[name] == value }
}

func hasItem(name, item string) func(Values) bool {
	return func(v Values) bool { return v[name] == nil || !lacks(v[name], []string{item}) }
}
