package httpapi

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"millrace/broker/brokertest"
	"millrace/net/runtest"
	"millrace/tools/client/admin"
	"millrace/tools/client/queues"
	"millrace/tools/web"
)

type job struct {
	Partition      int32
	Value, Receipt string
	Attempt        int
	LockedUntil    int64 `json:"locked_until"`
}

// workQueue is a queue with a client of the API.
type workQueue struct {
	client
	name  string
	node  *brokertest.Node
	kafka *kgo.Client
}

func startForWorkers(t testing.TB) workQueue {
	n := brokertest.StartWeb(t, web.Applications(), map[string]string{
		"http.listen": "127.0.0.1:0", "group.share.min.record.lock.duration.ms": "1000",
		"share.coordinator.state.topic.num.partitions": "1", "offsets.topic.num.partitions": "1",
	})
	return workQueue{client: client{t, "http://" + n.Report().HTTP + "/v1"}, node: n, kafka: kafka(t, n)}
}

// create returns another queue on the same node. It has no back-off, unless change sets one.
func (q workQueue) create(name string, change func(*queues.Settings)) workQueue {
	s := queues.DefaultSettings()
	s.BackoffMs, s.LockMs = 0, 60_000
	if change != nil {
		change(&s)
	}
	if _, err := queues.Create(q.t.Context(), q.kafka, name, s, queues.CreateOptions{}); err != nil {
		q.t.Fatal(err)
	}
	q.name = name
	return q
}

func (q workQueue) send(values ...string) { q.produce("/topics/"+q.name+"/records", values...) }

func (q workQueue) call(operation string) reply { return q.post("/queues/"+q.name+"/"+operation, "") }

func jobsOf(r reply) []job {
	var page struct{ Jobs []job }
	_ = json.Unmarshal([]byte(r.text), &page) // the callers check the result
	return page.Jobs
}

// receive checks the jobs, each of which is written as VALUE#ATTEMPT.
func (q workQueue) receive(query, want string) []job {
	q.t.Helper()
	jobs := jobsOf(q.call("receive?"+query).want(q.t, 200, ""))
	var got []string
	for _, j := range jobs {
		got = append(got, fmt.Sprintf("%s#%d", j.Value, j.Attempt))
	}
	if strings.Join(got, " ") != want {
		q.t.Fatalf("received %.300q, want %.300q", got, want)
	}
	return jobs
}

func (q workQueue) acknowledge(operation string, jobs ...job) reply {
	var receipts []string
	for _, j := range jobs {
		receipts = append(receipts, j.Receipt)
	}
	return q.post("/queues/"+q.name+"/"+operation, `{"receipts":["`+strings.Join(receipts, `","`)+`"]}`)
}

func (q workQueue) configure(pairs ...string) {
	scope := admin.Scope{Group: q.name}
	changes, err := scope.ParseChanges(pairs, nil)
	if err == nil {
		err = admin.New(q.kafka, time.Minute).AlterConfigs(q.t.Context(), scope, changes, false)
	}
	if err != nil {
		q.t.Fatal(err)
	}
}

func (q workQueue) awaitMetric(line string) {
	runtest.Until(q.t, time.Minute, line, func() bool {
		resp, err := http.Get(strings.TrimSuffix(q.base, "/v1") + "/metrics")
		if err != nil {
			return false
		}
		defer resp.Body.Close()
		text, _ := io.ReadAll(resp.Body)
		return strings.Contains(string(text), "\nmillrace_"+line+"\n")
	})
}

func TestWorkersAcceptReleaseRejectAndExtend(t *testing.T) {
	t.Parallel()
	q := startForWorkers(t).create("jobs", nil)
	q.receive("", "")
	q.send("a", "b", "c", "d")
	jobs := q.receive("max=3", "a#1 b#1 c#1")
	q.call("accept?receipt="+jobs[0].Receipt).want(t, 200, "")
	q.acknowledge("release", jobs[1]).want(t, 200, "")
	q.acknowledge("reject", jobs[2]).want(t, 200, "")
	wantValues(t, q.get("/topics/dlq.jobs/records?wait=60").values(), "c")

	jobs = q.receive("max=10", "b#2 d#1")
	q.acknowledge("extend?duration=2h", jobs[0]).want(t, 400, "INVALID_REQUEST")
	q.acknowledge("extend?duration=30", jobs[0]).want(t, 400, "BAD_REQUEST")
	q.acknowledge("extend", jobs[0]).want(t, 200, "")
	q.acknowledge("extend?duration=1s", jobs[1]).want(t, 200, "")
	again := q.receive("wait=30", "d#2") // long before the queue's own lock duration has passed
	q.acknowledge("accept", jobs[0], again[0], again[0]).want(t, 200, "")
	q.receive("", "")

	q.configure("share.retry.backoff.ms=600000")
	q.send("e")
	q.acknowledge("release", q.receive("", "e#1")...).want(t, 200, "")
	q.receive("", "")
}

func TestAnExpiredOrForeignReceiptFinishesNothing(t *testing.T) {
	t.Parallel()
	q := startForWorkers(t).create("jobs", nil)
	other := q.create("other", nil)
	q.send("a", "b", "c")
	other.send("x")
	first, foreign := q.receive("max=3", "a#1 b#1 c#1"), other.receive("", "x#1")[0]
	q.acknowledge("extend?duration=1s", first[0]).want(t, 200, "")
	second := q.receive("wait=60", "a#2")[0]
	damaged := job{Receipt: second.Receipt[:50] + "____" + second.Receipt[54:]}
	for _, operation := range []string{"accept", "release", "reject", "extend"} {
		q.acknowledge(operation, first[0]).want(t, 409, "LOCK_ENDED")
		q.acknowledge(operation, foreign).want(t, 409, "FOREIGN_RECEIPT")
		q.acknowledge(operation, damaged).want(t, 400, "INVALID_RECEIPT")
		q.call(operation).want(t, 400, "BAD_REQUEST")
	}
	mixed := q.acknowledge("accept", first[0], first[1], damaged, second).want(t, 409, "LOCK_ENDED")
	var answer struct{ Results []struct{ Done bool } }
	if err := json.Unmarshal([]byte(mixed.text), &answer); err != nil || fmt.Sprint(answer.Results) != "[{false} {true} {false} {true}]" {
		t.Errorf("got %s", mixed.text)
	}
	q.acknowledge("accept", second).want(t, 409, "LOCK_ENDED") // the start offset has passed it
	other.acknowledge("accept", foreign).want(t, 200, "")

	q.node.Restart(t)
	q.base = "http://" + q.node.Report().HTTP + "/v1"
	q.kafka = kafka(t, q.node)
	q.acknowledge("accept", first[2]).want(t, 409, "LOCK_ENDED")
	old := q.receive("wait=60", "c#1")[0]

	q.do("DELETE", "/topics/jobs", nil).want(t, 204, "")
	q.call("receive").want(t, 404, "UNKNOWN_TOPIC_OR_PARTITION")
	q.create("jobs", nil).send("new", "new", "new")
	q.receive("max=3", "new#1 new#1 new#1")
	q.acknowledge("accept", old).want(t, 409, "FOREIGN_RECEIPT")
}

func TestReceiveObeysTheSettingsOfTheQueue(t *testing.T) {
	t.Parallel()
	q := startForWorkers(t).create("jobs", func(s *queues.Settings) { s.Priorities, s.Filter = true, "region = 'eu'" })
	const eu = `"headers":[{"key":"region","value":"eu"}]`
	q.post("/topics/jobs/records", `{"records":[{"value":"low",`+eu+`},{"value":"elsewhere"},{"value":"later","delay":"1h",`+eu+`},
		{"value":"high","priority":9,`+eu+`}]}`).want(t, 200, "")
	q.receive("", "high#1")
	q.receive("max=10", "low#1")
	q.receive("", "")
	q.configure("exclusive=true")
	q.call("receive?wait=60").want(t, 400, "POLICY_VIOLATION")

	q.post("/topics", `{"name":"plain"}`).want(t, 201, "")
	q.post("/queues/plain/receive", "").want(t, 404, "RESOURCE_NOT_FOUND")
	q.post("/queues/jobs/receive", `{"max":3}`).want(t, 400, "BAD_REQUEST")
}

func TestAnOrderedQueueDeliversOneJobOfAKeyAtATime(t *testing.T) {
	t.Parallel()
	q := startForWorkers(t).create("jobs", func(s *queues.Settings) { s.Ordered = true })
	q.produce("/topics/jobs/records?key=a", "a1", "a2")
	q.produce("/topics/jobs/records?key=b", "b1")
	jobs := q.receive("max=10", "a1#1 b1#1")
	q.receive("", "")
	q.acknowledge("release", jobs[0]).want(t, 200, "")
	q.acknowledge("accept", q.receive("max=10&wait=60", "a1#2")...).want(t, 200, "")
	q.receive("wait=60", "a2#1")
}

func TestEveryPartitionGetsItsTurnAlsoIfItIsAddedLater(t *testing.T) {
	t.Parallel()
	q := startForWorkers(t).create("jobs", nil)
	if _, err := kadm.NewClient(q.kafka).UpdatePartitions(t.Context(), 3, "jobs"); err != nil {
		t.Fatal(err)
	}
	for p := range 3 {
		q.produce(fmt.Sprint("/topics/jobs/records?partition=", p), slices.Repeat([]string{"v"}, 200)...)
	}
	seen := map[int32]bool{}
	for i := 0; len(seen) < 3; i++ {
		if i == 150 {
			t.Fatalf("only these partitions were read: %v", seen)
		}
		seen[q.receive("wait=60", "v#1")[0].Partition] = true
	}
}

func TestJobsThatDoNotFitInThePageKeepTheirAttempts(t *testing.T) {
	t.Parallel()
	q := startForWorkers(t).create("jobs", nil)
	headers := make([]kgo.RecordHeader, 20_000) // the broker sends all three jobs, because headers are large only once decoded
	producer := kafka(t, q.node, kgo.ProducerBatchCompression(kgo.ZstdCompression()), kgo.ProducerBatchMaxBytes(8<<20), kgo.ManualFlushing())
	for range 3 {
		producer.Produce(t.Context(), &kgo.Record{Topic: "jobs", Value: []byte("x"), Headers: headers}, nil)
	}
	if err := producer.Flush(t.Context()); err != nil {
		t.Fatal(err)
	}
	q.receive("max=10", "x#1 x#1")
	q.receive("max=10", "x#1")
}

func TestWorkersFollowTheGroupWhenItIsDeleted(t *testing.T) {
	t.Parallel()
	q := startForWorkers(t).create("jobs", nil)
	q.receive("", "")
	if deleted, err := kadm.NewClient(q.kafka).DeleteGroup(t.Context(), "jobs"); err != nil || deleted.Err != nil {
		t.Fatal(err, deleted.Err)
	}
	q.send("a")
	runtest.Until(t, time.Minute, "the job is accepted", func() bool {
		r := q.acknowledge("accept", q.receive("wait=60", "a#1")...)
		if r.status != 200 {
			r.want(t, 409, "LOCK_ENDED") // the deleted group's leader has delivered it
		}
		return r.status == 200
	})
	q.receive("", "")
}

func TestManyWaitingWorkersNeedFewConnectionsAndLockNothingWhenTheyLeave(t *testing.T) {
	t.Parallel()
	const workers = 150
	q := startForWorkers(t).create("jobs", nil)
	gone, leave := context.WithCancel(t.Context())
	var waiting sync.WaitGroup
	for range 10 {
		req, _ := http.NewRequestWithContext(gone, "POST", q.base+"/queues/jobs/receive?wait=60", nil)
		waiting.Go(func() { _, _ = http.DefaultClient.Do(req) })
	}
	q.awaitMetric(`http_streams{handler="api"} 10`)
	leave()
	waiting.Wait()
	q.awaitMetric(`http_streams{handler="api"} 0`)

	var firstAttempts atomic.Int64
	for i := 1; i <= workers; i++ {
		waiting.Go(func() {
			jobs := jobsOf(q.call("receive?wait=60"))
			if len(jobs) == 1 && jobs[0].Attempt == 1 {
				firstAttempts.Add(1)
			}
		})
		if i%25 == 0 {
			q.awaitMetric(fmt.Sprint(`http_streams{handler="api"} `, i))
		}
	}
	q.awaitMetric("share_waiting_fetches 1")
	other := q.create("other", nil)
	other.send("x")
	other.acknowledge("accept", other.receive("wait=60", "x#1")...).want(t, 200, "")
	q.get("/topics/dlq.jobs/records?wait=0").want(t, 200, "")
	q.send(slices.Repeat([]string{"v"}, workers)...)
	waiting.Wait()
	if n := firstAttempts.Load(); n != workers {
		t.Errorf("%d of %d workers got a job at its first attempt", n, workers)
	}
}

// BenchmarkWorkers compares 16 workers that take batches of 10 jobs through the HTTP API and as share consumers.
func BenchmarkWorkers(b *testing.B) {
	const workers, batch = 16, 10
	http.DefaultTransport.(*http.Transport).MaxIdleConnsPerHost = workers
	run := func(b *testing.B, newWorker func(workQueue) func(context.Context) int) {
		q := startForWorkers(b).create("jobs", nil)
		for range b.N/batch + 1 {
			q.send(slices.Repeat([]string{strings.Repeat("v", 100)}, batch)...)
		}
		ctx, cancel := context.WithCancel(b.Context())
		var done atomic.Int64
		var running sync.WaitGroup
		started := sync.OnceFunc(b.ResetTimer)
		for range workers {
			work := newWorker(q)
			running.Go(func() {
				for ctx.Err() == nil {
					if n := work(ctx); n > 0 {
						started()
						if done.Add(int64(n)) >= int64(b.N) {
							cancel()
						}
					}
				}
			})
		}
		running.Wait()
		cancel()
		b.StopTimer()
		b.ReportMetric(float64(done.Load())/b.Elapsed().Seconds(), "jobs/s")
	}
	b.Run("http", func(b *testing.B) {
		run(b, func(q workQueue) func(context.Context) int {
			return func(context.Context) int {
				jobs := jobsOf(q.call(fmt.Sprint("receive?max=", batch)))
				if len(jobs) == 0 || q.acknowledge("accept", jobs...).status != 200 {
					return 0
				}
				return len(jobs)
			}
		})
	})
	b.Run("kafka", func(b *testing.B) {
		run(b, func(q workQueue) func(context.Context) int {
			consumer := kafka(b, q.node, kgo.ShareGroup("jobs"), kgo.ConsumeTopics("jobs"), kgo.ShareMaxRecords(batch), kgo.ShareMaxRecordsStrict())
			return func(ctx context.Context) int { return consumer.PollFetches(ctx).NumRecords() } // the next poll accepts them
		})
	})
}
