package clustertest

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl/plain"

	"millrace/broker/meta"
	"millrace/tools/client/health"
	"millrace/tools/client/records"
)

func createView(ctx context.Context, client *kgo.Client, name, source, filter string) error {
	_, err := kadm.NewClient(client).CreateTopic(ctx, -1, -1, map[string]*string{"view.source": &source, "view.filter": &filter}, name)
	return err
}

// inRegion returns a record for t whose value starts with its region.
func inRegion(partition int32, value string) *kgo.Record {
	return &kgo.Record{Topic: "t", Partition: partition, Value: []byte(value), Headers: []kgo.RecordHeader{{Key: "region", Value: []byte(value[:2])}}}
}

func wantError(t *testing.T, what string, got, want error) {
	t.Helper()
	if !errors.Is(got, want) {
		t.Errorf("%s: got %v, want %v", what, got, want)
	}
}

func TestGroupsFollowAViewThroughFailoverReassignmentAndGrowth(t *testing.T) {
	t.Parallel()
	c := Start(t, Options{Props: quickConsumerGroups()})
	admin := kadm.NewClient(c.Client())
	c.CreateTopic("t", [][]int32{{1, 2}, {2, 3}}, "queue.features", "ttl", "min.insync.replicas", "1")
	must(t, createView(t.Context(), c.Client(), "eu", "t", "region = 'eu'"))
	c.AwaitISR("eu", 1, 2, 3)
	options := []kgo.Opt{kgo.ConsumeTopics("eu"), kgo.MetadataMaxAge(200 * time.Millisecond), kgo.HeartbeatInterval(100 * time.Millisecond)}
	consumers := []*kgo.Client{
		c.Client(append(options, kgo.ConsumerGroup("classic"))...),
		c.Client(append(options, kgo.ConsumerGroup("next"), kgo.ServerSideBalancer())...),
	}
	wantAll := func(values ...string) {
		t.Helper()
		for _, consumer := range consumers {
			wantPolled(t, consumer, values...)
			must(t, consumer.CommitUncommittedOffsets(t.Context()))
		}
	}
	expired := aged("eu expired", time.Hour, time.Second)
	expired.Headers = append(expired.Headers, inRegion(0, "eu").Headers...)
	c.send(inRegion(0, "us 0"), expired, inRegion(0, "eu 1"), inRegion(1, "eu 2"), inRegion(1, "us 3"))
	wantAll("eu 1", "eu 2")
	committed, err := admin.FetchOffsets(t.Context(), "next")
	must(t, err)
	if len(committed) != 1 || committed["eu"][0].At != 3 {
		t.Errorf("committed %+v, want offset 3 of eu-0 and nothing of t", committed)
	}
	c.Await("the lag is measured", func() bool {
		return slices.ContainsFunc(c.Brokers, func(n *Node) bool {
			_, page := n.Get("/metrics")
			return strings.Contains(page, `lag_records{group="next",topic="eu"}`)
		})
	})

	c.Crash(c.Node(1))
	c.AwaitISR("eu", 0, 2)
	c.send(inRegion(0, "us 4"), inRegion(0, "eu 5"))
	wantAll("eu 5")
	epochs, err := admin.OffsetForLeaderEpoch(t.Context(), kadm.OffsetForLeaderEpochRequest{"eu": {0: 0}})
	must(t, err)
	if epochs["eu"][0].EndOffset != 3 {
		t.Errorf("the first epoch of the view is %+v, want the end offset 3", epochs["eu"][0])
	}

	_, err = admin.AlterPartitionAssignments(t.Context(), kadm.AlterPartitionAssignmentsReq{"t": {0: {3}}})
	must(t, err)
	c.AwaitISR("eu", 0, 3)
	grown := c.Node(2).Do(&kmsg.CreatePartitionsRequest{Version: 3, Topics: []kmsg.CreatePartitionsRequestTopic{{Topic: "t", Count: 3}}})
	wantCode(t, "add a partition", grown.(*kmsg.CreatePartitionsResponse).Topics[0].ErrorCode, nil)
	c.Await("the view has grown", func() bool { return c.Node(2).Partition("eu", 2).Leader > 0 && c.Node(3).Partition("eu", 2).Leader > 0 })
	c.send(inRegion(0, "eu 6"), inRegion(2, "us 7"), inRegion(2, "eu 8"))
	wantAll("eu 6", "eu 8")
}

func TestTheHTTPReaderOfAnotherNodePassesAHiddenTail(t *testing.T) {
	t.Parallel()
	c := Start(t, Options{})
	c.CreateTopic("t", [][]int32{{2}})
	must(t, createView(t.Context(), c.Client(), "eu", "t", "region = 'eu'"))
	c.AwaitISR("eu", 0, 2)
	for _, value := range []string{"us 0", "eu 1", "us 2", "us 3"} {
		c.send(inRegion(0, value))
	}
	ctx, cancel := context.WithTimeout(t.Context(), Timeout)
	defer cancel()
	reader, err := records.Open(ctx, c.Node(1).httpCaller("User:ANONYMOUS"), records.Query{Topic: "eu"})
	must(t, err)
	defer reader.Close()
	check := func(page records.Page, err error) {
		t.Helper()
		must(t, err)
		if page.Stop != records.End || len(page.Records) != 1 || page.Records[0].Offset != 1 {
			t.Errorf("got the page %+v, want the record at offset 1 and the end", page)
		}
	}
	check(reader.Backward(ctx, "", records.Limits{}))
	check(reader.Read(ctx, records.Limits{}))
}

func TestAQuotaCountsWhatAViewSends(t *testing.T) {
	t.Parallel()
	c := Start(t, Options{Single: true, Props: map[string]string{"quota.burst.ms": "10"}})
	c.CreateTopic("t", onFirst)
	must(t, createView(t.Context(), c.Client(), "eu", "t", "region = 'eu'"))
	c.send(inRegion(0, "us"+strings.Repeat(" ", 100_000)), inRegion(0, "eu"+strings.Repeat(" ", 1000)))
	_, err := kadm.NewClient(c.Client()).AlterClientQuotas(t.Context(), []kadm.AlterClientQuotaEntry{{
		Entity: kadm.ClientQuotaEntity{{Type: "user"}}, Ops: []kadm.AlterClientQuotaOp{{Key: "consumer_byte_rate", Value: 1000}},
	}})
	must(t, err)
	var resp *kmsg.FetchResponse
	c.Await("the quota applies", func() bool {
		resp = c.Node(1).Do(fetchRequest("eu", 0)).(*kmsg.FetchResponse)
		return resp.ThrottleMillis > 0
	})
	if got := fetchedValues(firstPartition(resp)); len(got) != 1 || resp.ThrottleMillis > 2000 {
		t.Errorf("got %d records and a wait of %d ms, want one and about a second", len(got), resp.ThrottleMillis)
	}
}

func TestAViewIsReadOnlyAndKeepsItsSource(t *testing.T) {
	t.Parallel()
	c := Start(t, Options{Single: true, Props: map[string]string{"transaction.state.log.num.partitions": "1"}})
	ctx, n, client := t.Context(), c.Node(1), c.Client()
	admin := kadm.NewClient(client)
	c.CreateTopic("t", onFirst)
	must(t, createView(ctx, client, "eu", "t", "region = 'eu'"))
	c.send(inRegion(0, "us 0"), inRegion(0, "eu 1"))
	c.Stop(n)
	c.Start(n)
	n.wantFetched("eu", "eu 1")
	if end := n.listOffset("eu", latest); end.Offset != 2 {
		t.Errorf("the view ends at %+v, want offset 2", end)
	}
	described := n.Do(&kmsg.DescribeTopicPartitionsRequest{ResponsePartitionLimit: 10, Topics: []kmsg.DescribeTopicPartitionsRequestTopic{{Topic: "eu"}}})
	if partitions := described.(*kmsg.DescribeTopicPartitionsResponse).Topics[0].Partitions; len(partitions) != 1 || partitions[0].LeaderID != 1 {
		t.Errorf("the view has the partitions %+v", partitions)
	}
	report, err := health.Check(ctx, client)
	must(t, err)
	if report.Brokers[0].Replicas != 1 {
		t.Errorf("the health report counts %d replicas, want only that of the source", report.Brokers[0].Replicas)
	}

	wantCode(t, "produce", n.tryProduce("eu", acksAll, Timeout, "x"), kerr.InvalidTopicException)
	wantCode(t, "delete records", n.deleteRecords("eu", 1).ErrorCode, kerr.InvalidTopicException)
	added, _ := admin.CreatePartitions(ctx, 1, "eu")
	wantError(t, "add partitions", added.Error(), kerr.InvalidTopicException)
	moved, _ := admin.AlterPartitionAssignments(ctx, kadm.AlterPartitionAssignmentsReq{"eu": {0: {1}}})
	wantError(t, "reassign", moved.Error(), kerr.InvalidTopicException)
	joined := n.Do(&kmsg.ShareGroupHeartbeatRequest{Version: 1, GroupID: "g", MemberID: "m", SubscribedTopicNames: []string{"eu"}})
	wantCode(t, "join a share group", joined.(*kmsg.ShareGroupHeartbeatResponse).ErrorCode, kerr.InvalidRequest)
	_, _, err = c.Client(kgo.TransactionalID("p")).ProducerID(ctx)
	must(t, err)
	inTxn := n.Do(&kmsg.AddPartitionsToTxnRequest{Version: 3, TransactionalID: "p", Topics: []kmsg.AddPartitionsToTxnRequestTopic{{Topic: "eu", Partitions: []int32{0}}}})
	wantCode(t, "add to a transaction", inTxn.(*kmsg.AddPartitionsToTxnResponse).Topics[0].Partitions[0].ErrorCode, kerr.InvalidTopicException)

	for _, source := range []string{"eu", "missing", meta.TransactionState} {
		wantError(t, "a view of "+source, createView(ctx, client, "bad", source, ""), kerr.InvalidConfig)
	}
	wantError(t, "set a storage config", setConfigs(ctx, client, "eu", "retention.ms", "1"), kerr.InvalidConfig)
	wantError(t, "remove the source", setConfigs(ctx, client, "eu", "view.source", "", "view.filter", ""), kerr.InvalidConfig)
	must(t, setConfigs(ctx, client, "eu", "view.filter", "region = 'us'"))
	n.wantFetched("eu", "us 0")

	_, err = admin.DeleteTopic(ctx, "t")
	wantError(t, "delete the source", err, kerr.PolicyViolation)
	deleted, err := admin.DeleteTopics(ctx, "t", "eu")
	must(t, errors.Join(err, deleted.Error()))
}

func TestOnlyATopicThatWasNeverWritableBecomesAView(t *testing.T) {
	t.Parallel()
	c := Start(t, Options{Single: true})
	ctx, n, client := t.Context(), c.Node(1), c.Client()
	c.CreateTopic("t", [][]int32{{1}, {1}})
	c.send(inRegion(0, "us 0"), inRegion(0, "eu 1"))
	convert := func(topic string) error {
		return setConfigs(ctx, client, topic, "view.source", "t", "view.filter", "region = 'eu'")
	}

	c.CreateTopic("written", onFirst, "max.message.bytes", "0")
	must(t, setConfigs(ctx, client, "written", "max.message.bytes", "1000"))
	n.produce("written", "kept")
	must(t, setConfigs(ctx, client, "written", "max.message.bytes", "0", "view.source", " "))
	wantError(t, "convert a topic with a record", convert("written"), kerr.InvalidConfig)
	n.wantFetched("written", "kept")

	c.CreateTopic("eu", onFirst, "max.message.bytes", "0")
	wantCode(t, "produce", n.tryProduce("eu", acksAll, Timeout, "x"), kerr.MessageTooLarge)
	must(t, convert("eu"))
	n.wantFetched("eu", "eu 1")
	c.Await("the view has no log", func() bool { return n.Metric("partitions") == 3 && n.Partition("eu", 1).Leader == 1 })

	must(t, setConfigs(ctx, client, "eu", "view.source", "written", "view.filter", ""))
	n.wantFetched("eu", "kept")
}

func TestAViewHasItsOwnACLsAndGivesNoOtherRights(t *testing.T) {
	t.Parallel()
	c := startWithUsers(t, Options{Single: true})
	ctx, n := t.Context(), c.Node(1)
	c.CreateTopic("t", onFirst)
	c.CreateTopic("reserved", onFirst, "max.message.bytes", "0")
	c.send(inRegion(0, "us 0"), inRegion(0, "eu 1"))
	allow := func(user, topic string, op kmsg.ACLOperation) kmsg.CreateACLsRequestCreation {
		acl := writeACL(kmsg.ACLPermissionTypeAllow, "User:"+user, topic)
		acl.Operation = op
		return acl
	}
	n.createACLs(allow("alice", "t", kmsg.ACLOperationRead), allow("alice", "eu", kmsg.ACLOperationAll),
		allow("bob", "eu", kmsg.ACLOperationAll), allow("bob", "reserved", kmsg.ACLOperationAll))
	as := func(user string, opts ...kgo.Opt) *kgo.Client {
		return c.Client(append(opts, kgo.SeedBrokers(n.usersAddr()), kgo.SASL(plain.Auth{User: user, Pass: user}.AsMechanism()))...)
	}
	bob := as("bob")
	wantError(t, "bob creates a view", createView(ctx, bob, "eu", "t", ""), kerr.TopicAuthorizationFailed)
	wantError(t, "bob converts a topic", setConfigs(ctx, bob, "reserved", "view.source", "t"), kerr.TopicAuthorizationFailed)
	must(t, createView(ctx, as("alice"), "eu", "t", "region = 'eu'"))
	wantError(t, "bob changes the filter", setConfigs(ctx, bob, "eu", "view.filter", "region = 'us'"), kerr.TopicAuthorizationFailed)
	wantError(t, "bob removes the filter", setConfigs(ctx, bob, "eu", "view.filter", ""), kerr.TopicAuthorizationFailed)
	replaced, err := kadm.NewClient(bob).AlterTopicConfigsState(ctx, []kadm.AlterConfig{{Name: "view.source", Value: new("t")}}, "eu")
	must(t, err)
	wantError(t, "bob replaces the configs", replaced[0].Err, kerr.TopicAuthorizationFailed)
	wantPolled(t, as("bob", kgo.ConsumeTopics("eu")), "eu 1")

	raw := func(topic string) kmsg.FetchResponseTopicPartition {
		req := fetchRequest(topic, 0)
		req.ReplicaID = -2
		resp, err := n.as("bob", "bob").Request(ctx, fetchByName{req})
		must(t, err)
		return firstPartition(resp)
	}
	wantCode(t, "bob reads the source", raw("t").ErrorCode, kerr.TopicAuthorizationFailed)
	if got := fetchedValues(raw("eu")); !slices.Equal(got, []string{"eu 1"}) {
		t.Errorf("with the replica ID -2, bob read %q from the view", got)
	}
}

// fetchByName keeps a Fetch request at the versions that name topics.
type fetchByName struct{ *kmsg.FetchRequest }

func (fetchByName) MaxVersion() int16 { return 12 }
