package broker_test

import (
	"errors"
	"fmt"
	"net/netip"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"

	"millrace/broker/brokertest"
	"millrace/broker/config"
	"millrace/broker/http/gateway"
	"millrace/net/peer"
	"millrace/net/server"
)

// httpAdmin returns the client with which the node serves the HTTP requests of the user admin.
func httpAdmin(t *testing.T, n *brokertest.Node) *kadm.Client {
	client, err := gateway.CallerOf(brokertest.CallerContext(t, n.Broker, "User:admin")).Client()
	if err != nil {
		t.Fatal(err)
	}
	return kadm.NewClient(client)
}

func TestAnUnauthenticatedNodeGainsNoRightsByNamingAUser(t *testing.T) {
	n := brokertest.Start(t, map[string]string{
		"listeners": "PLAINTEXT://127.0.0.1:0,SASL_PLAINTEXT://127.0.0.1:0", "sasl.enabled.mechanisms": "SCRAM-SHA-256",
		"authorizer.class.name": config.StandardAuthorizer, "super.users": "User:admin",
	})
	admin := httpAdmin(t, n)
	cluster, err := admin.BrokerMetadata(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	try := func(listener int, p server.Principal, want string) {
		t.Helper()
		_, address, _ := strings.Cut(n.Report().Listeners[listener], "://")
		c, err := peer.Dial(t.Context(), address, peer.Identity{ClusterID: cluster.Cluster, NodeID: 9}, 1, peer.Gateway)
		if err == nil {
			defer c.Close()
			err = gateway.Introduce(c, gateway.Identity{Principal: p, Host: netip.MustParseAddr("127.0.0.1")})
		}
		if !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%s on listener %d: %v, want %s", p.Name, listener, err, want)
		}
	}
	allow := func(op kadm.ACLOperation) {
		results, err := admin.CreateACLs(t.Context(), kadm.NewACLs().Allow(server.Anonymous.Name).Clusters().Operations(op))
		if err != nil || results[0].Err != nil {
			t.Fatal(err, results)
		}
	}
	superUser := server.Principal{Name: "User:admin", Mechanism: "PLAIN"}
	try(0, superUser, "is not a node")
	allow(kadm.OpClusterAction)
	try(0, superUser, "only if the inter-broker listener has authentication")
	try(0, server.Principal{Name: "User:admin"}, "requires a login")
	allow(kadm.OpAlter)
	try(0, superUser, "<nil>")
	try(1, superUser, "must connect to the inter-broker listener")
}

func TestTheClientsOfHTTPCallersAreSharedAndBounded(t *testing.T) {
	n := brokertest.Start(t, nil)
	if _, err := httpAdmin(t, n).BrokerMetadata(t.Context()); err != nil || n.Connections() != 0 {
		t.Fatalf("%v, with %d connections counted for Kafka clients", err, n.Connections())
	}
	open := func(user int) (end func(), err error) {
		ctx, end := n.Gateway().Begin(t.Context(), gateway.Identity{Principal: server.Principal{Name: fmt.Sprint("User:", user)}}, false)
		t.Cleanup(end)
		_, err = gateway.CallerOf(ctx).Client()
		return end, err
	}
	endFirst, err := open(0)
	for user := 1; err == nil && user < 1000; user++ {
		_, err = open(user)
	}
	if !errors.Is(err, gateway.ErrBusy) {
		t.Fatalf("a thousand users at once: %v", err)
	}
	if _, err := open(1); err != nil {
		t.Errorf("another request of a user who has a client: %v", err)
	}
	endFirst()
	if _, err := open(1000); err != nil {
		t.Errorf("a new user while a client is idle: %v", err)
	}
}
