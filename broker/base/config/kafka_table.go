package config

import (
	"slices"
	"strings"
)

// kafkaTable holds the remaining broker configs of Kafka 4.4. They have no effect. They are accepted wherever Kafka
// accepts them, so that existing server.properties files and provisioning tools keep working. Tests compare the names,
// types and update modes with the transcripts in tools/client/configtable/testdata.
var kafkaTable = slices.Concat(
	unusedRows(ClusterWide, Boolean, `
		follower.fetch.last.tiered.offset.enable`),
	unusedRows(ClusterWide, Int, `
		group.coordinator.cached.buffer.max.bytes remote.fetch.max.wait.ms remote.log.manager.copier.thread.pool.size
		remote.log.manager.expiration.thread.pool.size remote.log.manager.follower.thread.pool.size
		remote.log.reader.threads share.coordinator.cached.buffer.max.bytes`),
	unusedRows(ClusterWide, Long, `
		remote.list.offsets.request.timeout.ms remote.log.index.file.cache.total.size.bytes
		remote.log.manager.copy.max.bytes.per.second remote.log.manager.fetch.max.bytes.per.second`),
	unusedRows(ClusterWide, List, `
		metric.reporters`),

	unusedRows(PerBroker, String, `
		sasl.kerberos.kinit.cmd
		ssl.keymanager.algorithm ssl.protocol ssl.secure.random.implementation ssl.trustmanager.algorithm`),
	unusedRows(PerBroker, Short, `
		sasl.login.refresh.buffer.seconds sasl.login.refresh.min.period.seconds`),
	unusedRows(PerBroker, Long, `
		sasl.kerberos.min.time.before.relogin`),
	unusedRows(PerBroker, Double, `
		sasl.kerberos.ticket.renew.jitter sasl.kerberos.ticket.renew.window.factor sasl.login.refresh.window.factor
		sasl.login.refresh.window.jitter`),

	unusedRows(ReadOnly, Boolean, `
		remote.log.storage.system.enable
		sasl.oauthbearer.assertion.claim.jti.include ssl.allow.dn.changes
		ssl.allow.san.changes`),
	unusedRows(ReadOnly, String, `
		metrics.recording.level remote.log.metadata.manager.class.name remote.log.metadata.manager.class.path
		remote.log.metadata.manager.impl.prefix remote.log.metadata.manager.listener.name
		remote.log.storage.manager.class.name remote.log.storage.manager.class.path
		remote.log.storage.manager.impl.prefix sasl.oauthbearer.assertion.algorithm
		sasl.oauthbearer.assertion.claim.aud sasl.oauthbearer.assertion.claim.iss sasl.oauthbearer.assertion.claim.sub
		sasl.oauthbearer.assertion.file sasl.oauthbearer.assertion.private.key.file
		sasl.oauthbearer.assertion.template.file sasl.oauthbearer.client.credentials.client.id
		sasl.oauthbearer.scope sasl.oauthbearer.scope.claim.name sasl.oauthbearer.token.endpoint.url`),
	unusedRows(ReadOnly, Int, `
		add.partitions.to.txn.retry.backoff.max.ms add.partitions.to.txn.retry.backoff.ms
		alter.log.dirs.replication.quota.window.num alter.log.dirs.replication.quota.window.size.seconds
		controller.quorum.append.linger.ms
		controller.quorum.election.backoff.max.ms controller.quorum.election.timeout.ms
		controller.quorum.fetch.max.bytes controller.quorum.fetch.snapshot.max.bytes controller.quorum.fetch.timeout.ms
		controller.quorum.request.timeout.ms controller.quorum.retry.backoff.ms
		controller.socket.timeout.ms
		delete.records.purgatory.purge.interval.requests fetch.purgatory.purge.interval.requests
		group.coordinator.append.linger.ms group.coordinator.background.threads group.coordinator.threads
		initial.broker.registration.timeout.ms kafka.metrics.polling.interval.secs metadata.log.segment.bytes
		metadata.max.idle.interval.ms metrics.num.samples num.replica.alter.log.dirs.threads
		producer.purgatory.purge.interval.requests remote.log.manager.copy.quota.window.num
		remote.log.manager.copy.quota.window.size.seconds remote.log.manager.fetch.quota.window.num
		remote.log.manager.fetch.quota.window.size.seconds remote.log.manager.thread.pool.size
		remote.log.metadata.custom.metadata.max.bytes remote.log.reader.max.pending.tasks
		replica.socket.receive.buffer.bytes replica.socket.timeout.ms replication.quota.window.num
		replication.quota.window.size.seconds sasl.login.connect.timeout.ms sasl.login.read.timeout.ms
		sasl.oauthbearer.assertion.claim.exp.seconds sasl.oauthbearer.assertion.claim.nbf.seconds
		share.coordinator.append.linger.ms
		share.coordinator.load.buffer.size share.coordinator.state.topic.compression.codec share.coordinator.threads
		share.fetch.purgatory.purge.interval.requests transaction.abort.timed.out.transaction.cleanup.interval.ms
		transaction.state.log.load.buffer.size`),
	unusedRows(ReadOnly, Long, `
		metadata.log.max.record.bytes.between.snapshots metadata.log.max.snapshot.interval.ms metadata.log.segment.ms
		metadata.max.retention.bytes metadata.max.retention.ms metrics.sample.window.ms queued.max.request.bytes
		remote.log.manager.task.interval.ms sasl.login.retry.backoff.max.ms sasl.login.retry.backoff.ms
		sasl.oauthbearer.jwks.endpoint.retry.backoff.max.ms
		sasl.oauthbearer.jwks.endpoint.retry.backoff.ms socket.connection.setup.timeout.max.ms
		socket.connection.setup.timeout.ms`),
	unusedRows(ReadOnly, List, `
		early.start.listeners group.share.assignors kafka.metrics.reporters`),
	unusedRows(ReadOnly, Class, `
		group.streams.topology.description.plugin.class
		sasl.oauthbearer.jwt.retriever.class`),
	unusedRows(ReadOnly, Password, `
		sasl.oauthbearer.assertion.private.key.passphrase
		sasl.oauthbearer.client.credentials.client.secret`),

	// The container images of Apache and Confluent copy the variables of their secrets directory into the file.
	unusedRows(ReadOnly, Password, `
		ssl.keystore.filename ssl.keystore.credentials ssl.key.credentials ssl.truststore.filename ssl.truststore.credentials`),

	// Configs of older Kafka versions.
	unusedRows(ReadOnly, String, `
		inter.broker.protocol.version log.message.format.version log.message.timestamp.difference.max.ms
		log.message.downconversion.enable reserved.broker.max.id broker.id.generation.enable`),
	unusedRows(ReadOnly, Password, `
		password.encoder.secret`),
)

// pluginPrefixes begin the names of configs that Kafka passes to plugins or no longer uses. Any name may follow.
var pluginPrefixes = []string{
	providersKey + ".", "rlmm.config.", "rsm.config.", "remote.log.metadata.", "metrics.context.", "metrics.jmx.",
	"zookeeper.", "confluent.",
}

// unusedRows returns a row without effect for each of the whitespace-separated names.
func unusedRows(mode Dynamic, typ Type, names string) (rows []Option) {
	for name := range strings.FieldsSeq(names) {
		rows = append(rows, unusedRow(mode, typ, name))
	}
	return rows
}

func unusedRow(mode Dynamic, typ Type, name string) Option {
	return Option{Name: name, Type: typ, Null: true, Dynamic: mode, Unused: true, Unlisted: true,
		Doc: "Accepted for compatibility with Kafka."}
}

// prefixedOption builds the row of a config whose name is not fixed: a plugin's config or a per-listener override. It
// returns nil for any other name.
func (t *Table) prefixedOption(name string) *Option {
	if slices.ContainsFunc(pluginPrefixes, func(p string) bool { return strings.HasPrefix(name, p) }) {
		// Like Kafka, treat a value of unknown type as a secret.
		o := unusedRow(ClusterWide, Password, name)
		o.Unused = !strings.HasPrefix(name, providersKey+".")
		o.StartupOnly = !o.Unused
		return &o
	}
	rest, ok := strings.CutPrefix(name, listenerPrefix)
	if !ok {
		return nil
	}
	for skipped := range 2 { // skip the listener name, then an optional SASL mechanism
		_, rest, _ = strings.Cut(rest, ".")
		if base := t.Broker.byName[rest]; base != nil {
			o := unusedRow(PerBroker, base.Type, name)
			o.Bounds = base.Bounds
			if base.Prefixable {
				o.Prefixable, o.Unused, o.StartupOnly, o.Doc = true, base.Unused, base.StartupOnly, base.Doc
			}
			if skipped == 0 && (rest == maxConnectionsKey || rest == connectionRateKey) && name == strings.ToLower(name) {
				o.Unused, o.Doc = false, "The limit "+rest+" for one listener. The broker's limit applies too."
			}
			if base.Dynamic == ClusterWide {
				o.Dynamic = ClusterWide
			}
			return &o
		}
	}
	return nil
}
