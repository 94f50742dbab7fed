package connections

import (
	"fmt"
	"testing"
)

func TestInstancesOfAClientShareARow(t *testing.T) {
	for clientID, want := range map[string]string{
		"producer-17":        "producer-*",
		"consumer-billing-2": "consumer-billing-*",
		"rdkafka":            "rdkafka",
		"route-66-planner":   "route-66-planner",
		"":                   "",
		"counts-0f8fad5b-d9cb-469f-a165-70867728950e-StreamThread-1-consumer": "counts-*",
	} {
		got := commonID(clientID)
		if got != want || !(Query{ClientID: got}).Matches(&Connection{ClientID: clientID}) {
			t.Errorf("%q is counted as %q, want %q, which must also select it", clientID, got, want)
		}
	}
}

func TestMergedSummariesAddUp(t *testing.T) {
	var cluster Summary
	for node := range 3 {
		var s Summary
		s.Add(&Connection{User: "bob", ClientID: "etl", IP: "10.0.0.1", Throttled: true, Traffic: Traffic{0.1, 1000, 10}})
		s.Add(&Connection{User: "alice", ClientID: "producer-0", IP: fmt.Sprint("10.0.1.", node)})
		for i := range 100 {
			s.Add(&Connection{User: "alice", ClientID: fmt.Sprint("producer-", i), IP: "10.0.0.7", IdleMs: IdleAfterMs})
		}
		for _, c := range s.Clients() {
			cluster.Merge(c)
		}
	}
	const want = "[{alice producer-* 303 0 300 0 {0 0 0} [{10.0.0.7 300} {10.0.1.0 1} {10.0.1.1 1}]} {bob etl 3 0 0 3 {0.3 3000 30} [{10.0.0.1 3}]}]"
	if got := fmt.Sprint(cluster.Clients()); got != want {
		t.Errorf("got  %s\nwant %s", got, want)
	}
}

func TestAUserWithRandomClientIDsComesFirst(t *testing.T) {
	var s Summary
	for i := range 2 * MaxSummarized {
		s.Add(&Connection{User: "leaker", ClientID: fmt.Sprintf("pod%xz", i)})
		if i < 10 {
			s.Add(&Connection{User: "shop", ClientID: "web"})
		}
	}
	if got := s.Users(); len(got) != 2 || got[0].User != "leaker" || got[0].Connections != 2*MaxSummarized {
		t.Errorf("got %v", got)
	}
}

func FuzzParseID(f *testing.F) {
	for _, seed := range []string{"2-k5xq7mza-417", "", "--", "-1-a-1", "1-a-01", "1-a-1-2", "4294967297-a-1", "1-a-18446744073709551616"} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, text string) {
		if id, err := ParseID(text); err == nil && (id.String() != text || id.Node < 0) {
			t.Errorf("%q was read as %#v", text, id)
		}
	})
}

func TestAnIPFilterMayBeARange(t *testing.T) {
	for ip, want := range map[string]bool{"10.1.2.3": true, "10.2.0.1": false, "::1": false, "": false} {
		if got := (Query{IP: "10.1.0.0/16"}).Matches(&Connection{IP: ip}); got != want {
			t.Errorf("%q: %v", ip, got)
		}
	}
}
