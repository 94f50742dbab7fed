package audit

import (
	"fmt"
	"math/rand/v2"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/net/server"
)

func loggedIn(user, host string) server.Client {
	c := from(user, host)
	c.Principal.Mechanism = "PLAIN"
	return c
}

// joinedDetails joins the details of the resources with an outcome, and removes the marks of continuation.
func joinedDetails(events []Event, outcome string) string {
	var all strings.Builder
	for _, e := range events {
		for _, r := range e.Resources {
			if r.Outcome == outcome {
				all.WriteString(strings.TrimSuffix(strings.TrimPrefix(r.Detail, "..."), "..."))
			}
		}
	}
	return all.String()
}

func TestPaddingHidesNoPartOfAChange(t *testing.T) {
	for seed := range uint64(20) {
		withLog(t, func(t *testing.T, l *Log, m *memory) {
			random := rand.New(rand.NewPCG(seed, 0))
			padded := func(end string) string { return strings.Repeat("é", random.IntN(1<<random.IntN(13))) + end }
			resource := kmsg.IncrementalAlterConfigsRequestResource{ResourceType: kmsg.ConfigResourceTypeGroupConfig, ResourceName: padded("g")}
			var want []string
			for i := range 1 + random.IntN(300) {
				c := kmsg.IncrementalAlterConfigsRequestResourceConfig{Name: padded(fmt.Sprint("key", i)), Value: new(padded("value"))}
				resource.Configs, want = append(resource.Configs, c), append(want, "SET "+c.Name+"="+*c.Value)
			}
			result := kmsg.IncrementalAlterConfigsResponseResource{ResourceType: resource.ResourceType, ResourceName: resource.ResourceName}
			refused := result
			refused.ErrorCode = kerr.InvalidRequest.Code
			l.Answered(loggedIn("a", "10.0.0.1"),
				&kmsg.IncrementalAlterConfigsRequest{Resources: []kmsg.IncrementalAlterConfigsRequestResource{resource}},
				&kmsg.IncrementalAlterConfigsResponse{Resources: []kmsg.IncrementalAlterConfigsResponseResource{refused, result}})
			events, _ := m.after(time.Second)
			got := joinedDetails(events, Success)
			if !strings.Contains(got, strings.Join(want, "; ")) {
				t.Errorf("seed %d: the events have %d bytes of %d configs", seed, len(got), len(want))
			}
			if name := resource.ResourceName; len(name) > maxNameBytes && !strings.Contains(got, strconv.Quote(name)) {
				t.Errorf("seed %d: the events lack the name", seed)
			}
		})
	}
}

func TestAnInvalidEntityDoesNotHideAChangeOfAQuota(t *testing.T) {
	withLog(t, func(t *testing.T, l *Log, m *memory) {
		l.Answered(loggedIn("a", "10.0.0.1"),
			&kmsg.AlterClientQuotasRequest{Entries: []kmsg.AlterClientQuotasRequestEntry{
				{Entity: []kmsg.AlterClientQuotasRequestEntryEntity{{Type: "user"}}, Ops: []kmsg.AlterClientQuotasRequestEntryOp{{Key: "k", Remove: true}}},
				{Entity: []kmsg.AlterClientQuotasRequestEntryEntity{{Type: "user"}, {Type: "other"}}},
			}},
			&kmsg.AlterClientQuotasResponse{Entries: []kmsg.AlterClientQuotasResponseEntry{
				{Entity: []kmsg.AlterClientQuotasResponseEntryEntity{{Type: "user"}}},
				{Entity: []kmsg.AlterClientQuotasResponseEntryEntity{{Type: "user"}, {Type: "other"}}, ErrorCode: kerr.InvalidRequest.Code},
			}})
		if events, _ := m.after(time.Second); joinedDetails(events, Success) != "DELETE k" {
			t.Errorf("%+v", events)
		}
	})
}

func TestFailuresDoNotHideAChangeThatTimedOut(t *testing.T) {
	withLog(t, func(t *testing.T, l *Log, m *memory) {
		c := loggedIn("a", "10.0.0.1")
		for i := range 2 * maxKindsPerSource {
			l.Denied(c, "READ", Resource{Type: topic, Name: fmt.Sprint(i)})
		}
		l.Answered(c,
			&kmsg.DeleteRecordsRequest{Topics: []kmsg.DeleteRecordsRequestTopic{{Partitions: []kmsg.DeleteRecordsRequestTopicPartition{{Offset: 7}}}}},
			&kmsg.DeleteRecordsResponse{Topics: []kmsg.DeleteRecordsResponseTopic{{
				Partitions: []kmsg.DeleteRecordsResponseTopicPartition{{ErrorCode: kerr.RequestTimedOut.Code}},
			}}})
		if events, _ := m.after(time.Second); joinedDetails(events, "REQUEST_TIMED_OUT") != "partition=0 before=7" {
			t.Error("the change is missing")
		}
	})
}

func TestOneUsersFloodDisplacesNoEventOfAnother(t *testing.T) {
	withLog(t, func(t *testing.T, l *Log, m *memory) {
		m.broken.Store(true)
		l.Denied(loggedIn("first", "10.0.0.3"), "READ", Resource{})
		m.after(time.Second) // the writer is now retrying
		long := strings.Repeat("x", maxDetailBytes-10)
		for i := range 2 * maxKinds {
			c := loggedIn("mallory", fmt.Sprint("host", i))
			l.Denied(c, "READ", Resource{Type: topic, Name: "t"})
			l.Changed(c, "AlterConfigs", []Resource{{Type: topic, Name: "t", Detail: long[:i%2*len(long)], Outcome: Success}})
		}
		admin := loggedIn("admin", "10.0.0.2")
		l.Denied(admin, "READ", Resource{Type: topic, Name: "t"})
		l.Changed(admin, "AlterConfigs", []Resource{{Type: topic, Name: "t", Detail: long, Outcome: Success}})
		m.broken.Store(false)
		events, counts := m.after(2 * window)
		own := map[string]int{}
		for _, e := range events {
			if e.Principal == admin.Principal.Name {
				own[e.Type]++
			}
		}
		if own[Denial] != 1 || own[Change] != 1 || counts[Change] != 2*maxKinds+1 {
			t.Errorf("events of the other user: %v; all: %v", own, counts)
		}
	})
}
