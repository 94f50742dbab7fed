//go:build long

package queue

import (
	"errors"
	"fmt"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/broker/base/extension/workers"
	"millrace/broker/base/metrics/status"
	"millrace/tools/client/queues"
	ct "millrace/tools/test/clustertest"
)

func TestAQueueListsTheWorkersOfAllLeadersAndProtocols(t *testing.T) {
	t.Parallel()
	c := ct.Start(t, ct.Options{Controllers: 1, Props: ct.WorkerProps()})
	c.CreateTopic("t", [][]int32{{1}, {2}}, "min.insync.replicas", "1", "retention.consumed.groups", "t")
	client := c.Client(kgo.RecordPartitioner(kgo.ManualPartitioner()))
	awaitWorkers := func(want ...string) {
		t.Helper()
		c.Await(fmt.Sprint("the workers are ", want), func() bool {
			q, err := queues.Describe(t.Context(), client, "t")
			var got []string
			for _, w := range q.Workers {
				got = append(got, fmt.Sprint(w.User, " ", w.Client, " ", w.Held))
			}
			return err == nil && slices.Equal(got, want)
		})
	}
	ct.Must(t, client.ProduceSync(t.Context(), &kgo.Record{Topic: "t"}, &kgo.Record{Topic: "t", Partition: 1}).FirstErr())
	alice := c.WorkQueue(c.Node(3).HTTPCaller("User:alice")) // that node leads no partition
	first := c.ReceiveJob(alice, "#1")
	c.ReceiveJob(alice, "#1")
	_, err := queues.Receive(t.Context(), c.WorkQueue(c.Node(3).HTTPCaller("User:bob")), queues.ReceiveOptions{})
	ct.Must(t, err)
	awaitWorkers("User:alice millrace-http 2", "User:bob millrace-http 0")

	consumer := c.Client(kgo.ClientID("app"), kgo.ShareGroup("t"), kgo.ConsumeTopics("t"))
	ct.Must(t, client.ProduceSync(t.Context(), &kgo.Record{Topic: "t"}).FirstErr())
	ct.Must(t, consumer.PollFetches(t.Context()).Err())
	c.WantOutcome(queues.Accept(t.Context(), alice, first.Receipt), nil)
	awaitWorkers("User:ANONYMOUS app 1", "User:alice millrace-http 1", "User:bob millrace-http 0")
	consumer.Close()
	awaitWorkers("User:alice millrace-http 1", "User:bob millrace-http 0")
}

func TestTheWorkersAndTheHistoryOfAQueueNeedDescribeOnItsGroup(t *testing.T) {
	t.Parallel()
	c := ct.StartWithUsers(t, ct.Options{Props: ct.WorkerProps()})
	c.CreateTopic("t", [][]int32{{1}}, "min.insync.replicas", "1", "retention.consumed.groups", "t")
	leader := c.Node(1).HTTPCaller("User:alice").Broker(1)
	await := func(want error) {
		t.Helper()
		c.Await(fmt.Sprint("the error is ", want), func() bool {
			_, workersErr := workers.Call.Ask(t.Context(), leader, "t", struct{}{})
			_, historyErr := status.QueueCall.Ask(t.Context(), leader, "t", status.TopicQuery{})
			return errors.Is(workersErr, want) && errors.Is(historyErr, want)
		})
	}
	await(kerr.TopicAuthorizationFailed)
	c.Node(1).Allow("alice", kmsg.ACLOperationDescribe, kmsg.ACLResourceTypeTopic, "t")
	await(kerr.GroupAuthorizationFailed)
	c.Node(1).Allow("alice", kmsg.ACLOperationDescribe, kmsg.ACLResourceTypeGroup, "t")
	await(nil)
}
