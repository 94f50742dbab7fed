package status

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/net/wait"
)

var start = time.Unix(1_800_000_000, 0)

func newHistory() *history { return &history{last: reading{at: start}} }

// advance records one interval with the given requests per second.
func (h *history) advance(requests int64) {
	next := h.last
	next.at, next.Requests = next.at.Add(Interval), next.Requests+requests*int64(Interval.Seconds())
	h.record(next, nil)
}

func (h *history) ask(q Query) (n Node) {
	h.report(&n, q)
	return n
}

func TestASampleDescribesOnlyItsInterval(t *testing.T) {
	histogram := func(sum time.Duration, buckets ...int64) wait.Histogram {
		h := wait.Histogram{FirstBound: time.Millisecond, Sum: sum}
		copy(h.Buckets[:], buckets)
		return h
	}
	h := newHistory()
	h.last.Produce = APICounters{Total: histogram(time.Hour, 0, 0, 0, 5000), Disk: histogram(time.Hour, 0, 0, 0, 5000)}
	h.record(reading{at: start.Add(Interval), cpu: time.Second, Counters: Counters{
		Errors:  6,
		Produce: APICounters{Total: histogram(0, 100, 80, 20, 5000), Disk: histogram(time.Hour+100*time.Millisecond, 200, 0, 0, 5000)},
		Fetch:   APICounters{Queue: histogram(0, 10, 0), Send: histogram(15*time.Millisecond, 0, 10)},
	}}, []Topic{{"a", 10, 20, 1}, {"b", 5, 0, 1}})
	want := Sample{
		Time: start.Unix() + 2, BytesIn: 15, BytesOut: 20, RecordsIn: 2, Errors: 3, CPU: 0.5,
		Produce: Latency{Requests: 100, P50: 1, P99: 3.8, Disk: 0.5}, Fetch: Latency{Requests: 5, P50: 1.5, P99: 1.99, Send: 1.5},
	}
	if got := h.ask(Query{}); got.Now != want || got.History != nil {
		t.Errorf("got  %+v\nwant %+v", got.Now, want)
	}
}

func TestTheHistoryIsTheLastHour(t *testing.T) {
	h := newHistory()
	for i := range int64(3 * Retention / Interval) {
		h.advance(i % 5 * 10)
	}
	if got, want := len(h.ask(Query{History: 24 * time.Hour}).History), int(Retention/Interval); got != want || cap(h.samples) > 2*want {
		t.Errorf("%d samples with room for %d, want %d", got, cap(h.samples), want)
	}
	h.advance(1000) // begins a step that is not complete
	steps := h.ask(Query{History: 32 * time.Second, Step: 10 * time.Second}).History
	if len(steps) != 3 || slices.ContainsFunc(steps, func(s Sample) bool { return s.Requests != 20 || s.Time%10 != 0 }) {
		t.Errorf("want three steps of 20 requests a second: %+v", steps)
	}
}

func TestTimesStayInOrderWhenTheClockIsSetBack(t *testing.T) {
	var points []LagPoint
	for _, at := range []int64{10, 20, 30, 20, 30} {
		points = appendRecent(points, LagPoint{Time: at})
	}
	if want := []LagPoint{{Time: 10}, {Time: 20}, {Time: 30}}; !slices.Equal(points, want) {
		t.Errorf("got %v", points)
	}
}

func TestOnlyTheGroupsWithMostLagAreKept(t *testing.T) {
	h := newHistory()
	for round := range 3 {
		groups := []Group{{Name: "stuck", Lag: []int64{5000, -1, 7000}[round]}, {Name: "unknown", Lag: -1}}
		for i := range int64(1000) {
			groups = append(groups, Group{Name: fmt.Sprint("g", i), Lag: i})
		}
		h.recordLag(start.Add(time.Duration(round)*LagInterval), groups)
		if got := h.ask(Query{}).Groups; len(got) != maxGroups || got[0].Name != "stuck" || got[1].Name != "g999" {
			t.Fatalf("round %d: %d groups, beginning with %v", round, len(got), got[:2])
		}
	}
	got := h.ask(Query{History: Retention, Group: "stuck"}).Groups
	if want := []LagPoint{{start.Unix(), 5000}, {start.Unix() + 20, 7000}}; len(got) != 1 || !slices.Equal(got[0].History, want) {
		t.Errorf("got %v, want the history %v", got, want)
	}
}

type noDisks struct{ Source }

func (noDisks) Engine() string { return "" }
func (noDisks) Disks() []Disk  { return nil }

func TestAnAnswerOmitsWhatTheClientMayNotDescribe(t *testing.T) {
	r := NewRecorder(1, "test", noDisks{})
	r.history.topics = []Topic{{Name: "orders"}, {Name: "billing"}}
	r.history.groups = []Group{{Name: "orders"}, {Name: "billing"}}
	req := &kmsg.DescribeConfigsRequest{Version: 4, Resources: []kmsg.DescribeConfigsRequestResource{{ResourceName: "{}"}}}
	resp := r.Answer(req, func(of kmsg.ACLResourceType, name string) bool {
		return (of == kmsg.ACLResourceTypeTopic) == (name == "orders")
	})
	var n Node
	if err := json.Unmarshal([]byte(*resp.Resources[0].Configs[0].Value), &n); err != nil {
		t.Fatal(err)
	}
	if len(n.Topics) != 1 || n.Topics[0].Name != "orders" || len(n.Groups) != 1 || n.Groups[0].Name != "billing" {
		t.Errorf("topics %v, groups %v", n.Topics, n.Groups)
	}
}

func TestTheClusterHistoryEndsWithTheLastSampleOfAllNodes(t *testing.T) {
	c := Cluster{Nodes: []Node{
		{History: []Sample{{Time: 2, BytesIn: 1}, {Time: 4, BytesIn: 1, Produce: Latency{Requests: 3, P99: 1, Disk: 1}}, {Time: 6, BytesIn: 1}}},
		{History: []Sample{{Time: 4, BytesIn: 2, Produce: Latency{Requests: 1, P99: 9, Disk: 5}}}},
		{Error: "the broker is down"},
	}}
	want := []Sample{{Time: 2, BytesIn: 1}, {Time: 4, BytesIn: 3, Produce: Latency{Requests: 4, P99: 9, Disk: 2}}}
	if got := c.History(); !slices.Equal(got, want) {
		t.Errorf("got %+v", got)
	}
}

func TestTrafficAllocatesNothingAndForgetsIdleTopics(t *testing.T) {
	var traffic Traffic
	var tally Tally
	topic := strings.Repeat("t", 10) // not a constant, whose conversion to an interface would be free
	if n := testing.AllocsPerRun(99, func() { traffic.Produced(topic, &tally, 2, 100); traffic.Consumed(topic, 1, 10) }); n != 0 {
		t.Errorf("%v allocations for each batch", n)
	}
	if got := rates(traffic.take(), 2); !slices.Equal(got, []Topic{{topic, 5000, 500, 100}}) {
		t.Errorf("got %v", got)
	}
	got := rates(traffic.take(), 2)
	if _, kept := traffic.topics.Load(topic); kept || got != nil {
		t.Errorf("the idle topic is kept: %v", got)
	}
	traffic.Produced(topic, &tally, 2, 100)
	traffic.Produced(topic, new(Tally), 4, 200) // the topic was deleted and created again
	if got := rates(traffic.take(), 2); !slices.Equal(got, []Topic{{topic, 150, 0, 3}}) {
		t.Errorf("after the pause: %v", got)
	}
}

func TestTheRecentLogKeepsTheLastWholeLines(t *testing.T) {
	var l RecentLog
	for i := range 100_000 {
		fmt.Fprintf(&l, "line %d\n", i)
	}
	fmt.Fprintln(&l, strings.Repeat("x", 1<<20))
	got := string(l.Lines())
	if len(got) < recentLogBytes/2 || len(got) > recentLogBytes || !strings.HasPrefix(got, "line ") || !strings.Contains(got, "line 99999\nxx") || !strings.HasSuffix(got, "x\n") {
		t.Errorf("%d bytes: %.50q", len(got), got)
	}
}
