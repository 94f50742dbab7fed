package broker

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/broker/api/admin"
	"millrace/broker/api/directions"
	"millrace/broker/api/dispatch"
	"millrace/broker/base/config"
	"millrace/broker/base/cost"
	"millrace/broker/cluster"
	"millrace/broker/meta"
	"millrace/broker/security/access"
	"millrace/broker/security/quota"
	"millrace/net/sasl"
	"millrace/net/server"
)

// table lists every API that the broker supports. ApiVersions advertises exactly these.
//
// A row names the API key, the lowest and the highest supported version, the authorization rule and the handler. The
// constructor says how the handler is called:
//   - Hot: the handler starts on the network event loop. It decodes and authorizes the request itself, so the row has no rule.
//   - Sync: the handler runs on the connection's goroutine and returns the response.
//   - Async: like Sync, but the handler passes the response to a callback, possibly later.
//   - OnConnection: like Async, for a handler that needs the client's connection.
//   - forwardedAPI: the request is forwarded to the active controller.
//   - shareFetchAPI: an OnConnection row for ShareFetch.
//
// The methods that follow a constructor add properties to the row:
//   - ReadOnly: the request changes nothing, so it is skipped if its connection has closed.
//   - BetweenBrokers: other brokers may call the handler too, through package call. The rule does not apply to their
//     calls.
//   - ForBrokers: like BetweenBrokers, but the calls go to the handler of the given row.
//   - Blocking: the connection's next request waits for the response of an Async handler.
//   - Costs: the limits on the size of the request and the response, as a cost.Bound.
//
// Package cost has a Bound for each shape of request, such as cost.Partitions. The methods of a Bound add what the handler does:
//   - That(cost.Waits): the handler blocks.
//   - That(cost.Defers): the handler replies after a write.
//   - That(cost.Lists): the handler builds a response of unknown size.
//   - Collecting(): the handler waits while data on all partitions or ACLs is collected.
func (b *Broker) table(d *dispatch.Dispatcher) []*dispatch.API {
	// guide answers Metadata and FindCoordinator. A broker that is cut off from the cluster has outdated metadata, and its
	// clients should ask another broker. In the rows that guide.Guard wraps, such a broker refers the client to another
	// broker if it can. Otherwise it closes the connection.
	guide := directions.Guide{
		Self: b.config.NodeID, Standing: b.client.Standing, Replicas: b.replicas, Admin: b.admin, Image: b.meta.Image,
		Groups: b.groups, Transactions: b.transactions, ShareState: b.shareCoordinator,
	}
	// The next two rows serve only brokers, and are the arguments of ForBrokers below. A broker sends Produce to write to
	// dead-letter topics and to the audit log. A share coordinator sends ShareFetch to make a leader load or forget the state
	// of a share partition.
	deadLettersAndAudit := dispatch.Async(kmsg.Produce, 3, 13, access.InHandler, b.data.ProduceForBroker)
	fromShareCoordinator := dispatch.Async(kmsg.ShareFetch, 1, 2, access.ShareFetch, b.shares.FromCoordinator)
	tokens := admin.Tokens{Config: b.config, Image: b.meta.Image, Forward: b.forwarder.Forward}
	logLevel := admin.LogLevel{NodeID: b.config.NodeID, Level: b.logLevel, Logger: b.log, Forward: b.forwarder.Forward}
	return []*dispatch.API{
		dispatch.Hot(kmsg.Produce, 3, 13, b.data.BeginProduce).ForBrokers(deadLettersAndAudit).Costs(cost.Records),
		dispatch.Hot(kmsg.Fetch, 4, 18, b.data.BeginFetch).Costs(cost.Partitions),
		dispatch.Sync(kmsg.ListOffsets, 1, 11, access.ListOffsets, b.data.ListOffsets).ReadOnly().BetweenBrokers().Costs(cost.Partitions.That(cost.Waits)),
		guide.Guard(dispatch.Sync(kmsg.Metadata, 0, 13, access.Metadata, guide.Metadata).ReadOnly()).Costs(cost.Partitions),
		dispatch.Async(kmsg.OffsetCommit, 2, 10, access.OffsetCommit, b.groups.OffsetCommit).BetweenBrokers().Costs(cost.Topics.That(cost.Defers)),
		dispatch.Async(kmsg.OffsetFetch, 1, 10, access.OffsetFetch, b.groups.OffsetFetch).BetweenBrokers().ReadOnly().Costs(cost.Partitions),
		guide.Guard(dispatch.Sync(kmsg.FindCoordinator, 0, 6, access.FindCoordinator, guide.FindCoordinator)).Costs(cost.Entities),
		dispatch.Async(kmsg.JoinGroup, 0, 9, access.JoinGroup, b.groups.JoinGroup).Costs(cost.Opaque),
		dispatch.Sync(kmsg.Heartbeat, 0, 4, access.Heartbeat, b.groups.Heartbeat).Costs(cost.Single),
		dispatch.Async(kmsg.LeaveGroup, 0, 5, access.LeaveGroup, b.groups.LeaveGroup).Costs(cost.Entities.That(cost.Defers)),
		dispatch.Async(kmsg.SyncGroup, 0, 5, access.SyncGroup, b.groups.SyncGroup).Costs(cost.Entities),
		dispatch.Sync(kmsg.DescribeGroups, 0, 6, access.DescribeGroups, b.groups.DescribeGroups).ReadOnly().Costs(cost.Entities.That(cost.Lists)),
		dispatch.Sync(kmsg.ListGroups, 0, 5, access.ListGroups, b.groups.ListGroups).ReadOnly().Costs(cost.Filter.That(cost.Lists)),
		dispatch.Sync(kmsg.SASLHandshake, 0, sasl.MaxHandshakeVersion, access.Public, dispatch.LateHandshake).Costs(cost.Single),
		dispatch.OnConnection(kmsg.ApiVersions, 0, 5, access.Public, d.APIVersions(b.admin.AddFeatures)).Costs(cost.Single),
		b.forwardedAPI(kmsg.CreateTopics, 2, 7, access.CreateTopics).Costs(cost.Topics.That(cost.Waits)),
		b.forwardedAPI(kmsg.DeleteTopics, 1, 6, access.DeleteTopics).Costs(cost.Topics.That(cost.Waits)),
		dispatch.Sync(kmsg.DeleteRecords, 0, 2, access.DeleteRecords, b.data.DeleteRecords).Costs(cost.Partitions.That(cost.Waits)),
		guide.Guard(dispatch.Async(kmsg.InitProducerID, 0, 5, access.InitProducerID, b.transactions.InitProducerID)).Costs(cost.Single),
		dispatch.Sync(kmsg.OffsetForLeaderEpoch, 2, 4, access.OffsetForLeaderEpoch, b.data.OffsetForLeaderEpoch).ReadOnly().Costs(cost.Partitions),
		dispatch.Async(kmsg.AddPartitionsToTxn, 0, 5, access.AddPartitionsToTxn, b.transactions.AddPartitionsToTxn).BetweenBrokers().Costs(cost.Partitions.That(cost.Defers)),
		dispatch.Async(kmsg.AddOffsetsToTxn, 0, 4, access.AddOffsetsToTxn, b.transactions.AddOffsetsToTxn).Costs(cost.Single),
		dispatch.Async(kmsg.EndTxn, 0, 5, access.EndTxn, b.transactions.EndTxn).Costs(cost.Single),
		dispatch.Sync(kmsg.DescribeACLs, 1, 3, access.DescribeACLs, b.admin.DescribeACLs).ReadOnly().Costs(cost.Filter.That(cost.Lists)),
		dispatch.Sync(kmsg.CreateACLs, 1, 3, access.CreateACLs, b.forwarder.AlterACLs).Costs(cost.Entities.That(cost.Waits)),
		dispatch.Sync(kmsg.DeleteACLs, 1, 3, access.DeleteACLs, b.forwarder.AlterACLs).Costs(cost.Entities.Collecting()),
		dispatch.Async(kmsg.WriteTxnMarkers, 1, 2, access.WriteTxnMarkers, b.txnMarkers.WriteTxnMarkers).BetweenBrokers().Costs(cost.Partitions.That(cost.Defers)),
		dispatch.Async(kmsg.TxnOffsetCommit, 0, 6, access.TxnOffsetCommit, b.groups.TxnOffsetCommit).Costs(cost.Topics.That(cost.Defers)),
		dispatch.Sync(kmsg.DescribeConfigs, 1, 4, access.DescribeConfigs(b.extensions), b.describeConfigs).
			ReadOnly().BetweenBrokers().Costs(cost.Partitions.That(cost.Waits)),
		b.forwardedAPI(kmsg.AlterConfigs, 0, 2, access.AlterConfigs).Costs(cost.Topics.That(cost.Waits)),
		dispatch.Sync(kmsg.AlterReplicaLogDirs, 1, 2, access.AlterReplicaLogDirs, b.data.AlterReplicaLogDirs).Costs(cost.Partitions.That(cost.Waits)),
		dispatch.Sync(kmsg.DescribeLogDirs, 1, 5, access.DescribeLogDirs, b.admin.DescribeLogDirs).ReadOnly().Costs(cost.Partitions.Collecting()),
		dispatch.Sync(kmsg.SASLAuthenticate, 0, sasl.MaxAuthenticateVersion, access.Public, dispatch.LateAuthenticate).Costs(cost.Opaque),
		b.forwardedAPI(kmsg.CreatePartitions, 0, 3, access.CreatePartitions).Costs(cost.Topics.That(cost.Waits)),
		dispatch.Sync(kmsg.CreateDelegationToken, 1, 3, access.CreateDelegationToken, tokens.Create).Costs(cost.Entities.That(cost.Waits)),
		dispatch.Sync(kmsg.RenewDelegationToken, 1, 2, access.Public, tokens.Renew).Costs(cost.Single.That(cost.Waits)),
		dispatch.Sync(kmsg.ExpireDelegationToken, 1, 2, access.Public, tokens.Expire).Costs(cost.Single.That(cost.Waits)),
		dispatch.Sync(kmsg.DescribeDelegationToken, 1, 3, access.DescribeDelegationToken, tokens.Describe).ReadOnly().Costs(cost.Filter.That(cost.Lists)),
		dispatch.Async(kmsg.DeleteGroups, 0, 3, access.DeleteGroups, b.groups.DeleteGroups).Costs(cost.Entities.That(cost.Defers)),
		b.forwardedAPI(kmsg.ElectLeaders, 0, 2, access.ElectLeaders).Costs(cost.Partitions.Collecting()),
		dispatch.Sync(kmsg.IncrementalAlterConfigs, 0, 1, access.IncrementalAlterConfigs, logLevel.IncrementalAlterConfigs).Costs(cost.Topics.That(cost.Waits)),
		b.forwardedAPI(kmsg.AlterPartitionAssignments, 0, 1, access.AlterPartitionAssignments).Costs(cost.Replicas.That(cost.Waits)),
		b.forwardedAPI(kmsg.ListPartitionReassignments, 0, 0, access.ListPartitionReassignments).ReadOnly().Costs(cost.Partitions.Collecting()),
		dispatch.Async(kmsg.OffsetDelete, 0, 0, access.OffsetDelete, b.groups.OffsetDelete).Costs(cost.Partitions.That(cost.Defers)),
		dispatch.Sync(kmsg.DescribeClientQuotas, 0, 1, access.DescribeClientQuotas, b.describeClientQuotas).ReadOnly().Costs(cost.Filter.That(cost.Lists)),
		b.forwardedAPI(kmsg.AlterClientQuotas, 0, 1, access.AlterClientQuotas).Costs(cost.Entities.That(cost.Waits)),
		dispatch.Sync(kmsg.DescribeUserSCRAMCredentials, 0, 0, access.DescribeUserSCRAMCredentials, b.admin.DescribeUserScramCredentials).ReadOnly().Costs(cost.Entities.That(cost.Lists)),
		b.forwardedAPI(kmsg.AlterUserSCRAMCredentials, 0, 0, access.AlterUserSCRAMCredentials).Costs(cost.Entities.That(cost.Waits)),
		b.forwardedAPI(kmsg.DescribeQuorum, 0, 2, access.DescribeQuorum).ReadOnly().Costs(cost.Single.That(cost.Waits)),
		b.forwardedAPI(kmsg.UpdateFeatures, 0, 2, access.UpdateFeatures).Costs(cost.Single.That(cost.Waits)),
		dispatch.Sync(kmsg.DescribeCluster, 0, 2, access.DescribeCluster, b.admin.DescribeClusterWithConditions(b.authorizer, b.conditionReport)).ReadOnly().Costs(cost.Single),
		dispatch.Sync(kmsg.DescribeProducers, 0, 0, access.DescribeProducers, b.data.DescribeProducers).ReadOnly().Costs(cost.Partitions.That(cost.Lists)),
		b.forwardedAPI(kmsg.UnregisterBroker, 0, 0, access.UnregisterBroker).Costs(cost.Single.That(cost.Waits)),
		dispatch.Sync(kmsg.DescribeTransactions, 0, 0, access.DescribeTransactions, b.transactions.DescribeTransactions).ReadOnly().Costs(cost.Entities.That(cost.Lists)),
		dispatch.Sync(kmsg.ListTransactions, 0, 2, access.ListTransactions, b.transactions.ListTransactions).ReadOnly().Costs(cost.Entities.That(cost.Lists)),
		dispatch.Async(kmsg.ConsumerGroupHeartbeat, 0, 1, access.ConsumerGroupHeartbeat, b.groups.ConsumerGroupHeartbeat).Costs(cost.Partitions),
		dispatch.Sync(kmsg.ConsumerGroupDescribe, 0, 1, access.ConsumerGroupDescribe, b.groups.ConsumerGroupDescribe).ReadOnly().Costs(cost.Entities.That(cost.Lists)),
		dispatch.Sync(kmsg.GetTelemetrySubscriptions, 0, 0, access.Public, b.telemetry.GetTelemetrySubscriptions).Costs(cost.Single),
		dispatch.Sync(kmsg.PushTelemetry, 0, 0, access.Public, b.telemetry.PushTelemetry).Costs(cost.Opaque.That(cost.Waits)),
		dispatch.Sync(kmsg.ListConfigResources, 0, 1, access.ListConfigResources, b.admin.ListConfigResources).ReadOnly().Costs(cost.Filter.That(cost.Lists)),
		dispatch.Sync(kmsg.DescribeTopicPartitions, 0, 0, access.DescribeTopicPartitions, b.admin.DescribeTopicPartitions).ReadOnly().Costs(cost.Topics.That(cost.Lists)),
		dispatch.Async(kmsg.ShareGroupHeartbeat, 1, 1, access.ShareGroupHeartbeat, b.groups.ShareGroupHeartbeat).Costs(cost.Topics),
		dispatch.Sync(kmsg.ShareGroupDescribe, 1, 1, access.ShareGroupDescribe, b.groups.ShareGroupDescribe).ReadOnly().Costs(cost.Entities.That(cost.Lists)),
		b.shareFetchAPI(1, 2).ForBrokers(fromShareCoordinator).Costs(cost.Partitions),
		dispatch.Async(kmsg.ShareAcknowledge, 1, 2, access.ShareAcknowledge, b.shares.ShareAcknowledge).Costs(cost.Partitions.That(cost.Defers)),
		b.forwardedAPI(kmsg.AddRaftVoter, 0, 1, access.AddRaftVoter).Costs(cost.Single.That(cost.Waits)),
		b.forwardedAPI(kmsg.RemoveRaftVoter, 0, 0, access.RemoveRaftVoter).Costs(cost.Single.That(cost.Waits)),
		dispatch.Async(kmsg.InitializeShareGroupState, 0, 0, access.InitializeShareGroupState, b.shareCoordinator.InitializeShareGroupState).BetweenBrokers().Costs(cost.Partitions.That(cost.Defers)),
		dispatch.Async(kmsg.ReadShareGroupState, 0, 0, access.ReadShareGroupState, b.shareCoordinator.ReadShareGroupState).BetweenBrokers().Costs(cost.Partitions.That(cost.Defers)),
		dispatch.Async(kmsg.WriteShareGroupState, 0, 1, access.WriteShareGroupState, b.shareCoordinator.WriteShareGroupState).BetweenBrokers().Costs(cost.Partitions.That(cost.Defers)),
		dispatch.Async(kmsg.DeleteShareGroupState, 0, 0, access.DeleteShareGroupState, b.shareCoordinator.DeleteShareGroupState).BetweenBrokers().Costs(cost.Partitions.That(cost.Defers)),
		dispatch.Async(kmsg.ReadShareGroupStateSummary, 0, 1, access.ReadShareGroupStateSummary, b.shareCoordinator.ReadShareGroupStateSummary).BetweenBrokers().Costs(cost.Partitions.That(cost.Defers)),
		dispatch.Async(kmsg.StreamsGroupHeartbeat, 0, 1, access.StreamsGroupHeartbeat, b.groups.StreamsGroupHeartbeat).Costs(cost.Replicas),
		dispatch.Sync(kmsg.StreamsGroupDescribe, 0, 1, access.StreamsGroupDescribe, b.groups.StreamsGroupDescribe).ReadOnly().Costs(cost.Entities.That(cost.Lists)),
		dispatch.Sync(kmsg.StreamsGroupTopologyDescriptionUpdate, 0, 0, access.StreamsGroupTopologyDescriptionUpdate, b.groups.StreamsGroupTopologyDescriptionUpdate).ReadOnly().Costs(cost.Topics),
		dispatch.Async(kmsg.DescribeShareGroupOffsets, 0, 1, access.DescribeShareGroupOffsets, b.groups.DescribeShareGroupOffsets).ReadOnly().BetweenBrokers().Blocking().Costs(cost.Topics.Collecting()),
		dispatch.Async(kmsg.AlterShareGroupOffsets, 0, 0, access.AlterShareGroupOffsets, b.groups.AlterShareGroupOffsets).BetweenBrokers().Costs(cost.Topics.That(cost.Defers)),
		dispatch.Async(kmsg.DeleteShareGroupOffsets, 0, 0, access.DeleteShareGroupOffsets, b.groups.DeleteShareGroupOffsets).Costs(cost.Topics.That(cost.Defers)),
		b.forwardedAPI(kmsg.UnregisterController, 0, 0, access.UnregisterController).Costs(cost.Single.That(cost.Waits)),
	}
}

// APIBounds returns the cost bound of each API that a broker serves, by key.
func APIBounds() map[int16]cost.Bound {
	bounds := map[int16]cost.Bound{}
	// No handler is called, so a Broker without components is enough to build the table.
	for _, a := range (&Broker{config: &config.Broker{}}).table(nil) {
		bounds[a.Key] = a.Bound
	}
	return bounds
}

// ControllerAPIs returns the keys of the APIs that the controller listener serves. Tests use it to cover them all.
func ControllerAPIs() (keys []int16) {
	// With IsBroker set, controllerTable needs neither a dispatcher nor the node's components, so an empty Broker is enough.
	b := &Broker{config: &config.Broker{Cluster: config.Cluster{IsBroker: true}}}
	for _, a := range b.controllerTable(nil) {
		keys = append(keys, a.Key)
	}
	return keys
}

// newRequest returns an empty request for an API key. Tests replace it to inject a faulty decoder.
var newRequest = kmsg.RequestForKey

// newDispatcher returns a dispatcher with the node's logins, authorizer, audit log and quotas. servesNodes reports whether
// other nodes, and not only clients, connect to a listener.
func (b *Broker) newDispatcher(image *meta.Image, servesNodes func(*server.Listener) bool) *dispatch.Dispatcher {
	return dispatch.New(dispatch.Options{
		ClusterID: image.ClusterID, NodeID: image.Config.NodeID, Budget: b.memory.Requests, DecodeBytes: b.memory.Decode,
		BadRequests: b.badRequests, Logins: b.logins, Audit: b.audit, Guard: b.guard, Quotas: b.quotas,
		ServesNodes: servesNodes, NewRequest: newRequest,
	})
}

// forwardedAPI returns the row of a request that this broker forwards to the active controller. It panics if package
// cluster cannot build an error response for that API.
func (b *Broker) forwardedAPI(key kmsg.Key, min, max int16, rule access.Rule) *dispatch.API {
	if !cluster.Forwardable(key.Int16()) {
		panic(key.Name() + " lacks its case in cluster.ErrorResponse")
	}
	return dispatch.Sync(key, min, max, rule, b.forwarder.Forward)
}

// shareFetchAPI returns the row of ShareFetch, whose handler encodes the response itself so as not to copy the records.
func (b *Broker) shareFetchAPI(min, max int16) *dispatch.API {
	return dispatch.OnConnection(kmsg.ShareFetch, min, max, access.ShareFetch, func(r *server.Request, req kmsg.Request, _ func(kmsg.Response)) {
		b.shares.ShareFetch(r, req.(*kmsg.ShareFetchRequest))
	})
}

// describeClientQuotas handles the DescribeClientQuotas request.
func (b *Broker) describeClientQuotas(_ server.Client, req *kmsg.DescribeClientQuotasRequest) *kmsg.DescribeClientQuotasResponse {
	return quota.Describe(b.meta.Image().Quotas(), req)
}
