package brokertest

import (
	"context"
	"net/netip"
	"testing"

	"millrace/broker"
	"millrace/broker/http/gateway"
	"millrace/net/server"
)

// CallerContext returns the context of an HTTP request to b from this machine, whose sender has logged in as principal
// unless that is User:ANONYMOUS. The request ends with the test.
func CallerContext(t testing.TB, b *broker.Broker, principal string) context.Context {
	ctx, end := Request(t, b, principal)
	t.Cleanup(end)
	return ctx
}

// Request is CallerContext for a request that the test ends itself.
func Request(t testing.TB, b *broker.Broker, principal string) (_ context.Context, end func()) {
	id := gateway.Identity{Principal: server.Anonymous, Host: netip.MustParseAddr("127.0.0.1")}
	if principal != server.Anonymous.Name {
		id.Principal = server.Principal{Name: principal, Mechanism: "PLAIN"}
	}
	return b.Gateway().Begin(t.Context(), id, false)
}
