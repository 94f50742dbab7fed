package broker

import (
	"millrace/broker/access"
	"millrace/net/sasl"
	"millrace/net/server"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// maxAPIKey is the highest API key that the table can hold.
const maxAPIKey = 94

// api is one row of the API table: a key, the supported versions, an authorization rule and a handler. Exactly one of hot
// and control is set.
type api struct {
	key, min, max int16

	// rule is applied before control. Calls between brokers do not pass it.
	rule access.Rule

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
		async(r.Client(), req, reply)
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
	return []*api{
		b.produceAPI(3, 13),
		hotAPI(kmsg.Fetch, 4, 18, b.data.BeginFetch),
		betweenBrokers(readOnly(syncAPI(kmsg.ListOffsets, 1, 11, access.ListOffsets, b.data.ListOffsets))),
		directions.guard(readOnly(syncAPI(kmsg.Metadata, 0, 13, access.Metadata, directions.metadata))),
		asyncAPI(kmsg.OffsetCommit, 2, 10, access.OffsetCommit, b.groups.OffsetCommit),
		readOnly(betweenBrokers(asyncAPI(kmsg.OffsetFetch, 1, 10, access.OffsetFetch, b.groups.OffsetFetch))),
		directions.guard(syncAPI(kmsg.FindCoordinator, 0, 6, access.FindCoordinator, b.findCoordinator)),
		asyncAPI(kmsg.JoinGroup, 0, 9, access.JoinGroup, b.groups.JoinGroup),
		syncAPI(kmsg.Heartbeat, 0, 4, access.Heartbeat, b.groups.Heartbeat),
		asyncAPI(kmsg.LeaveGroup, 0, 5, access.LeaveGroup, b.groups.LeaveGroup),
		asyncAPI(kmsg.SyncGroup, 0, 5, access.SyncGroup, b.groups.SyncGroup),
		readOnly(syncAPI(kmsg.DescribeGroups, 0, 6, access.DescribeGroups, b.groups.DescribeGroups)),
		readOnly(syncAPI(kmsg.ListGroups, 0, 5, access.ListGroups, b.groups.ListGroups)),
		syncAPI(kmsg.SASLHandshake, 0, sasl.MaxHandshakeVersion, access.Public, lateHandshake),
		connectionAPI(kmsg.ApiVersions, 0, 5, access.Public, func(r *server.Request, req kmsg.Request, reply func(kmsg.Response)) {
			reply(d.apiVersions(r, req.(*kmsg.ApiVersionsRequest), b.admin))
		}),
		b.forwardedAPI(kmsg.CreateTopics, 2, 7, access.CreateTopics),
		b.forwardedAPI(kmsg.DeleteTopics, 1, 6, access.DeleteTopics),
		syncAPI(kmsg.DeleteRecords, 0, 2, access.DeleteRecords, b.data.DeleteRecords),
		directions.guard(asyncAPI(kmsg.InitProducerID, 0, 5, access.InitProducerID, b.transactions.InitProducerID)),
		readOnly(syncAPI(kmsg.OffsetForLeaderEpoch, 2, 4, access.OffsetForLeaderEpoch, b.data.OffsetForLeaderEpoch)),
		betweenBrokers(asyncAPI(kmsg.AddPartitionsToTxn, 0, 5, access.AddPartitionsToTxn, b.transactions.AddPartitionsToTxn)),
		asyncAPI(kmsg.AddOffsetsToTxn, 0, 4, access.AddOffsetsToTxn, b.transactions.AddOffsetsToTxn),
		asyncAPI(kmsg.EndTxn, 0, 5, access.EndTxn, b.transactions.EndTxn),
		readOnly(syncAPI(kmsg.DescribeACLs, 1, 3, access.DescribeACLs, b.admin.DescribeACLs)),
		syncAPI(kmsg.CreateACLs, 1, 3, access.CreateACLs, b.alterACLs),
		syncAPI(kmsg.DeleteACLs, 1, 3, access.DeleteACLs, b.alterACLs),
		betweenBrokers(asyncAPI(kmsg.WriteTxnMarkers, 1, 2, access.WriteTxnMarkers, b.writeTxnMarkers)),
		asyncAPI(kmsg.TxnOffsetCommit, 0, 6, access.TxnOffsetCommit, b.groups.TxnOffsetCommit),
		readOnly(syncAPI(kmsg.DescribeConfigs, 1, 4, access.DescribeConfigs, b.describeConfigs)),
		b.forwardedAPI(kmsg.AlterConfigs, 0, 2, access.AlterConfigs),
		syncAPI(kmsg.AlterReplicaLogDirs, 1, 2, access.AlterReplicaLogDirs, b.data.AlterReplicaLogDirs),
		readOnly(syncAPI(kmsg.DescribeLogDirs, 1, 5, access.DescribeLogDirs, b.admin.DescribeLogDirs)),
		syncAPI(kmsg.SASLAuthenticate, 0, sasl.MaxAuthenticateVersion, access.Public, lateAuthenticate),
		b.forwardedAPI(kmsg.CreatePartitions, 0, 3, access.CreatePartitions),
		syncAPI(kmsg.CreateDelegationToken, 1, 3, access.CreateDelegationToken, b.createDelegationToken),
		syncAPI(kmsg.RenewDelegationToken, 1, 2, access.Public, b.renewDelegationToken),
		syncAPI(kmsg.ExpireDelegationToken, 1, 2, access.Public, b.expireDelegationToken),
		readOnly(syncAPI(kmsg.DescribeDelegationToken, 1, 3, access.DescribeDelegationToken, b.describeDelegationToken)),
		asyncAPI(kmsg.DeleteGroups, 0, 3, access.DeleteGroups, b.groups.DeleteGroups),
		b.forwardedAPI(kmsg.ElectLeaders, 0, 2, access.ElectLeaders),
		b.forwardedAPI(kmsg.IncrementalAlterConfigs, 0, 1, access.IncrementalAlterConfigs),
		b.forwardedAPI(kmsg.AlterPartitionAssignments, 0, 1, access.AlterPartitionAssignments),
		readOnly(b.forwardedAPI(kmsg.ListPartitionReassignments, 0, 0, access.ListPartitionReassignments)),
		asyncAPI(kmsg.OffsetDelete, 0, 0, access.OffsetDelete, b.groups.OffsetDelete),
		readOnly(syncAPI(kmsg.DescribeClientQuotas, 0, 1, access.DescribeClientQuotas, b.describeClientQuotas)),
		b.forwardedAPI(kmsg.AlterClientQuotas, 0, 1, access.AlterClientQuotas),
		readOnly(syncAPI(kmsg.DescribeUserSCRAMCredentials, 0, 0, access.DescribeUserSCRAMCredentials, b.admin.DescribeUserScramCredentials)),
		b.forwardedAPI(kmsg.AlterUserSCRAMCredentials, 0, 0, access.AlterUserSCRAMCredentials),
		readOnly(b.forwardedAPI(kmsg.DescribeQuorum, 0, 2, access.DescribeQuorum)),
		b.forwardedAPI(kmsg.UpdateFeatures, 0, 2, access.UpdateFeatures),
		readOnly(syncAPI(kmsg.DescribeCluster, 0, 2, access.DescribeCluster, b.describeCluster)),
		readOnly(syncAPI(kmsg.DescribeProducers, 0, 0, access.DescribeProducers, b.data.DescribeProducers)),
		b.forwardedAPI(kmsg.UnregisterBroker, 0, 0, access.UnregisterBroker),
		readOnly(syncAPI(kmsg.DescribeTransactions, 0, 0, access.DescribeTransactions, b.transactions.DescribeTransactions)),
		readOnly(syncAPI(kmsg.ListTransactions, 0, 2, access.ListTransactions, b.transactions.ListTransactions)),
		asyncAPI(kmsg.ConsumerGroupHeartbeat, 0, 1, access.ConsumerGroupHeartbeat, b.groups.ConsumerGroupHeartbeat),
		readOnly(syncAPI(kmsg.ConsumerGroupDescribe, 0, 1, access.ConsumerGroupDescribe, b.groups.ConsumerGroupDescribe)),
		syncAPI(kmsg.GetTelemetrySubscriptions, 0, 0, access.Public, b.telemetry.GetTelemetrySubscriptions),
		syncAPI(kmsg.PushTelemetry, 0, 0, access.Public, b.telemetry.PushTelemetry),
		readOnly(syncAPI(kmsg.ListConfigResources, 0, 1, access.ListConfigResources, b.admin.ListConfigResources)),
		readOnly(syncAPI(kmsg.DescribeTopicPartitions, 0, 0, access.DescribeTopicPartitions, b.admin.DescribeTopicPartitions)),
		asyncAPI(kmsg.ShareGroupHeartbeat, 1, 1, access.ShareGroupHeartbeat, b.groups.ShareGroupHeartbeat),
		readOnly(syncAPI(kmsg.ShareGroupDescribe, 1, 1, access.ShareGroupDescribe, b.groups.ShareGroupDescribe)),
		b.shareFetchAPI(1, 2),
		asyncAPI(kmsg.ShareAcknowledge, 1, 2, access.ShareAcknowledge, b.shares.ShareAcknowledge),
		b.forwardedAPI(kmsg.AddRaftVoter, 0, 1, access.AddRaftVoter),
		b.forwardedAPI(kmsg.RemoveRaftVoter, 0, 0, access.RemoveRaftVoter),
		betweenBrokers(asyncAPI(kmsg.InitializeShareGroupState, 0, 0, access.InitializeShareGroupState, b.shareCoordinator.InitializeShareGroupState)),
		betweenBrokers(asyncAPI(kmsg.ReadShareGroupState, 0, 0, access.ReadShareGroupState, b.shareCoordinator.ReadShareGroupState)),
		betweenBrokers(asyncAPI(kmsg.WriteShareGroupState, 0, 1, access.WriteShareGroupState, b.shareCoordinator.WriteShareGroupState)),
		betweenBrokers(asyncAPI(kmsg.DeleteShareGroupState, 0, 0, access.DeleteShareGroupState, b.shareCoordinator.DeleteShareGroupState)),
		betweenBrokers(asyncAPI(kmsg.ReadShareGroupStateSummary, 0, 1, access.ReadShareGroupStateSummary, b.shareCoordinator.ReadShareGroupStateSummary)),
		asyncAPI(kmsg.StreamsGroupHeartbeat, 0, 1, access.StreamsGroupHeartbeat, b.groups.StreamsGroupHeartbeat),
		readOnly(syncAPI(kmsg.StreamsGroupDescribe, 0, 1, access.StreamsGroupDescribe, b.groups.StreamsGroupDescribe)),
		readOnly(syncAPI(kmsg.StreamsGroupTopologyDescriptionUpdate, 0, 0, access.StreamsGroupTopologyDescriptionUpdate, b.groups.StreamsGroupTopologyDescriptionUpdate)),
		betweenBrokers(readOnly(asyncAPI(kmsg.DescribeShareGroupOffsets, 0, 1, access.DescribeShareGroupOffsets, b.groups.DescribeShareGroupOffsets))),
		asyncAPI(kmsg.AlterShareGroupOffsets, 0, 0, access.AlterShareGroupOffsets, b.groups.AlterShareGroupOffsets),
		asyncAPI(kmsg.DeleteShareGroupOffsets, 0, 0, access.DeleteShareGroupOffsets, b.groups.DeleteShareGroupOffsets),
		b.forwardedAPI(kmsg.UnregisterController, 0, 0, access.UnregisterController),
	}
}
