//go:build long

package queues

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"millrace/net/wait"
)

// receiveOne waits for one job, and returns it with the leaders of its queue.
func (n *queueNode) receiveOne(name string) (*Leaders, Job) {
	n.Helper()
	queue, err := LeadersOf(n.Context(), n.client, name)
	n.must(err)
	jobs, err := Receive(n.Context(), queue, ReceiveOptions{Wait: time.Minute})
	if len(jobs) != 1 {
		n.Fatalf("got %d jobs of %s and the error %v", len(jobs), name, err)
	}
	return queue, jobs[0]
}

func (n *queueNode) awaitFigures(name string, ready, deadLettering, dead int) {
	n.Helper()
	n.must(wait.ForSuccess(n.Context(), time.Minute, 20*time.Millisecond, func(context.Context) error {
		q := n.describe(name)
		if got, want := fmt.Sprint(q.Ready, q.DeadLettering, q.Dead), fmt.Sprint(ready, deadLettering, dead); got != want {
			return fmt.Errorf("the ready, dead-lettering and dead jobs are %s; want %s", got, want)
		}
		return nil
	}))
}

func (n *queueNode) sendWithTTL(topic, value string, ttlMs int) {
	n.Helper()
	ttl := kgo.RecordHeader{Key: "millrace.ttl.ms", Value: fmt.Append(nil, ttlMs)}
	job := &kgo.Record{Topic: topic, Key: []byte("key"), Value: []byte(value), Headers: []kgo.RecordHeader{ttl}}
	n.must(n.client.ProduceSync(n.Context(), job).FirstErr())
}

func TestABackoffEndsWhenItsJobExpires(t *testing.T) {
	for _, ordered := range []bool{false, true} {
		t.Run(fmt.Sprint("ordered=", ordered), func(t *testing.T) {
			n := startQueueNode(t)
			n.create("jobs", settingsWith(func(s *Settings) { s.BackoffMs, s.DeadLetterExpired, s.Ordered = s.MaxBackoffMs, true, ordered }), Created)
			queue, err := LeadersOf(n.Context(), n.client, "jobs")
			n.must(err)
			sent := 0
			for ttlMs, released := 1000, false; !released; ttlMs *= 2 { // on a busy machine a job can expire before it is received
				n.sendWithTTL("jobs", "old", ttlMs)
				sent++
				jobs, err := Receive(n.Context(), queue, ReceiveOptions{Wait: time.Duration(ttlMs) * time.Millisecond})
				n.must(err)
				if released = len(jobs) > 0; released {
					n.must(Release(n.Context(), queue, "", jobs[0].Receipt)[0].Err)
				}
			}
			n.sendWithTTL("jobs", "live", 3_600_000)
			n.awaitFigures("jobs", 1, 0, sent)
			if _, job := n.receiveOne("jobs"); string(job.Value) != "live" {
				t.Errorf("got the job %q", job.Value)
			}
		})
	}
}

func TestExpiredJobsBehindALiveOneAreCountedUntilTheyAreDeadLetters(t *testing.T) {
	n := startQueueNode(t)
	n.create("jobs", settingsWith(func(s *Settings) { s.DeadLetterExpired = true }), Created)
	n.send("jobs", "live")
	for range 3 {
		n.sendWithTTL("jobs", "old", 1)
	}
	n.awaitFigures("jobs", 1, 3, 0)
	queue, job := n.receiveOne("jobs")
	n.must(Accept(n.Context(), queue, job.Receipt)[0].Err)
	n.awaitFigures("jobs", 0, 0, 3)
}

func TestDescribeWarnsOfBusyKeysThatHoldUpTheOthers(t *testing.T) {
	n := startQueueNode(t)
	n.create("jobs", settingsWith(func(s *Settings) { s.Ordered, s.BackoffMs = true, s.MaxBackoffMs }), Created)
	jobs := make([]*kgo.Record, 24_000)
	for i := range jobs {
		jobs[i] = &kgo.Record{Topic: "jobs", Key: []byte{byte(i % 2)}}
	}
	n.must(n.client.ProduceSync(n.Context(), jobs...).FirstErr())
	n.wantSound("jobs")
	queue, _ := n.receiveOne("jobs")
	n.must(wait.ForSuccess(n.Context(), time.Minute, 20*time.Millisecond, func(ctx context.Context) error {
		_, err := TryReceive(ctx, queue, ReceiveOptions{})
		if got := n.describe("jobs").Warnings; len(got) != 1 || !strings.Contains(got[0].Problem, "whatever their key") {
			return fmt.Errorf("got the warnings %q after a receive with the error %v", got, err)
		}
		return nil
	}))
}

func TestARedriveIntoAFullQueueSaysSo(t *testing.T) {
	n := startQueueNode(t)
	n.create("jobs", settingsWith(func(s *Settings) { s.MaxBytes = 1 }), Created)
	n.send("jobs", "failed")
	queue, job := n.receiveOne("jobs")
	n.must(Reject(n.Context(), queue, "", job.Receipt)[0].Err)
	n.awaitFigures("jobs", 0, 0, 1)
	n.send("jobs", "fills the queue")
	newClient := func(opts ...kgo.Opt) (*kgo.Client, error) {
		return kgo.NewClient(append(opts, kgo.SeedBrokers(n.addr))...)
	}
	for timeout := time.Second; ; timeout *= 2 { // on a busy machine an earlier request can time out
		_, err := Redrive(n.Context(), newClient, RedriveRequest{Topic: "dlq.jobs", Timeout: timeout})
		if err != nil && strings.Contains(err.Error(), "the queue is full") {
			break
		}
		if err == nil || timeout > 15*time.Second {
			t.Fatalf("got the error %v", err)
		}
	}
	n.awaitFigures("jobs", 1, 0, 1)
}
