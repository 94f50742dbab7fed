package consoletest_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"millrace/tools/client/admin"
	"millrace/tools/client/queues"
	"millrace/tools/web/console/consoletest"
)

func TestCreateAQueueAndAView(t *testing.T) {
	n := start(t)
	n.Post("/topics/~new", "topic", "jobs", "delay", "on", "ttl", "on", "index_header", "id").Want(200, "jobs Healthy delay ttl index", "Waiting")
	n.Post("/topics/~new", "topic", "eu", "view_of", "jobs", "filter", "region =").Want(422, "view.filter")
	n.Post("/topics/~new", "topic", "eu", "view_of", "jobs", "filter", "region = '<b>'").
		Want(200, "the records of jobs with region = '<b>'").Without("<b>", "/eu/produce")
	n.Get("/topics").Want(200, "eu view of jobs", "jobs delay ttl index")
	n.Get("/topics/orders/produce").Without("/waiting", "/redrive", `name="delay"`)
	n.Post("/topics/orders/produce", "value", "x", "delay", "5m").Want(409, "millrace topic alter orders --set queue.features=delay")
}

func TestDelayFindTraceAndCancelAMessage(t *testing.T) {
	n := start(t)
	n.Post("/topics/~new", "topic", "jobs", "delay", "on", "priority", "on").Want(200)
	n.Get("/topics/jobs/waiting").Want(200, "No waiting messages")
	n.Post("/topics/jobs/produce", "delay", "soon", "priority", "10").Want(422, "Must be a duration", "Must be from 0 to 9")
	n.Post("/topics/jobs/produce", "key", "<i>", "value", "<b>", "delay", "2h", "priority", "9").
		Want(200, "Stored the record", "Delayed", "Waiting It is released at this time", "millrace.priority 9").Without("<b>", "<i>")
	n.Get("/topics/jobs/lookup?key=%3Ci%3E").Want(200, "Delayed 0 0 <i> <b>", "was scanned").Without("<b>", "<i>")
	n.Get("/topics/jobs/lookup?key=other").Want(200, "No matches")
	n.Get("/topics/jobs/lookup?header=id").Want(422, "NAME=VALUE")
	cancel := n.Await("/topics/jobs/waiting", "1 waiting message", "<i> <b>").Without("<b>", "<i>").Find(`action="([^"]*/cancel)"`)

	n.Post("/acls", "principal", "alice", "operation", "read", "topic", "jobs").Want(200)
	alice := consoletest.Visit(t, n.cluster.Node(1).Broker, "User:alice")
	alice.Await("/topics/jobs", "Waiting")
	alice.Post(cancel).Want(403, "millrace acl allow alice delete --topic jobs")

	n.Post(cancel).Want(200, "Cancelled the message", "No waiting messages")
	n.Post("/topics/jobs/waiting/0/7/cancel").Want(409, "No message waits")
	n.Get("/topics/jobs/trace/0/0").Want(200, "Cancelled").Without("/cancel")
	n.Get("/topics/jobs/trace/0/7").Want(404, "no record at offset 7")
}

func (n node) configureGroup(group string, configs ...string) {
	n.t.Helper()
	n.configure(admin.Scope{Group: group}, configs...)
}

func (n node) configure(scope admin.Scope, configs ...string) {
	n.t.Helper()
	changes, err := scope.ParseChanges(configs, nil)
	n.must(err)
	n.must(admin.New(n.client, time.Minute).AlterConfigs(n.t.Context(), scope, changes, false))
}

func TestFollowARecordToItsDeadLetterAndSendItBack(t *testing.T) {
	n := start(t)
	n.Post("/topics/~new", "topic", "dlq.orders", "dead_letters", "on").Want(200, "dead letters", "Redrive")
	n.configureGroup("workers", "errors.deadletterqueue.topic.name=dlq.orders", "share.auto.offset.reset=earliest",
		"share.filter=kind <> '<b>'", "share.retry.backoff.ms=5s", "exclusive=true")
	n.Post("/topics/orders/produce", "value", "job", "partition", "1", "headers", "kind=a").Want(200)
	worker := n.cluster.Client(kgo.ShareGroup("workers"), kgo.ConsumeTopics("orders"), kgo.ClientID("first-worker"))
	worker.MarkAcks(kgo.AckReject, worker.PollFetches(t.Context()).Records()...)
	n.must(worker.FlushAcks(t.Context()))
	n.Await("/groups/view?group=workers", "The active member is first-worker", "Filter kind <> '<b>'",
		"Back-off 5s after the first failure, then 2.0 times as long after each, up to 1h", "Dead letters dlq.orders").Without("<b>")
	n.Await("/topics/orders/trace/1/0", "Dead-lettered in group workers", "Offset rejected by client")

	n.Get("/topics/dlq.orders/dead-letters").Want(200, "rejected 1 orders 1:0 in workers", "Send back")
	n.Get("/topics/dlq.orders/redrive").Want(200, "Every group of that topic gets it again").Without(`id="send"`)
	n.Get("/topics/dlq.orders/redrive?preview=&group=other").Want(200, "Nothing is left")
	n.Get("/topics/dlq.orders/redrive?preview=&source=orders").Want(200, "Would send back 1 dead letter", "orders workers 1")
	consoletest.Visit(t, n.cluster.Node(1).Broker, "User:alice").Post("/topics/dlq.orders/redrive").Want(403)
	n.Post("/topics/dlq.orders/redrive", "source", "orders").Want(200, "Sent back 1 dead letter")
	n.Post("/topics/dlq.orders/redrive").Want(200, "Nothing is left")
	n.Await("/topics/orders/records/1/1", "job", "kind a").Without("__dlq")
}

func TestATopicNamesTheGroupThatStopsItsDeletion(t *testing.T) {
	n := start(t)
	n.cluster.CreateTopic("mails", [][]int32{{1}}, "retention.consumed.groups", "<b>senders")
	n.Await("/topics/mails", "group <b>senders in retention.consumed.groups does not exist").Without("<b>")
	n.Get("/topics/orders").Without("retention.consumed.groups")
}

func TestSendBackOneDeadLetterAndDiscardAnother(t *testing.T) {
	n := start(t)
	n.Post("/topics/~new", "topic", "dlq.orders", "dead_letters", "on").Want(200)
	n.configureGroup("<b>", "errors.deadletterqueue.topic.name=dlq.orders")
	n.configure(admin.Scope{Topic: "orders"}, "retention.consumed.groups=<b>")
	for _, value := range []string{"<b>first", "second"} {
		n.Post("/topics/dlq.orders/produce", "value", value, "partition", "0",
			"headers", "__dlq.errors.topic=orders\n__dlq.errors.partition=1\n__dlq.errors.offset=5\n__dlq.errors.group=<b>").Want(200)
	}
	n.Get("/topics/dlq.orders/dead-letters").Want(200, "first", "second").Without("<b>").Without("Back to queue")
	consoletest.Visit(t, n.cluster.Node(1).Broker, "User:alice").Post("/topics/dlq.orders/dead-letters/0/1/discard").Want(403)
	n.Post("/topics/dlq.orders/dead-letters/0/1/redrive").Want(200, "Sent back the dead letter 0:1", "first").Without(">second<")
	n.Post("/topics/dlq.orders/dead-letters/0/1/redrive").Want(404, "sent back or discarded already")
	n.Post("/topics/dlq.orders/dead-letters/0/0/discard").Want(200, "No dead letters")
	n.Await("/topics/orders/records/1/0", "second")
}

func TestAForgedDeadLetterIsNotSentToAForeignTopic(t *testing.T) {
	n := start(t)
	n.Post("/queues/~new", "name", "jobs").Want(200)
	n.must(admin.SetStartOffsets(t.Context(), n.client, "readers", kadm.Offsets{"orders": {0: {Topic: "orders"}}}))
	n.configureGroup("readers", "errors.deadletterqueue.topic.name=dlq.jobs")
	n.must(queues.EnsureGroup(t.Context(), n.client, "orders", "jobs")) // only subscribes
	for i, group := range []string{"jobs", "readers", "unknown"} {
		n.Post("/topics/dlq.jobs/produce", "value", "payload", "partition", "0",
			"headers", "__dlq.errors.topic=orders\n__dlq.errors.partition=1\n__dlq.errors.offset=5\n__dlq.errors.group="+group).Want(200)
		n.Post(fmt.Sprintf("/topics/dlq.jobs/dead-letters/0/%d/redrive", i)).Want(422, "may be forged")
	}
	n.Post("/topics/dlq.jobs/redrive").Want(422, "may be forged")
	n.Post("/topics/dlq.jobs/redrive", "group", "jobs").Want(422, "may be forged")
	n.Get("/topics/orders").Want(200).Without("payload")
}
