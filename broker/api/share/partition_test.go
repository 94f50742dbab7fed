package share

import (
	"log/slog"
	"testing"
	"time"

	"millrace/broker/api/share/window"
	"millrace/net/fair"
	"millrace/replication/election"
)

func TestFragmentedWindowsCountAgainstTheShareOfTheirUser(t *testing.T) {
	const records, limit = 10_000, 4 << 20
	s := New(Options{MaxBytes: limit, Logger: slog.New(slog.DiscardHandler)})
	var renewals []window.Ack
	for offset := int64(0); offset < records; offset += 2 {
		renewals = append(renewals, window.Ack{First: offset, Last: offset, Type: window.Renew})
	}
	acknowledge := func(p *partition, acks ...window.Ack) {
		if err := p.windows.Acknowledge(1, acks, time.Unix(1, 0)); err != nil {
			t.Fatal(err)
		}
		p.startPendingWork()
	}
	fragment := func(user fair.User) *partition {
		p := newPartition(s, "g", election.PartitionID{}, nil, 0)
		t.Cleanup(func() { p.close(nil) })
		p.windows, p.store.writing, p.expiryAt = window.NewSet(0), make(chan struct{}), time.Unix(0, 0) // no write and no timer
		s.bytes.Set(&p.held, fair.Holding{User: user, Amount: partitionBytes})
		p.windows.Configure(window.Limits{MaxUnfinished: records, DeliveryLimit: 5, Renewable: true}, false)
		p.windows.Single().Acquire(nil, &window.Request{Owner: 1, MaxRecords: records}, 0, records-1, time.Unix(0, 0))
		acknowledge(p, renewals...)
		return p
	}
	greedy, other := fair.User{Name: "greedy", Authenticated: true}, fair.User{Name: "other", Authenticated: true}
	for i := 0; fragment(greedy).err() == nil; i++ {
		if i*records*32 > limit {
			t.Fatalf("%d windows of %d runs are charged %d bytes", i, records, s.bytes.Held(greedy))
		}
	}
	p := fragment(other)
	if p.err() != nil {
		t.Fatalf("another user's partition was closed: %v", p.err())
	}
	acknowledge(p, window.Ack{Last: records - 1, Type: window.Accept})
	if held := s.bytes.Held(other); held != partitionBytes {
		t.Errorf("an empty window is charged %d bytes", held)
	}
}
