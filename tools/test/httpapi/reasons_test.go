//go:build long

package httpapi

import (
	"encoding/json"
	"net/url"
	"strings"
	"testing"

	"millrace/tools/client/queues"
	"millrace/tools/client/records"
)

// wantReasons waits for the queue's dead letters, and checks the reasons of their workers.
func (q workQueue) wantReasons(want ...string) {
	q.t.Helper()
	var page struct {
		Letters []struct {
			Reason string `json:"worker_reason"`
		} `json:"dead_letters"`
	}
	for len(page.Letters) < len(want) {
		text := q.get("/queues/"+q.name+"/dead-letters").want(q.t, 200, "").text
		if err := json.Unmarshal([]byte(text), &page); err != nil || records.Pause(q.t.Context()) != nil {
			q.t.Fatal(text, err)
		}
	}
	for i, reason := range want {
		if got := page.Letters[i].Reason; got != reason {
			q.t.Errorf("dead letter %d has the reason %q, want %q", i, got, reason)
		}
	}
}

func (q workQueue) fail(operation, job, reason string) {
	q.t.Helper()
	q.call(operation+"?"+url.Values{"receipt": {q.receive("wait=30", job)[0].Receipt}, "reason": {reason}}.Encode()).want(q.t, 200, "")
}

func TestADeadLetterHasTheReasonOfItsLastAttempt(t *testing.T) {
	q := startForWorkers(t).create("jobs", func(s *queues.Settings) { s.Attempts = 2 })
	q.send("a")
	q.fail("release", "a#1", "first")
	q.fail("release", "a#2", "second\n\"line\" \xff")
	q.send("b")
	q.fail("release", "b#1", "first")
	q.fail("release", "b#2", "")
	q.send("c")
	q.fail("reject", "c#1", "x"+strings.Repeat("é", 2400))
	q.wantReasons("second\n\"line\" ?", "", "x"+strings.Repeat("é", 511))
	q.get("/topics/dlq.jobs/records").wantText(t, `"key":"__dlq.errors.worker.reason","value":"second`)
}

func TestAJobThatIsSentBackLosesItsReason(t *testing.T) {
	q := startForWorkers(t).create("jobs", nil)
	q.send("a")
	q.fail("reject", "a#1", "stale")
	q.wantReasons("stale")
	q.post("/topics/dlq.jobs/redrive", `{}`).want(t, 200, "")
	again := q.call("receive?wait=30").wantText(t, `"value":"a"`)
	if strings.Contains(again.text, "stale") {
		t.Errorf("the job is %s", again.text)
	}
	q.call("reject?receipt="+jobsOf(again)[0].Receipt).want(t, 200, "")
	q.wantReasons("")
}
