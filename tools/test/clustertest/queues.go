package clustertest

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"millrace/broker/feature/queue/header"
	"millrace/tools/client/queues"
)

// DelayCluster has a topic t with delayed delivery, whose first leader is broker 1.
type DelayCluster struct {
	*Cluster
	SharedClient *kgo.Client
	Ends         int
}

// DelayRecord returns a record of t. headers alternates keys and values.
func DelayRecord(value string, headers ...string) *kgo.Record {
	r := &kgo.Record{Topic: "t", Value: []byte(value)}
	for pair := range slices.Chunk(headers, 2) {
		r.Headers = append(r.Headers, kgo.RecordHeader{Key: pair[0], Value: []byte(pair[1])})
	}
	return r
}

// DelayedBy returns a record of t that is delivered after d.
func DelayedBy(d time.Duration, value string) *kgo.Record {
	return DelayRecord(value, header.DelayMs, fmt.Sprint(d.Milliseconds()))
}

// Send produces records with the shared client.
func (c *DelayCluster) Send(records ...*kgo.Record) {
	c.t.Helper()
	ctx, cancel := context.WithTimeout(c.t.Context(), Timeout)
	defer cancel()
	Must(c.t, c.SharedClient.ProduceSync(ctx, records...).FirstErr())
}

// WantWaiting lists the messages two at a time.
func (c *DelayCluster) WantWaiting(want ...string) (messages []queues.Waiting) {
	c.t.Helper()
	var got []string
	for from, more := "", true; more; more = from != "" {
		page, err := queues.ListWaiting(c.t.Context(), c.SharedClient, queues.WaitingQuery{Topic: "t", Cursor: from, Limit: 2})
		Must(c.t, err)
		for _, m := range page.Messages {
			got, messages = append(got, string(m.Value)), append(messages, m)
		}
		from = page.Next
	}
	if !slices.Equal(got, want) {
		c.t.Fatalf("%.20q wait, want %.20q", got, want)
	}
	return messages
}

// Aged returns a record for partition 0 of t that was created some time ago. ttl is its header, or 0.
func Aged(value string, age, ttl time.Duration) *kgo.Record {
	r := &kgo.Record{Topic: "t", Value: []byte(value), Timestamp: time.Now().Add(-age)}
	if ttl > 0 {
		r.Headers = []kgo.RecordHeader{{Key: header.TTLMs, Value: strconv.AppendInt(nil, ttl.Milliseconds(), 10)}}
	}
	return r
}

// Keyed returns a record for partition 0 of the topic "t". headers alternates names and values.
func Keyed(key string, headers ...string) *kgo.Record {
	r := &kgo.Record{Topic: "t", Key: []byte(key), Value: []byte("value of " + key)}
	for pair := range slices.Chunk(headers, 2) {
		r.Headers = append(r.Headers, kgo.RecordHeader{Key: pair[0], Value: []byte(pair[1])})
	}
	return r
}

// findAll pages through a look-up, and returns each record as partition:offset:state, and the bytes that were read.
func findAll(t *testing.T, client *kgo.Client, q queues.FindQuery) (found string, scannedBytes int64) {
	t.Helper()
	for {
		page, err := queues.Find(t.Context(), client, q)
		Must(t, err)
		for _, r := range page.Records {
			found += fmt.Sprintf(" %d:%d:%s", r.Partition, r.Offset, r.State)
		}
		scannedBytes += page.ScannedBytes
		if q.Cursor = page.Cursor; q.Cursor == "" {
			return strings.TrimSpace(found), scannedBytes
		}
	}
}

// WantFound checks the result of [FindAll].
func WantFound(t *testing.T, client *kgo.Client, q queues.FindQuery, want string) (scannedBytes int64) {
	t.Helper()
	got, scannedBytes := findAll(t, client, q)
	if got != want {
		t.Errorf("key %q, headers %q in %s: found %q, want %q", q.Key, q.Headers, q.Topic, got, want)
	}
	return scannedBytes
}

// WithDelay wraps a cluster whose topic t the caller creates.
func WithDelay(c *Cluster) *DelayCluster { return &DelayCluster{Cluster: c, SharedClient: c.Client()} }

// CreateQueue creates the queue t.
func (c *Cluster) CreateQueue(s queues.Settings) {
	c.t.Helper()
	_, err := queues.Create(c.t.Context(), c.Client(), "t", s, queues.CreateOptions{})
	Must(c.t, err)
}

// FinishJobs receives and accepts jobs in the given order, each in its first attempt.
func (c *Cluster) FinishJobs(values ...string) {
	c.t.Helper()
	queue := c.WorkQueue(c.Client())
	for _, v := range values {
		c.WantOutcome(queues.Accept(c.t.Context(), queue, c.ReceiveJob(queue, v+"#1").Receipt), nil)
	}
}

// AwaitJobs waits until the queue t has the counts "READY LOCKED RETRYING DEAD-LETTERING DELAYED".
func (c *Cluster) AwaitJobs(client *kgo.Client, want string) {
	c.t.Helper()
	c.Await("the counts are "+want, func() bool {
		n, err := queues.Counts(c.t.Context(), client, "t", "t")
		return err == nil && want == fmt.Sprint(n.Ready, n.Locked, n.Retrying, n.DeadLettering, n.Delayed)
	})
}

// CreateView creates a view of the topic source.
func CreateView(ctx context.Context, client *kgo.Client, name, source, filter string) error {
	_, err := kadm.NewClient(client).CreateTopic(ctx, -1, -1, map[string]*string{"view.source": &source, "view.filter": &filter}, name)
	return err
}

// InRegion returns a record for t whose value starts with its region.
func InRegion(partition int32, value string) *kgo.Record {
	return &kgo.Record{Topic: "t", Partition: partition, Value: []byte(value), Headers: []kgo.RecordHeader{{Key: "region", Value: []byte(value[:2])}}}
}

// WorkerProps returns settings with one group coordinator and one share coordinator.
func WorkerProps() map[string]string {
	return map[string]string{"share.coordinator.state.topic.num.partitions": "1", "offsets.topic.num.partitions": "1"}
}

// WorkQueue returns the queue "t" as a client sees it.
func (c *Cluster) WorkQueue(client *kgo.Client) *queues.Leaders {
	queue, err := queues.LeadersOf(c.t.Context(), client, "t")
	Must(c.t, err)
	return queue
}

// ReceiveJob waits for one job, which must be as described by VALUE#ATTEMPT.
func (c *Cluster) ReceiveJob(queue *queues.Leaders, want string) queues.Job {
	c.t.Helper()
	jobs, err := queues.Receive(c.t.Context(), queue, queues.ReceiveOptions{Wait: Timeout})
	if err != nil || len(jobs) != 1 || fmt.Sprintf("%s#%d", jobs[0].Value, jobs[0].Attempt) != want {
		c.t.Fatalf("received %v, %v; want %s", jobs, err, want)
	}
	return jobs[0]
}

// WantOutcome checks the error of the first outcome.
func (c *Cluster) WantOutcome(outcomes []queues.Outcome, want error) {
	c.t.Helper()
	if !errors.Is(outcomes[0].Err, want) {
		c.t.Fatalf("got %v, want %v", outcomes[0].Err, want)
	}
}
