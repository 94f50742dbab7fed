package memory

import (
	"strings"
	"testing"
	"time"

	"millrace/broker/base/metrics/condition"
	"millrace/net/fair"
	"millrace/net/server"
)

func TestOnlyExhaustedRequestMemoryMakesANodeUnready(t *testing.T) {
	alice := fair.User{Name: "User:alice", Authenticated: true}
	for name, tc := range map[string]struct {
		shortage       server.Shortage
		warns, unready bool
	}{
		"for a moment":        {shortage: server.Shortage{Waiting: time.Second, Exhausted: time.Second}},
		"a user at its share": {shortage: server.Shortage{Waiting: time.Hour}, warns: true},
		"exhausted":           {shortage: server.Shortage{Waiting: time.Hour, Exhausted: time.Hour}, warns: true, unready: true},
	} {
		var l condition.List
		tc.shortage.User = alice
		checkRequestMemory(&l, tc.shortage)
		if l.Has(condition.RequestMemoryShort) != tc.warns || len(l.Unready()) > 0 != tc.unready {
			t.Errorf("%s: %v", name, l)
		}
		for _, c := range l {
			if strings.Contains(c.Message, alice.Name) != (c.Severity == condition.Warning) {
				t.Errorf("%s: the warning, and nothing public, must name the user: %v", name, c)
			}
		}
	}
}

func TestAHeapThatStaysFullIsReported(t *testing.T) {
	var w heapWatch
	now := time.Now()
	for i, step := range []struct {
		after time.Duration
		live  uint64
		want  condition.Severity
	}{
		{0, 200, ""}, {time.Second, 200, ""}, {time.Second, 50, ""}, {time.Second, 95, ""},
		{time.Minute, 95, condition.Warning}, {time.Second, 110, condition.Warning},
		{time.Minute, 110, condition.Unready}, {time.Second, 50, ""},
	} {
		var l condition.List
		now = now.Add(step.after)
		w.check(&l, now, heapSample{live: step.live, limit: 100})
		if l = append(l, condition.Condition{}); l[0].Severity != step.want {
			t.Errorf("step %d: %v, want severity %q", i, l, step.want)
		}
	}
	if s := readHeap(); s.limit == 0 {
		t.Errorf("the runtime reports %+v", s)
	}
}
