package broker

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/broker/dispatch/cost"
	"millrace/broker/security"
	"millrace/broker/security/access"
	"millrace/net/sasl"
	"millrace/net/server"
)

// maxAPIKey is the highest API key that the table can hold.
const maxAPIKey = 94

// api is one row of the API table: a key, the supported versions, an authorization rule, a cost bound and a handler.
// Exactly one of hot and control is set.
type api struct {
	key, min, max int16

	// rule is applied before control. Calls between brokers do not pass it.
	rule access.Rule

	// bound is applied before rule. The decoders of hot rows apply theirs.
	bound cost.Bound

	// hot begins a Produce or Fetch request. It is first called on the event loop with wait false, and must not block.
	// If it returns false, possibly with part of the work done, it is called again with wait true on the connection's
	// goroutine, after the connection's earlier requests.
	hot func(r *server.Request, wait bool) bool

	// control handles any other request on the connection's goroutine, in arrival order. It may block, and may reply
	// later from any goroutine.
	control func(r *server.Request, req kmsg.Request, reply func(kmsg.Response))

	// async is the handler of a row that asyncAPI or syncAPI has made, or the one for brokers of a hot row. Unlike
	// control, it needs no client connection.
	async func(server.Client, kmsg.Request, func(kmsg.Response))

	// betweenBrokers means that brokers may also call async, through package call.
	betweenBrokers bool

	// readOnly means that the request has no side effects, so it is skipped if its connection has closed.
	readOnly bool
}

// syncAPI returns a row for a handler that returns its response.
func syncAPI[Req kmsg.Request, Resp kmsg.Response](key kmsg.Key, min, max int16, rule access.Rule, f func(server.Client, Req) Resp) *api {
	return asyncAPI(key, min, max, rule, func(c server.Client, req Req, reply func(Resp)) { reply(f(c, req)) })
}

// readOnly marks a row as free of side effects.
func readOnly(a *api) *api {
	a.readOnly = true
	return a
}

// asyncAPI returns a row for a handler that delivers its response through a callback.
func asyncAPI[Req kmsg.Request, Resp kmsg.Response](key kmsg.Key, min, max int16, rule access.Rule, f func(server.Client, Req, func(Resp))) *api {
	async := func(c server.Client, req kmsg.Request, reply func(kmsg.Response)) {
		f(c, req.(Req), func(resp Resp) { reply(resp) })
	}
	a := connectionAPI(key, min, max, rule, func(r *server.Request, req kmsg.Request, reply func(kmsg.Response)) {
		async(clientOf(r), req, reply)
	})
	a.async = async
	return a
}

// connectionAPI returns a row for a handler that needs the client's connection.
func connectionAPI(key kmsg.Key, min, max int16, rule access.Rule, f func(*server.Request, kmsg.Request, func(kmsg.Response))) *api {
	return &api{key: key.Int16(), min: min, max: max, rule: rule, control: f}
}

// betweenBrokers lets brokers call a row that asyncAPI or syncAPI has made. Its handler then gets a Client without a listener.
func betweenBrokers(a *api) *api {
	a.betweenBrokers = true
	return a
}

// hotAPI returns a row for a handler that starts on the event loop, and that authorizes the request itself.
func hotAPI(key kmsg.Key, min, max int16, f func(*server.Request, bool) bool) *api {
	return &api{key: key.Int16(), min: min, max: max, rule: access.InHandler, hot: f}
}

// table lists every API that the broker supports. ApiVersions advertises exactly these.
func (b *Broker) table(d *dispatcher) []*api {
	directions := b.directions()
	tokens := security.Tokens{Config: b.config, Image: b.meta.Image, Forward: b.forward}
	return []*api{
		b.produceAPI(3, 13).costs(cost.Records),
		hotAPI(kmsg.Fetch, 4, 18, b.data.BeginFetch).costs(cost.Partitions),
		betweenBrokers(readOnly(syncAPI(kmsg.ListOffsets, 1, 11, access.ListOffsets, b.data.ListOffsets))).costs(cost.Partitions.That(cost.Waits)),
		directions.guard(readOnly(syncAPI(kmsg.Metadata, 0, 13, access.Metadata, directions.metadata))).costs(cost.Partitions),
		asyncAPI(kmsg.OffsetCommit, 2, 10, access.OffsetCommit, b.groups.OffsetCommit).costs(cost.Topics.That(cost.Defers)),
		readOnly(betweenBrokers(asyncAPI(kmsg.OffsetFetch, 1, 10, access.OffsetFetch, b.groups.OffsetFetch))).costs(cost.Partitions),
		directions.guard(syncAPI(kmsg.FindCoordinator, 0, 6, access.FindCoordinator, b.findCoordinator)).costs(cost.Entities),
		asyncAPI(kmsg.JoinGroup, 0, 9, access.JoinGroup, b.groups.JoinGroup).costs(cost.Opaque),
		syncAPI(kmsg.Heartbeat, 0, 4, access.Heartbeat, b.groups.Heartbeat).costs(cost.Single),
		asyncAPI(kmsg.LeaveGroup, 0, 5, access.LeaveGroup, b.groups.LeaveGroup).costs(cost.Entities.That(cost.Defers)),
		asyncAPI(kmsg.SyncGroup, 0, 5, access.SyncGroup, b.groups.SyncGroup).costs(cost.Entities),
		readOnly(syncAPI(kmsg.DescribeGroups, 0, 6, access.DescribeGroups, b.groups.DescribeGroups)).costs(cost.Entities.That(cost.Lists)),
		readOnly(syncAPI(kmsg.ListGroups, 0, 5, access.ListGroups, b.groups.ListGroups)).costs(cost.Filter.That(cost.Lists)),
		syncAPI(kmsg.SASLHandshake, 0, sasl.MaxHandshakeVersion, access.Public, lateHandshake).costs(cost.Single),
		connectionAPI(kmsg.ApiVersions, 0, 5, access.Public, func(r *server.Request, req kmsg.Request, reply func(kmsg.Response)) {
			reply(d.apiVersions(r, req.(*kmsg.ApiVersionsRequest), b.admin))
		}).costs(cost.Single),
		b.forwardedAPI(kmsg.CreateTopics, 2, 7, access.CreateTopics).costs(cost.Topics.That(cost.Waits)),
		b.forwardedAPI(kmsg.DeleteTopics, 1, 6, access.DeleteTopics).costs(cost.Topics.That(cost.Waits)),
		syncAPI(kmsg.DeleteRecords, 0, 2, access.DeleteRecords, b.data.DeleteRecords).costs(cost.Partitions.That(cost.Waits)),
		directions.guard(asyncAPI(kmsg.InitProducerID, 0, 5, access.InitProducerID, b.transactions.InitProducerID)).costs(cost.Single),
		readOnly(syncAPI(kmsg.OffsetForLeaderEpoch, 2, 4, access.OffsetForLeaderEpoch, b.data.OffsetForLeaderEpoch)).costs(cost.Partitions),
		betweenBrokers(asyncAPI(kmsg.AddPartitionsToTxn, 0, 5, access.AddPartitionsToTxn, b.transactions.AddPartitionsToTxn)).costs(cost.Partitions.That(cost.Defers)),
		asyncAPI(kmsg.AddOffsetsToTxn, 0, 4, access.AddOffsetsToTxn, b.transactions.AddOffsetsToTxn).costs(cost.Single),
		asyncAPI(kmsg.EndTxn, 0, 5, access.EndTxn, b.transactions.EndTxn).costs(cost.Single),
		readOnly(syncAPI(kmsg.DescribeACLs, 1, 3, access.DescribeACLs, b.admin.DescribeACLs)).costs(cost.Filter.That(cost.Lists)),
		syncAPI(kmsg.CreateACLs, 1, 3, access.CreateACLs, b.alterACLs).costs(cost.Entities.That(cost.Waits)),
		syncAPI(kmsg.DeleteACLs, 1, 3, access.DeleteACLs, b.alterACLs).costs(cost.Entities.Collecting()),
		betweenBrokers(asyncAPI(kmsg.WriteTxnMarkers, 1, 2, access.WriteTxnMarkers, b.writeTxnMarkers)).costs(cost.Partitions.That(cost.Defers)),
		asyncAPI(kmsg.TxnOffsetCommit, 0, 6, access.TxnOffsetCommit, b.groups.TxnOffsetCommit).costs(cost.Topics.That(cost.Defers)),
		readOnly(syncAPI(kmsg.DescribeConfigs, 1, 4, access.DescribeConfigs, b.describeConfigs)).costs(cost.Partitions.That(cost.Waits)),
		b.forwardedAPI(kmsg.AlterConfigs, 0, 2, access.AlterConfigs).costs(cost.Topics.That(cost.Waits)),
		syncAPI(kmsg.AlterReplicaLogDirs, 1, 2, access.AlterReplicaLogDirs, b.data.AlterReplicaLogDirs).costs(cost.Partitions.That(cost.Waits)),
		readOnly(syncAPI(kmsg.DescribeLogDirs, 1, 5, access.DescribeLogDirs, b.admin.DescribeLogDirs)).costs(cost.Partitions.Collecting()),
		syncAPI(kmsg.SASLAuthenticate, 0, sasl.MaxAuthenticateVersion, access.Public, lateAuthenticate).costs(cost.Opaque),
		b.forwardedAPI(kmsg.CreatePartitions, 0, 3, access.CreatePartitions).costs(cost.Topics.That(cost.Waits)),
		syncAPI(kmsg.CreateDelegationToken, 1, 3, access.CreateDelegationToken, tokens.Create).costs(cost.Entities.That(cost.Waits)),
		syncAPI(kmsg.RenewDelegationToken, 1, 2, access.Public, tokens.Renew).costs(cost.Single.That(cost.Waits)),
		syncAPI(kmsg.ExpireDelegationToken, 1, 2, access.Public, tokens.Expire).costs(cost.Single.That(cost.Waits)),
		readOnly(syncAPI(kmsg.DescribeDelegationToken, 1, 3, access.DescribeDelegationToken, tokens.Describe)).costs(cost.Filter.That(cost.Lists)),
		asyncAPI(kmsg.DeleteGroups, 0, 3, access.DeleteGroups, b.groups.DeleteGroups).costs(cost.Entities.That(cost.Defers)),
		b.forwardedAPI(kmsg.ElectLeaders, 0, 2, access.ElectLeaders).costs(cost.Partitions.Collecting()),
		b.forwardedAPI(kmsg.IncrementalAlterConfigs, 0, 1, access.IncrementalAlterConfigs).costs(cost.Topics.That(cost.Waits)),
		b.forwardedAPI(kmsg.AlterPartitionAssignments, 0, 1, access.AlterPartitionAssignments).costs(cost.Replicas.That(cost.Waits)),
		readOnly(b.forwardedAPI(kmsg.ListPartitionReassignments, 0, 0, access.ListPartitionReassignments)).costs(cost.Partitions.Collecting()),
		asyncAPI(kmsg.OffsetDelete, 0, 0, access.OffsetDelete, b.groups.OffsetDelete).costs(cost.Partitions.That(cost.Defers)),
		readOnly(syncAPI(kmsg.DescribeClientQuotas, 0, 1, access.DescribeClientQuotas, b.describeClientQuotas)).costs(cost.Filter.That(cost.Lists)),
		b.forwardedAPI(kmsg.AlterClientQuotas, 0, 1, access.AlterClientQuotas).costs(cost.Entities.That(cost.Waits)),
		readOnly(syncAPI(kmsg.DescribeUserSCRAMCredentials, 0, 0, access.DescribeUserSCRAMCredentials, b.admin.DescribeUserScramCredentials)).costs(cost.Entities.That(cost.Lists)),
		b.forwardedAPI(kmsg.AlterUserSCRAMCredentials, 0, 0, access.AlterUserSCRAMCredentials).costs(cost.Entities.That(cost.Waits)),
		readOnly(b.forwardedAPI(kmsg.DescribeQuorum, 0, 2, access.DescribeQuorum)).costs(cost.Single.That(cost.Waits)),
		b.forwardedAPI(kmsg.UpdateFeatures, 0, 2, access.UpdateFeatures).costs(cost.Single.That(cost.Waits)),
		readOnly(syncAPI(kmsg.DescribeCluster, 0, 2, access.DescribeCluster, b.describeCluster)).costs(cost.Single),
		readOnly(syncAPI(kmsg.DescribeProducers, 0, 0, access.DescribeProducers, b.data.DescribeProducers)).costs(cost.Partitions.That(cost.Lists)),
		b.forwardedAPI(kmsg.UnregisterBroker, 0, 0, access.UnregisterBroker).costs(cost.Single.That(cost.Waits)),
		readOnly(syncAPI(kmsg.DescribeTransactions, 0, 0, access.DescribeTransactions, b.transactions.DescribeTransactions)).costs(cost.Entities.That(cost.Lists)),
		readOnly(syncAPI(kmsg.ListTransactions, 0, 2, access.ListTransactions, b.transactions.ListTransactions)).costs(cost.Entities.That(cost.Lists)),
		asyncAPI(kmsg.ConsumerGroupHeartbeat, 0, 1, access.ConsumerGroupHeartbeat, b.groups.ConsumerGroupHeartbeat).costs(cost.Partitions),
		readOnly(syncAPI(kmsg.ConsumerGroupDescribe, 0, 1, access.ConsumerGroupDescribe, b.groups.ConsumerGroupDescribe)).costs(cost.Entities.That(cost.Lists)),
		syncAPI(kmsg.GetTelemetrySubscriptions, 0, 0, access.Public, b.telemetry.GetTelemetrySubscriptions).costs(cost.Single),
		syncAPI(kmsg.PushTelemetry, 0, 0, access.Public, b.telemetry.PushTelemetry).costs(cost.Opaque.That(cost.Waits)),
		readOnly(syncAPI(kmsg.ListConfigResources, 0, 1, access.ListConfigResources, b.admin.ListConfigResources)).costs(cost.Filter.That(cost.Lists)),
		readOnly(syncAPI(kmsg.DescribeTopicPartitions, 0, 0, access.DescribeTopicPartitions, b.admin.DescribeTopicPartitions)).costs(cost.Topics.That(cost.Lists)),
		asyncAPI(kmsg.ShareGroupHeartbeat, 1, 1, access.ShareGroupHeartbeat, b.groups.ShareGroupHeartbeat).costs(cost.Topics),
		readOnly(syncAPI(kmsg.ShareGroupDescribe, 1, 1, access.ShareGroupDescribe, b.groups.ShareGroupDescribe)).costs(cost.Entities.That(cost.Lists)),
		b.shareFetchAPI(1, 2).costs(cost.Partitions),
		asyncAPI(kmsg.ShareAcknowledge, 1, 2, access.ShareAcknowledge, b.shares.ShareAcknowledge).costs(cost.Partitions.That(cost.Defers)),
		b.forwardedAPI(kmsg.AddRaftVoter, 0, 1, access.AddRaftVoter).costs(cost.Single.That(cost.Waits)),
		b.forwardedAPI(kmsg.RemoveRaftVoter, 0, 0, access.RemoveRaftVoter).costs(cost.Single.That(cost.Waits)),
		betweenBrokers(asyncAPI(kmsg.InitializeShareGroupState, 0, 0, access.InitializeShareGroupState, b.shareCoordinator.InitializeShareGroupState)).costs(cost.Partitions.That(cost.Defers)),
		betweenBrokers(asyncAPI(kmsg.ReadShareGroupState, 0, 0, access.ReadShareGroupState, b.shareCoordinator.ReadShareGroupState)).costs(cost.Partitions.That(cost.Defers)),
		betweenBrokers(asyncAPI(kmsg.WriteShareGroupState, 0, 1, access.WriteShareGroupState, b.shareCoordinator.WriteShareGroupState)).costs(cost.Partitions.That(cost.Defers)),
		betweenBrokers(asyncAPI(kmsg.DeleteShareGroupState, 0, 0, access.DeleteShareGroupState, b.shareCoordinator.DeleteShareGroupState)).costs(cost.Partitions.That(cost.Defers)),
		betweenBrokers(asyncAPI(kmsg.ReadShareGroupStateSummary, 0, 1, access.ReadShareGroupStateSummary, b.shareCoordinator.ReadShareGroupStateSummary)).costs(cost.Partitions.That(cost.Defers)),
		asyncAPI(kmsg.StreamsGroupHeartbeat, 0, 1, access.StreamsGroupHeartbeat, b.groups.StreamsGroupHeartbeat).costs(cost.Replicas),
		readOnly(syncAPI(kmsg.StreamsGroupDescribe, 0, 1, access.StreamsGroupDescribe, b.groups.StreamsGroupDescribe)).costs(cost.Entities.That(cost.Lists)),
		readOnly(syncAPI(kmsg.StreamsGroupTopologyDescriptionUpdate, 0, 0, access.StreamsGroupTopologyDescriptionUpdate, b.groups.StreamsGroupTopologyDescriptionUpdate)).costs(cost.Topics),
		blocking(betweenBrokers(readOnly(asyncAPI(kmsg.DescribeShareGroupOffsets, 0, 1, access.DescribeShareGroupOffsets, b.groups.DescribeShareGroupOffsets)))).costs(cost.Topics.Collecting()),
		asyncAPI(kmsg.AlterShareGroupOffsets, 0, 0, access.AlterShareGroupOffsets, b.groups.AlterShareGroupOffsets).costs(cost.Topics.That(cost.Defers)),
		asyncAPI(kmsg.DeleteShareGroupOffsets, 0, 0, access.DeleteShareGroupOffsets, b.groups.DeleteShareGroupOffsets).costs(cost.Topics.That(cost.Defers)),
		b.forwardedAPI(kmsg.UnregisterController, 0, 0, access.UnregisterController).costs(cost.Single.That(cost.Waits)),
	}
}
