package broker_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/broker/brokertest"
	"millrace/broker/meta"
	"millrace/broker/security/audit"
)

// notAudited gives the reason for each API that has side effects, but causes no event of the type change.
var notAudited = map[string][]kmsg.Key{
	"applications read and write records with it, at a high rate": {
		kmsg.Produce, kmsg.Fetch, kmsg.ShareFetch, kmsg.ShareAcknowledge, kmsg.OffsetCommit, kmsg.TxnOffsetCommit,
		kmsg.InitProducerID, kmsg.AddPartitionsToTxn, kmsg.AddOffsetsToTxn, kmsg.EndTxn,
	},
	"it changes only the members of a group; the topics that it creates are recorded": {
		kmsg.JoinGroup, kmsg.SyncGroup, kmsg.Heartbeat, kmsg.LeaveGroup,
		kmsg.ConsumerGroupHeartbeat, kmsg.ShareGroupHeartbeat, kmsg.StreamsGroupHeartbeat,
	},
	"it changes only the state of the client itself": {
		kmsg.ApiVersions, kmsg.SASLHandshake, kmsg.SASLAuthenticate, kmsg.GetTelemetrySubscriptions, kmsg.PushTelemetry,
	},
	"it can create only internal topics": {kmsg.FindCoordinator},
	"brokers keep the progress of share groups with it, and it needs ClusterAction": {
		kmsg.InitializeShareGroupState, kmsg.ReadShareGroupState, kmsg.WriteShareGroupState, kmsg.DeleteShareGroupState,
		kmsg.ReadShareGroupStateSummary,
	},
}

func TestEveryAPIWithSideEffectsIsAuditedOrHasAReason(t *testing.T) {
	t.Parallel()
	var exempt []kmsg.Key
	for _, keys := range notAudited {
		exempt = append(exempt, keys...)
	}
	for _, key := range brokertest.Start(t, nil).ChangingAPIs() {
		if audit.Covers(key.Int16()) == slices.Contains(exempt, key) {
			t.Errorf("%s needs either a describer in package audit or a reason in notAudited", key.Name())
		}
	}
}

func TestClientsCannotHarmTheAuditTopicUnnoticed(t *testing.T) {
	t.Parallel()
	n := brokertest.Start(t, map[string]string{"audit.log.topic.enable": "true"})
	c := n.Dial(t)
	want := func(request string, code int16) {
		t.Helper()
		if code != kerr.InvalidTopicException.Code {
			t.Fatalf("%s: %v", request, kerr.ErrorForCode(code))
		}
	}
	colliding := &kmsg.CreateTopicsRequest{Version: 7, Topics: []kmsg.CreateTopicsRequestTopic{{Topic: "__audit.log", NumPartitions: 1, ReplicationFactor: 1}}}
	want("create a topic that collides with it", c.Do(colliding).(*kmsg.CreateTopicsResponse).Topics[0].ErrorCode)

	client, err := kgo.NewClient(kgo.SeedBrokers(n.Addr), kgo.ClientID("__admin_client"), kgo.ConsumeTopics(meta.AuditLog), kgo.MetadataMinAge(50e6))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	for client.PollFetches(t.Context()).NumRecords() == 0 {
		continue // the refusal above is the first event
	}
	if client.ProduceSync(t.Context(), &kgo.Record{Topic: meta.AuditLog}).FirstErr() == nil {
		t.Error("a client has written an event")
	}
	marker := &kmsg.WriteTxnMarkersRequest{Version: 1, Markers: []kmsg.WriteTxnMarkersRequestMarker{{
		ProducerID: 1, Topics: []kmsg.WriteTxnMarkersRequestMarkerTopic{{Topic: meta.AuditLog, Partitions: []int32{0}}},
	}}}
	want("write a marker", c.Do(marker).(*kmsg.WriteTxnMarkersResponse).Markers[0].Topics[0].Partitions[0].ErrorCode)

	c.Do(&kmsg.IncrementalAlterConfigsRequest{Resources: []kmsg.IncrementalAlterConfigsRequestResource{{
		ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: meta.AuditLog,
		Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{{Name: "retention.ms", Value: new("1")}},
	}}})
	if !strings.Contains(strings.Join(n.LogLines(), "\n"), "SET retention.ms=1") {
		t.Error("a change of the retention is recorded only where it deletes its own event")
	}
}
