package connadmin

import (
	"encoding/json"
	"fmt"
	"math"
	"slices"
	"strings"
	"testing"

	"millrace/broker/base/extension/connections"
	"millrace/net/server"
)

func TestAListingKeepsTheBusiestAndCountsAll(t *testing.T) {
	t.Parallel()
	const total = connections.MaxListed + 5000
	for limit, want := range map[int]int{-1: 0, 0: 0, 50: 50, math.MaxInt: connections.MaxListed} {
		s := selection{query: connections.Query{Limit: limit}}
		for i := range total {
			s.add(&connections.Connection{
				ID: fmt.Sprint("1-k5xq7mza-", i), User: "ANONYMOUS", ClientID: "rdkafka", IP: "10.100.100.100", Port: 50000, Listener: "PLAINTEXT",
				Software: "librdkafka", SoftwareVersion: "2.11.0", Produced: []string{"orders"}, Traffic: connections.Traffic{BytesIn: int64(i * 7919 % total)},
			})
		}
		got := s.listing()
		if got.Total != total || got.Summary[0].Connections != total || len(got.Connections) != want {
			t.Fatalf("limit %d: %d of %d connections, and the summary %v", limit, len(got.Connections), got.Total, got.Summary)
		}
		for i, c := range got.Connections {
			if c.BytesIn != int64(total-1-i) {
				t.Fatalf("limit %d: row %d has the rate %d", limit, i, c.BytesIn)
			}
		}
	}
}

func TestLongTextsDoNotMakeAnAnswerLarge(t *testing.T) {
	t.Parallel()
	s := selection{query: connections.Query{Limit: connections.MaxListed}}
	topics := slices.Repeat([]string{strings.Repeat("t", 249)}, 8)
	for i := range 3000 {
		text := bounded(fmt.Sprint(i, strings.Repeat("\x01", 1000)))
		s.add(&connections.Connection{User: text, ClientID: text, Produced: topics})
	}
	got := s.listing()
	text, err := json.Marshal(got)
	if err != nil || len(text) > 8<<20 || got.Total != 3000 || len(got.Connections) == 0 || len(got.Summary) == 0 {
		t.Errorf("%d bytes for %d of %d connections; error %v", len(text), len(got.Connections), got.Total, err)
	}
}

func TestTheSummaryHasClosedConnectionsExceptTheCallers(t *testing.T) {
	t.Parallel()
	s := selection{query: connections.Query{OmitOwn: true}, caller: connections.Connection{User: "admin", ClientID: "cli", IP: "10.0.0.1"}}
	s.add(&connections.Connection{User: "shop", ClientID: "web"})
	s.addClosed(server.ClosedInfo{User: "admin", ClientID: "cli", Host: "10.0.0.1", Connections: 1})
	s.addClosed(server.ClosedInfo{User: "cron", ClientID: "job-1", Connections: 30, Rates: server.Rates{BytesIn: 5000}})
	got := s.listing()
	if first := got.Users[0]; got.Total != 1 || len(got.Users) != 2 || first.User != "cron" || first.Closed != 30 || first.BytesIn != 5000 {
		t.Errorf("got %+v", got)
	}
}
