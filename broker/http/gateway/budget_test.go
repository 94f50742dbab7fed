package gateway

import (
	"net"
	"testing"

	"millrace/net/server"
)

func TestOneCallerLeavesConnectionsForAnother(t *testing.T) {
	b := NewBudget(8)
	count := func(name string) (n int) {
		caller := Identity{Principal: server.Principal{Name: name, Mechanism: "PLAIN"}}
		for ; ; n++ {
			if _, err := b.Dial(caller, func() (net.Conn, error) { return nil, nil }); err != nil {
				return n
			}
		}
	}
	if alice, bob := count("User:alice"), count("User:bob"); alice != 6 || bob != 2 {
		t.Errorf("alice gets %d connections and bob %d, want 6 and 2", alice, bob)
	}
}
