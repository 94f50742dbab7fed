package config

import (
	"slices"
	"strings"
)

const failureLoses = "a failure may lose acknowledged records"

var topicRisks = map[string]Risk{
	"retention.ms":          {Worse: LowerLimit, When: HasItem("cleanup.policy", "delete")},
	"retention.bytes":       {Worse: LowerLimit, When: HasItem("cleanup.policy", "delete")},
	"min.compaction.lag.ms": {Worse: LowerLimit, When: HasItem("cleanup.policy", "compact")},
	"delete.retention.ms":   {Worse: LowerLimit, When: HasItem("cleanup.policy", "compact")},
	"cleanup.policy":        {Worse: Lacks},

	"unclean.leader.election.enable": {Later: failureLoses, Endangers: true, Worse: Becomes(true)},
	"min.insync.replicas":            {Later: failureLoses, Worse: LowerLimit},
	"durability":                     {Later: failureLoses, Worse: func(old, next any) bool { return old == "flush" || next == "async" }},
	"flush.messages":                 {Later: failureLoses, Worse: HigherLimit, When: Is("durability", "async")},
	"max.message.bytes":              {Later: "large dead letters may not fit", Worse: LowerLimit, When: Is("errors.deadletterqueue.group.enable", true)},
}

// The configs of segments and of compaction's schedule only decide when a record goes that the retention has already given up.
// Limits on writes refuse records, and jobs wait while their dead letters are refused.
var harmlessTopicConfigs = strings.Fields(`
	compression.type compression.gzip.level compression.lz4.level compression.zstd.level preallocate index.interval.bytes flush.ms
	segment.bytes segment.index.bytes segment.jitter.ms segment.ms file.delete.delay.ms max.compaction.lag.ms min.cleanable.dirty.ratio
	max.decompressed.message.bytes message.timestamp.after.max.ms message.timestamp.before.max.ms errors.deadletterqueue.group.enable
	read.only leader.replication.throttled.replicas follower.replication.throttled.replicas`)

const letterTopicKey = "errors.deadletterqueue.topic.name"

var groupRisks = map[string]Risk{
	letterTopicKey: {Later: "jobs that fail are dropped, instead of becoming dead letters", Worse: Becomes("")},

	"errors.deadletterqueue.copy.record.enable":  {Later: "dead letters lack the key and the value of their job", Worse: Becomes(false)},
	"errors.deadletterqueue.copy.headers.enable": {Later: "dead letters lack the headers of their job", Worse: Becomes(false)},

	"share.delivery.count.limit": {Later: "jobs that fail are dropped sooner", Worse: LowerLimit, When: Is(letterTopicKey, "")},
	"share.auto.offset.reset": {Later: "the group skips records of a partition that is new to it", Worse: func(old, next any) bool {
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

// LowerLimit compares numbers of which a negative one means no limit.
func LowerLimit(old, next any) bool {
	return next.(int64) >= 0 && (old.(int64) < 0 || next.(int64) < old.(int64))
}

// HigherLimit is the reverse of LowerLimit.
func HigherLimit(old, next any) bool { return LowerLimit(next, old) }

// Becomes returns a Risk.Worse for any change to the value.
func Becomes(value any) func(old, next any) bool {
	return func(_, next any) bool { return next == value }
}

// Lacks reports whether a list lacks an item of another one.
func Lacks(list, other any) bool {
	return slices.ContainsFunc(other.([]string), func(item string) bool { return !slices.Contains(list.([]string), item) })
}

// Is returns a Risk.When that holds if a config may have the value.
func Is(name string, value any) func(Values) bool {
	return func(v Values) bool { return v[name] == nil || v[name] == value }
}

// HasItem returns a Risk.When that holds if a list may have the item.
func HasItem(name, item string) func(Values) bool {
	return func(v Values) bool { return v[name] == nil || !Lacks(v[name], []string{item}) }
}
