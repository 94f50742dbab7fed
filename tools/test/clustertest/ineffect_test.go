//go:build long

package clustertest

import (
	"cmp"
	"fmt"
	"maps"
	"math"
	"net/netip"
	"reflect"
	"strconv"
	"strings"
	"time"

	"millrace/broker"
	"millrace/broker/base/config"
	"millrace/broker/feature/queue/queueconfig"
	"millrace/broker/feature/schema/schemaconfig"
	"millrace/broker/feature/tier/state"
	"millrace/broker/feature/tier/tierconfig"
	"millrace/broker/meta"
	"millrace/broker/security/quota"
	"millrace/net/sasl"
	"millrace/net/server"
	"millrace/net/tlsconf"
	"millrace/replication"
	"millrace/segment"
	"millrace/segment/batch"
	"millrace/segment/compact"
)

// applied holds the values in effect, by config. Each is the copy that the running component keeps, or the field of the image if
// the component reads that at each use. configs_test.go compares them with DescribeConfigs.
type applied map[string]any

// notInUse is the value of a config whose component does not run, or which another config overrides.
type notInUse struct{}

func usedIf(used bool, v any) any {
	if !used {
		return notInUse{}
	}
	return v
}

// spellings are the equivalent ways to describe one value.
type spellings []any

// orSpecial allows a special value, such as 0 for "one per core", if v is what that stands for.
func orSpecial(v any, standsForIt bool, special any) any {
	if standsForIt {
		return spellings{v, special}
	}
	return v
}

// chosen is a list or a choice that a component keeps as booleans.
type chosen map[string]bool

// fieldAt follows a path of fields, indexes and keys. The fields need not be exported.
func fieldAt(root any, path string) any {
	exported := func(v reflect.Value) reflect.Value { return reflect.NewAt(v.Type(), v.Addr().UnsafePointer()) }
	v := reflect.ValueOf(root)
	for name := range strings.SplitSeq(path, ".") {
		if strings.HasPrefix(v.Type().String(), "atomic.Pointer[") {
			v = exported(v).MethodByName("Load").Call(nil)[0]
		}
		for v.Kind() == reflect.Pointer || v.Kind() == reflect.Interface {
			v = v.Elem()
		}
		switch v.Kind() {
		case reflect.Slice, reflect.Array:
			i, _ := strconv.Atoi(name)
			v = v.Index(i)
		case reflect.Map:
			v = v.MapIndex(reflect.ValueOf(name))
		case reflect.Struct:
			v = v.FieldByName(name)
		}
		if !v.IsValid() {
			panic("no " + name + " in the path " + path)
		}
	}
	return exported(v).Elem().Interface()
}

// appliedByNode leaves out the defaults and the limits of topics and groups.
func appliedByNode(b *broker.Broker, im *meta.Image) applied {
	all := applied{}
	for _, part := range []func(*broker.Broker, *meta.Image) applied{
		appliedByServer, appliedByQuotas, appliedByStorage, appliedByCluster, appliedByCoordinators, appliedBySecurity, appliedAtStart,
	} {
		maps.Copy(all, part(b, im))
	}
	return all
}

func appliedByServer(b *broker.Broker, im *meta.Image) applied {
	c, o := im.Config, fieldAt(b, "server.o").(server.Options)
	var listeners, advertised, overrides []string
	for _, l := range o.Listeners {
		listeners = append(listeners, fmt.Sprintf("%s://%s:%d", l.Name, l.Host, l.Port))
		if int(l.AdvertisedPort) != l.Port {
			advertised = append(advertised, fmt.Sprintf("%s://%s:%d", l.Name, l.AdvertisedHost, l.AdvertisedPort))
		}
	}
	if c.Cluster.ControllerListener != "" {
		listeners = append(listeners, c.Cluster.ControllerListenerName+"://"+c.Cluster.ControllerListener)
	}
	for address := range c.MaxConnectionsOf {
		_, most := o.Limits(address)
		overrides = append(overrides, fmt.Sprintf("%s:%d", address, most))
	}
	connections, perIP := o.Limits(netip.Addr{})
	if o.MaxConnMemory > 0 {
		connections = min(connections, o.MaxClients, int(o.MaxConnMemory/server.PlainConnBytes))
	}
	return applied{
		"listeners":                                 listeners,
		"advertised.listeners":                      advertised,
		"net.event.loops":                           orSpecial(o.Loops, c.EventLoops == 0, 0),
		"socket.request.max.bytes":                  o.MaxFrameBytes,
		"sasl.server.max.receive.size":              o.MaxLoginBytes,
		"connections.max.idle.ms":                   o.MaxIdle,
		"max.connections":                           connections,
		"max.connections.per.ip":                    perIP,
		"max.connections.per.ip.overrides":          overrides,
		"fetch.max.bytes":                           c.FetchMaxBytes,
		"max.request.partition.size.limit":          c.MaxRequestPartitionSize,
		"telemetry.max.bytes":                       c.TelemetryMaxBytes,
		"telemetry.max.series":                      c.TelemetryMaxSeries,
		"schema.registry.listener":                  fieldAt(b, "features.0.service.opts.Config.Listener"),
		"max.incremental.fetch.session.cache.slots": fieldAt(b, "data.sessions.maxSlots"),
		"connection.failed.authentication.delay.ms": fieldAt(b, "logins.FailureDelay"),
	}
}

func appliedByQuotas(b *broker.Broker, im *meta.Image) applied {
	burst := func(k quota.Kind) time.Duration {
		return fieldAt(b, fmt.Sprintf("quotas.ledgers.%d.burst", k)).(time.Duration)
	}
	c := im.Config
	leader, follower := c.LeaderThrottledRate, c.FollowerRate(im.DynamicConfigs().PerBroker)
	all := applied{
		"quota.burst.ms":                                 burst(quota.Produce),
		"max.connection.creation.rate":                   cmp.Or(int64(fieldAt(b, "quotas.rules.connects.rate").(float64)), math.MaxInt32),
		"leader.replication.throttled.rate":              orSpecial(leader, leader == config.NoRate, math.MaxInt64),
		"follower.replication.throttled.rate":            orSpecial(follower, follower == config.NoRate, math.MaxInt64),
		"reassignment.throttled.rate":                    c.ReassignmentRate,
		"replica.alter.log.dirs.io.max.bytes.per.second": c.AlterLogDirsBytesPerSecond,
	}
	for prefix, kind := range map[string]quota.Kind{"quota.window.": quota.BrokerConnects, "controller.quota.window.": quota.Mutation} {
		product := int64(burst(kind) / time.Second)
		all[prefix+"num"], all[prefix+"size.seconds"] = product/c.Configured(prefix+"size.seconds"), product/c.Configured(prefix+"num")
	}
	return all
}

func appliedByStorage(b *broker.Broker, im *meta.Image) applied {
	dir, metadata := fieldAt(b, "dirs.Opened.0.opts").(segment.DirOptions), fieldAt(b, "dirs.Metadata.opts.Path")
	cleaner := fieldAt(b, "cleaner.opts.Config").(func() compact.Config)()
	store, backups := fieldAt(b, "features.1.service.opts.Config").(tierconfig.Store), tierconfig.StoreOf(im.Config)
	return applied{
		"log.dirs":                                      dir.Path,
		"log.dir":                                       usedIf(!im.Config.IsSet("log.dirs"), dir.Path),
		"metadata.log.dir":                              orSpecial(metadata, metadata == dir.Path, ""),
		"cordoned.log.dirs":                             im.Config.Cordoned,
		"log.slab.bytes":                                fieldAt(b, "dirs.Opened.0.pool.budget"),
		"log.cache.bytes":                               fieldAt(b, "memory.Cache"),
		"log.journal.file.bytes":                        dir.JournalBytes,
		"log.engine":                                    dir.Engine,
		"log.io":                                        dir.IO,
		"log.commit":                                    dir.Commit,
		"log.retention.check.interval.ms":               dir.RetentionCheckInterval,
		"num.recovery.threads.per.data.dir":             dir.RecoveryThreads,
		"log.scrub.bytes.per.second":                    dir.ScrubBytesPerSecond,
		"log.scrub.interval.ms":                         dir.ScrubInterval,
		"log.stall.timeout.ms":                          dir.StallTimeout,
		"log.cleaner.enable":                            fieldAt(b, "cleaner").(*compact.Cleaner) != nil,
		"log.cleaner.threads":                           cleaner.Threads,
		"log.cleaner.dedupe.buffer.size":                cleaner.DedupeBufferBytes,
		"log.cleaner.io.buffer.size":                    cleaner.IOBufferBytes,
		"log.cleaner.io.buffer.load.factor":             cleaner.LoadFactor,
		"log.cleaner.io.max.bytes.per.second":           cleaner.MaxBytesPerSecond,
		"log.cleaner.backoff.ms":                        time.Duration(cleaner.BackoffMs) * time.Millisecond,
		"remote.storage.url":                            store.URL,
		"remote.storage.key.file":                       store.KeyFile,
		"backup.interval.ms":                            backups.BackupInterval,
		"backup.retention.ms":                           backups.BackupRetentionMs,
		"replica.high.watermark.checkpoint.interval.ms": dir.HighWatermarkCheckpointInterval,
	}
}

func appliedByCluster(b *broker.Broker, im *meta.Image) applied {
	own, shared, balance, tokens := b.Config().Cluster, im.Config.Cluster, im.Config.Balance, im.Config.DelegationTokens()
	node, listener := fieldAt(b, "replicas.node.opts").(replication.NodeOptions), fieldAt(b, "nodeAuth.broker.listener").(string)
	return applied{
		"node.id":                                   node.ID,
		"broker.id":                                 node.ID,
		"broker.rack":                               im.Config.Rack,
		config.ClusterIDKey:                         orSpecial(im.ClusterID, !im.Config.IsSet(config.ClusterIDKey), ""),
		"process.roles":                             chosen{"broker": own.IsBroker, "controller": own.IsController},
		"controller.listener.names":                 own.ControllerListenerName,
		"controller.quorum.voters":                  orSpecial(own.Voters, own.Standalone(), ""),
		"controller.quorum.bootstrap.servers":       own.Join,
		"controller.quorum.auto.join.enable":        own.AutoJoin,
		"inter.broker.listener.name":                orSpecial(listener, listener == "PLAINTEXT", ""),
		"security.inter.broker.protocol":            b.Config().ProtocolOf(listener),
		"node.security.migration":                   own.SecurityMigration,
		"controlled.shutdown.enable":                own.ControlledShutdown,
		"broker.heartbeat.interval.ms":              fieldAt(b, "transport.opts.Cluster.HeartbeatInterval"),
		"broker.session.timeout.ms":                 fieldAt(b, "client.lease.state.session"),
		"replica.lag.time.max.ms":                   node.Timeouts.MaxLag,
		"replica.fetch.compression":                 node.Compression,
		"replica.selector.class":                    chosen{config.LeaderSelector: !shared.RackAwareReads},
		"num.partitions":                            len(im.Topic("defaults").Partitions),
		"default.replication.factor":                im.Topic("defaults").ReplicationFactor(),
		"auto.create.topics.enable":                 im.Config.AutoCreateTopics,
		"delete.topic.enable":                       im.DeletesTopics(),
		"auto.leader.rebalance.enable":              shared.AutoLeaderRebalance,
		"leader.imbalance.check.interval.seconds":   int64(shared.LeaderImbalanceCheckInterval / time.Second),
		"cluster.balance.auto":                      balance.Auto,
		"cluster.balance.auto.interval.ms":          balance.AutoInterval,
		"cluster.balance.broker.wait.ms":            balance.BrokerWait,
		"cluster.balance.max.moves.per.broker":      balance.MaxMovesPerBroker,
		"cluster.balance.requested":                 balance.Requested,
		"cluster.draining.brokers":                  balance.Draining,
		"cluster.maintenance.brokers":               balance.Maintenance,
		"delegation.token.max.lifetime.ms":          tokens.MaxLifetime,
		"delegation.token.expiry.time.ms":           tokens.Validity,
		"delegation.token.expiry.check.interval.ms": tokens.CheckInterval,
	}
}

// stateTopics has the topics of the coordinators, by coordinator type, with the prefixes of their configs.
var stateTopics = []struct{ name, prefix string }{
	{meta.ConsumerOffsets, "offsets.topic."}, {meta.TransactionState, "transaction.state.log."},
	{meta.ShareGroupState, "share.coordinator.state.topic."},
}

func appliedByCoordinators(b *broker.Broker, im *meta.Image) applied {
	classic, groups := fieldAt(b, "groups.opts.Config").(config.GroupCoordinator), im.Config.Groups
	txn := fieldAt(b, "transactions.opts.Config").(config.Transactions)
	share := fieldAt(b, "shareCoordinator.opts.Config").(config.ShareState)
	up, down := groups.MigrationUpgrade, groups.MigrationDowngrade
	migration := chosen{"bidirectional": up && down, "upgrade": up && !down, "downgrade": down && !up, "disabled": !up && !down}
	protocols := chosen{"classic": true, "consumer": groups.ConsumerProtocol, "streams": groups.StreamsProtocol}
	all := applied{
		"group.coordinator.max.bytes":           fieldAt(b, "groups.memoryLedger.Size"),
		"group.max.groups":                      fieldAt(b, "groups.groupLedger.Size"),
		"group.min.session.timeout.ms":          classic.MinSessionTimeoutMs,
		"group.max.session.timeout.ms":          classic.MaxSessionTimeoutMs,
		"group.max.size":                        classic.MaxSize,
		"group.initial.rebalance.delay.ms":      classic.InitialRebalanceDelayMs,
		"offsets.retention.minutes":             classic.OffsetsRetentionMinutes,
		"offsets.retention.check.interval.ms":   classic.RetentionCheckMs,
		"offset.metadata.max.bytes":             min(classic.MetadataMaxBytes, math.MaxInt16),
		"offsets.commit.timeout.ms":             classic.CommitTimeoutMs,
		"group.coordinator.rebalance.protocols": protocols,
		"group.consumer.migration.policy":       migration,
		"group.consumer.assignors":              groups.ConsumerAssignors,
		"group.consumer.max.size":               groups.ConsumerMaxSize,
		"group.share.max.size":                  groups.ShareMaxSize,
		"group.streams.max.size":                groups.StreamsMaxSize,
		"group.share.max.share.sessions":        groups.MaxShareSessions,
		"transactional.ids.max.bytes":           fieldAt(b, "transactions.idBytes.Size"),
		"transaction.max.timeout.ms":            txn.MaxTimeoutMs,
		"transactional.id.expiration.ms":        txn.IDExpirationMs,
		"share.coordinator.state.max.bytes":     fieldAt(b, "shareCoordinator.bytes.Size"),
		"share.coordinator.write.timeout.ms":    share.WriteTimeout,

		"group.consumer.regex.refresh.interval.ms":                   groups.RegexRefreshInterval,
		"errors.deadletterqueue.topic.name.prefix":                   groups.DeadLetterPrefix,
		"errors.deadletterqueue.auto.create.topics.enable":           groups.DeadLetterAutoCreate,
		"transaction.partition.verification.enable":                  im.Config.VerifyTransactions,
		"transaction.remove.expired.transaction.cleanup.interval.ms": txn.ExpirationCheckInterval,
		"share.coordinator.snapshot.update.records.per.snapshot":     share.UpdatesPerSnapshot,
		"share.coordinator.state.topic.prune.interval.ms":            share.PruneInterval,
	}
	for _, x := range stateTopics {
		t := im.Topic(x.name)
		first := t.PartitionState(0)
		all[x.prefix+"num.partitions"], all[x.prefix+"replication.factor"] = len(t.Partitions), len(first.Replicas)
		all[x.prefix+"segment.bytes"], all[x.prefix+"min.isr"] = t.Config.SegmentBytes, first.EffectiveMinISR()
	}
	return all
}

// appliedBySecurity reads the authorizer and the listener of secureWithOAuth, if the node has them.
func appliedBySecurity(b *broker.Broker, _ *meta.Image) applied {
	secured := !reflect.ValueOf(fieldAt(b, "authorizer")).IsNil()
	tls, logins, acls := tlsconf.Settings{}, sasl.Options{}, config.Authorization{}
	tokens, mechanisms := sasl.OAuthOptions{}, map[string]string{}
	if secured {
		tls, acls = fieldAt(b, "tls.byName.INTERNAL.settings").(tlsconf.Settings), fieldAt(b, "authorizer.config").(config.Authorization)
		logins = fieldAt(b, "logins.authenticators.INTERNAL.o").(sasl.Options)
		tokens = fieldAt(b, "logins.authenticators.INTERNAL.oauth.o").(sasl.OAuthOptions)
		for _, to := range []string{"broker", "controller"} {
			mechanisms[to] = fieldAt(b, "nodeAuth."+to+".credentials.Login").(interface{ Name() string }).Name()
		}
	}
	all := applied{
		"super.users":                               strings.Join(acls.SuperUsers, ";"),
		"allow.everyone.if.no.acl.found":            acls.AllowIfNoACL,
		"ssl.keystore.location":                     tls.Keystore.Location,
		"ssl.keystore.key.location":                 tls.KeyLocation,
		"ssl.truststore.location":                   tls.Truststore.Location,
		"ssl.client.auth":                           tls.ClientAuth,
		"ssl.enabled.protocols":                     tls.Protocols,
		"ssl.cipher.suites":                         tls.CipherSuites,
		"ssl.endpoint.identification.algorithm":     chosen{"https": !tls.SkipHostnameCheck},
		"ssl.principal.mapping.rules":               cmp.Or(tls.PrincipalRules, "DEFAULT"),
		"sasl.enabled.mechanisms":                   logins.Mechanisms,
		"sasl.mechanism.inter.broker.protocol":      mechanisms["broker"],
		"sasl.mechanism.controller.protocol":        mechanisms["controller"],
		"connections.max.reauth.ms":                 logins.MaxSession[sasl.Plain],
		"sasl.oauthbearer.jwks.endpoint.url":        tokens.KeysURL,
		"sasl.oauthbearer.jwks.endpoint.refresh.ms": tokens.KeysRefresh,
		"sasl.oauthbearer.expected.issuer":          tokens.Issuer,
		"sasl.oauthbearer.expected.audience":        tokens.Audiences,
		"sasl.oauthbearer.sub.claim.name":           tokens.SubjectClaim,
		"sasl.oauthbearer.roles.claim.name":         tokens.RolesClaim,
		"sasl.oauthbearer.clock.skew.seconds":       int64(tokens.ClockSkew / time.Second),
	}
	for name, v := range all {
		all[name] = usedIf(secured, v)
	}
	all["authorizer.class.name"] = chosen{config.StandardAuthorizer: secured}
	return all
}

// appliedAtStart has what the start reads of the configs that end up in closures, only permit something, or need a Kerberos server.
func appliedAtStart(b *broker.Broker, _ *meta.Image) applied {
	c := b.Config()
	all := applied{
		"http.listen":                   c.HTTPAddr,
		"http.ssl.enable":               c.HTTPUsesTLS(),
		"http.console.enable":           c.HTTPServesConsole(),
		"http.api.enable":               c.HTTPServesAPI(),
		"http.public.url":               c.HTTPPublicURL(),
		"http.trusted.proxies":          c.HTTPTrustedProxies(),
		"http.oidc.issuer.url":          c.OIDC().Token.Issuer,
		"http.oidc.client.id":           c.OIDC().ClientID,
		"http.oidc.scopes":              c.OIDC().Scopes,
		"http.oidc.truststore.location": c.OIDC().Token.KeysTLS.Truststore.Location,
		"logger.format":                 chosen{"json": c.LogsJSON(), "text": !c.LogsJSON()},
		"audit.log.file":                c.Audit.File,
		"audit.log.topic.enable":        c.Audit.Topic,
		"audit.log.topic.retention.ms":  c.Audit.TopicOverrides()["retention.ms"],
	}
	for name := range strings.FieldsSeq(`http.allowed.hosts listener.security.protocol.map config.providers
		ssl.keystore.type ssl.truststore.type sasl.kerberos.service.name sasl.kerberos.principal.to.local.rules sasl.kerberos.krb5.conf
		sasl.server.callback.handler.class sasl.oauthbearer.allow.unverified.issuer sasl.oauthbearer.allow.unverified.audience`) {
		all[name] = c.Parsed(name)
	}
	return all
}

func appliedByReplica(b *broker.Broker, im *meta.Image, t *meta.Topic, p *replication.Partition) applied {
	c, log, replica := t.Config, p.Log().Config(), p.State()
	queue, tier := queueconfig.Of(c), tierconfig.Of(c)
	levels, levelNames := cmp.Or(config.Attached[schemaconfig.Levels](c), &schemaconfig.Levels{}), []string{"none", "id", "full"}
	total, tiered := log, state.Copies(t)
	if tiered { // the log has only the local retention
		total.RetentionMs, total.RetentionBytes, total.DeleteByRetention = c.RetentionMs, c.RetentionBytes, c.Delete
	}
	decompressed := int(c.MaxDecompressedBytes)
	if fieldAt(b, "memory.Connections") != int64(0) {
		decompressed = min(decompressed, fieldAt(b, "data.opts.Checker.MaxDecompressedBytes").(int))
	}
	features := chosen{}
	for i, name := range queueconfig.FeatureNames {
		features[name] = queue.Features.Has(1 << i)
	}
	delays, durabilities := features["delay"], []string{segment.Flush: "flush", segment.Replicated: "replicated", segment.Async: "async"}
	return applied{
		"cleanup.policy":            chosen{"compact": log.Compact, "delete": total.DeleteByRetention},
		"retention.ms":              total.RetentionMs,
		"retention.bytes":           total.RetentionBytes,
		"local.retention.ms":        usedIf(tiered, orSpecial(log.RetentionMs, log.RetentionMs == c.RetentionMs, -2)),
		"local.retention.bytes":     usedIf(tiered, orSpecial(log.RetentionBytes, log.RetentionBytes == c.RetentionBytes, -2)),
		"segment.bytes":             log.SegmentBytes,
		"segment.ms":                log.SegmentMs,
		"segment.jitter.ms":         log.SegmentJitterMs,
		"segment.index.bytes":       log.SegmentIndexBytes,
		"index.interval.bytes":      log.IndexIntervalBytes,
		"preallocate":               log.Preallocate,
		"durability":                durabilities[log.Durability],
		"flush.messages":            log.FlushMessages,
		"file.delete.delay.ms":      log.FileDeleteDelayMs,
		"delete.retention.ms":       log.DeleteRetentionMs,
		"min.compaction.lag.ms":     log.MinCompactionLagMs,
		"max.compaction.lag.ms":     log.MaxCompactionLagMs,
		"min.cleanable.dirty.ratio": log.MinDirtyRatio,
		"producer.id.expiration.ms": log.ProducerExpirationMs,
		"compression.type":          c.CompressionType,
		"compression.gzip.level":    log.CompressionLevels[batch.Gzip],
		"compression.lz4.level":     log.CompressionLevels[batch.LZ4],
		"compression.zstd.level":    log.CompressionLevels[batch.Zstd],

		"max.message.bytes":                       min(int64(c.MaxMessageBytes), im.MaxBatchBytes()),
		"max.decompressed.message.bytes":          decompressed,
		"message.timestamp.type":                  chosen{"LogAppendTime": c.LogAppendTime, "CreateTime": !c.LogAppendTime},
		"message.timestamp.before.max.ms":         c.TimestampBeforeMaxMs,
		"message.timestamp.after.max.ms":          c.TimestampAfterMaxMs,
		"min.insync.replicas":                     replica.EffectiveMinISR(),
		"unclean.leader.election.enable":          replica.UncleanElection,
		"leader.replication.throttled.replicas":   chosen{"0:1": c.LeaderThrottled.Contains(0, 1)},
		"follower.replication.throttled.replicas": chosen{"0:2": c.FollowerThrottled.Contains(0, 2)},
		"errors.deadletterqueue.group.enable":     log.DeadLetters,

		"read.only":                    log.Refusal.Err != nil,
		"read.only.by":                 chosen{"someone": log.Refusal.Err != nil && t.Overrides["read.only"] != "true"},
		"mirror.name":                  c.CopiedBy,
		"mirror.promoting":             c.CopyEnding,
		"remote.storage.enable":        state.IsTiered(t),
		"remote.copy.lag.ms":           usedIf(tiered, tier.CopyLagMs),
		"remote.copy.lag.bytes":        usedIf(tiered, tier.CopyLagBytes),
		"remote.log.copy.disable":      tier.CopyDisabled,
		"remote.log.delete.on.disable": tier.DeleteOnDisable,
		"schema.validation.key":        levelNames[levels.Key],
		"schema.validation.value":      levelNames[levels.Value],
		"queue.features":               features,
		"queue.max.bytes":              log.AppendLimit.Bytes,
		"queue.delay.max.ms":           usedIf(delays, queue.MaxDelayMs),
		"queue.delay.used":             usedIf(!delays, log.CopiesRecords),
		"queue.index.header":           queue.IndexHeader,
		"message.ttl.ms":               queue.MessageTTLMs,
		"retention.consumed.groups":    c.ConsumedGroups,
		"view.source":                  c.ViewSource,
		"view.filter":                  queue.ViewFilter,
	}
}

func appliedByGroup(g *config.Group) applied {
	share, streams := g.Share, g.Streams
	all := applied{
		"exclusive":                          g.Exclusive,
		"share.delivery.count.limit":         share.DeliveryCountLimit,
		"share.partition.max.record.locks":   share.MaxRecordLocks,
		"share.record.lock.duration.ms":      share.RecordLockDuration,
		"share.auto.offset.reset":            []string{"latest", "earliest"}[share.OffsetReset.Kind],
		"share.isolation.level":              chosen{"read_committed": share.ReadCommitted, "read_uncommitted": !share.ReadCommitted},
		"share.renew.acknowledge.enable":     share.RenewEnabled,
		"share.filter":                       share.Filter,
		"share.ordered":                      chosen{"key": share.Ordered, "none": !share.Ordered},
		"share.retry.backoff.ms":             share.RetryBackoff,
		"share.retry.backoff.max.ms":         share.RetryBackoffMax,
		"share.retry.backoff.multiplier":     share.RetryBackoffMultiplier,
		"streams.initial.rebalance.delay.ms": streams.InitialRebalanceDelay,
		"streams.num.standby.replicas":       streams.StandbyReplicas,
		"streams.task.offset.interval.ms":    streams.TaskOffsetInterval,
		"streams.acceptable.recovery.lag":    streams.AcceptableRecoveryLag,
		"streams.rack.aware.assignment.tags": streams.RackAwareTags,
		"streams.assignor.name":              "sticky", // there is no other

		"errors.deadletterqueue.topic.name":          share.DeadLetterTopic,
		"errors.deadletterqueue.copy.record.enable":  share.DeadLetterCopyRecord,
		"errors.deadletterqueue.copy.headers.enable": share.DeadLetterCopyHeaders,
		"errors.deadletterqueue.expired.enable":      share.DeadLetterExpired,
	}
	heartbeats := map[string]config.Heartbeats{"consumer.": g.Consumer, "share.": share.Heartbeats, "streams.": streams.Heartbeats}
	for protocol, h := range heartbeats {
		all[protocol+"session.timeout.ms"], all[protocol+"heartbeat.interval.ms"] = h.SessionTimeout, h.HeartbeatInterval
		all[protocol+"assignment.interval.ms"] = h.AssignmentInterval
	}
	return all
}

// addDefaults adds the broker configs from which a topic or a group without overrides has got the values in plain.
func (all applied) addDefaults(c *config.Broker, rows config.Rows, plain applied) {
	for _, o := range rows.Options {
		overridden := false
		for _, s := range o.Synonyms {
			v := plain[o.Name]
			if ms, isNumber := v.(int64); isNumber && s.Unit > 0 {
				v = ms / s.Unit
			}
			hasValue := c.Parsed(s.Name) != nil
			all[s.Name], overridden = usedIf(hasValue && !overridden, v), overridden || hasValue
		}
	}
}

// addGroupLimits adds the broker configs that limit those of groups: the values that a group with extreme overrides gets.
func (all applied) addGroupLimits(c *config.Broker) {
	for _, o := range c.Table().Group.Options {
		with := func(n int) any {
			return appliedByGroup(c.ResolveGroup(map[string]string{o.Name: strconv.Itoa(n)}))[o.Name]
		}
		if o.Max != "" {
			all[o.Max] = with(math.MaxInt32)
		}
		if o.Min != "" {
			lowest := 0
			for o.Bounds(o, int64(lowest)) != nil {
				lowest++
			}
			all[o.Min] = with(lowest)
		}
	}
}
