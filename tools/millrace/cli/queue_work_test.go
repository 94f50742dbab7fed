//go:build long

package cli

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"millrace/broker/brokertest"
	"millrace/tools/client/queues"
	"millrace/tools/test/clustertest"
)

func withWorkQueue(t *testing.T) *transcript {
	tr := newTranscript(t, brokertest.Start(t, map[string]string{
		"group.share.min.record.lock.duration.ms": "1000", "share.coordinator.state.topic.num.partitions": "1", "offsets.topic.num.partitions": "1",
	}).Addr)
	tr.dir = t.TempDir()
	tr.must("", "topic create jobs --partitions 1 --set retention.consumed.groups=jobs")
	return tr
}

func TestQueueWork(t *testing.T) {
	t.Parallel()
	tr := withWorkQueue(t)
	tr.mask(`fork/exec \S+`, "fork/exec FILE")
	if err := os.WriteFile(filepath.Join(tr.dir, "broken"), []byte("#!/no/such/interpreter\n"), 0o700); err != nil {
		t.Fatal(err)
	}
	tr.must("alice:resize\nbob:crop\n", "produce jobs --key-separator : --header trace-id=7")
	tr.run("queue work jobs cat")
	tr.run("queue work jobs -- no-such-command")
	tr.run("queue work jobs -- DIR/broken")
	tr.run("queue work jobs --count 1 -- sh -c 'exit 3'")
	tr.run(`queue work jobs --idle 100ms -- sh -c 'echo $(cat) $MILLRACE_JOB_KEY $MILLRACE_JOB_OFFSET $MILLRACE_JOB_ATTEMPT $MILLRACE_JOB_HEADER_TRACE_ID'`)
	tr.must("", "topic create plain")
	tr.run("queue work plain -- cat")
	tr.run("queue work nope -- cat")
	tr.run("queue list jobs")
	tr.must("", "config set --group jobs share.delivery.count.limit=2")
	tr.must("fail\n", "produce jobs")
	tr.run("queue work jobs --count 2 -- false")
}

func TestQueueWorkGoesOnAfterAJobThatItCannotRead(t *testing.T) {
	t.Parallel()
	tr := withWorkQueue(t)
	tr.must("", "config set --group jobs share.delivery.count.limit=2")
	client, err := kgo.NewClient(kgo.SeedBrokers(tr.brokers))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	if err := client.ProduceSync(t.Context(), &kgo.Record{Topic: "jobs", Headers: make([]kgo.RecordHeader, 70_000)}).FirstErr(); err != nil {
		t.Fatal(err)
	}
	tr.must("good\n", "produce jobs")
	out := tr.must("", "queue work jobs --count 1 -- sh -c 'echo $(cat) $MILLRACE_JOB_ATTEMPT'")
	if !strings.Contains(out, "A job cannot be read") || !strings.Contains(out, "good 1") {
		t.Error(out)
	}
}

func TestQueueWorkRunsCommandsSideBySideAndKeepsTheirLocks(t *testing.T) {
	t.Parallel()
	tr := withWorkQueue(t)
	tr.must("", "config set --group jobs share.record.lock.duration.ms=3000")
	tr.must("1\n2\n3\n", "produce jobs")
	// Each command waits for the other two, and then outlasts its first lock.
	out := tr.must("", `queue work jobs --concurrency 3 --count 3 -- sh -c 'cd DIR; touch $(cat); until [ -e 1 -a -e 2 -a -e 3 ]; do sleep 0.05; done; sleep 3.2'`)
	if !strings.Contains(out, "Accepted 3 jobs") {
		t.Error(out)
	}
}

func TestQueueWorkStopsACommandWhoseLockIsLost(t *testing.T) {
	t.Parallel()
	tr := withWorkQueue(t)
	tr.must("", "config set --group jobs share.record.lock.duration.ms=1000 share.renew.acknowledge.enable=false")
	tr.must("1\n", "produce jobs")
	out := tr.must("", "queue work jobs --count 1 -- sleep 600")
	if !strings.Contains(out, "lost its lock, so its command was stopped") {
		t.Error(out)
	}
}

func TestAJobCannotSetOtherVariablesOrKeepItsCommandFromStarting(t *testing.T) {
	env := jobEnvironment([]string{"PATH=/bin", "MILLRACE_JOB_KEY=inherited"}, queues.Job{Attempt: 2, Record: &kgo.Record{
		Topic: "jobs", Key: []byte("a\x00b"),
		Headers: []kgo.RecordHeader{{Key: "large", Value: make([]byte, 1<<20)}, {Key: "x=\x00LD_PRELOAD", Value: []byte("$(evil)")}},
	}})
	env = slices.DeleteFunc(env, func(v string) bool { return strings.HasPrefix(v, "MILLRACE_JOB_TIMESTAMP=") })
	const want = "PATH=/bin MILLRACE_JOB_QUEUE=jobs MILLRACE_JOB_PARTITION=0 MILLRACE_JOB_OFFSET=0 MILLRACE_JOB_ATTEMPT=2 " +
		"MILLRACE_JOB_KEY_BASE64=YQBi MILLRACE_JOB_HEADER_X__LD_PRELOAD=$(evil) MILLRACE_JOB_INCOMPLETE=1"
	if got := strings.Join(env, " "); got != want {
		t.Errorf("got %.500s", got)
	}
}

func TestAnIdleWorkerStaysWhileAPartitionOfItsQueueIsOffline(t *testing.T) {
	t.Parallel()
	c := clustertest.Start(t, clustertest.Options{Controllers: 1})
	tr := newTranscript(t, c.Node(1).Addr)
	tr.must("", "queue create jobs --partitions 3 --replicas 1")
	for p := range int32(3) {
		if c.Node(1).Partition("jobs", p).Leader == 3 {
			tr.must("last job", fmt.Sprint("produce jobs --partition ", p))
		}
	}
	c.Stop(c.Node(3))
	ctx, cancel := context.WithTimeout(t.Context(), clustertest.Timeout)
	defer cancel()
	printed, out := io.Pipe()
	go func() {
		defer out.Close()
		tr.execute(ctx, strings.NewReader(""), out, out, "queue work jobs --idle 100ms --count 1 -- cat")
	}()
	lines := bufio.NewScanner(printed)
	for lines.Scan() && !strings.Contains(lines.Text(), "will keep trying") {
	}
	c.Start(c.Node(3))
	worked := false
	for lines.Scan() {
		worked = worked || strings.Contains(lines.Text(), "last job")
	}
	if !worked {
		t.Error("the worker has ended without the job")
	}
}

func TestADeadLetterHasTheExitStatusAndTheEndOfTheErrorOutput(t *testing.T) {
	t.Parallel()
	tr := withWorkQueue(t)
	tr.must("", "queue create mail --attempts 2")
	tr.must("a\n", "produce mail")
	tr.must("", `queue work mail --count 2 -- sh -c 'seq 20000 >&2; echo no such user >&2; exit 3'`)
	client, err := kgo.NewClient(kgo.SeedBrokers(tr.brokers), kgo.ConsumeTopics("dlq.mail"))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	headers := client.PollFetches(t.Context()).Records()[0].Headers
	reason := string(headers[len(headers)-1].Value)
	if len(reason) != queues.MaxReasonBytes || !strings.HasPrefix(reason, "exit status 3: ") || !strings.HasSuffix(reason, "\n20000\nno such user") {
		t.Errorf("the reason is %q", reason)
	}
	tr.mask(`\d{4}-\d\d-\d\dT\S+`, "TIME")
	tr.run("queue dead mail")
	tr.mask(`\b\d+(\.\d+)?s\b`, "Ns")
	tr.mask(`(?s)QUEUE .*\nUSER`, "USER")
	tr.run("queue describe mail")
}
