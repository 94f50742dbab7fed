package clustertest

import (
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl/plain"

	"millrace/broker/base/config"
	"millrace/broker/brokertest"
	"millrace/tools/web/pool"
)

const userPorts = 29800

// StartWithUsers starts a cluster with an authorizer. Its PLAINTEXT listener is for super users. alice and bob log in on
// a second listener, with their names as passwords.
func StartWithUsers(t *testing.T, o Options) *Cluster {
	c := New(t, o)
	for _, n := range c.Nodes {
		n.Props["authorizer.class.name"], n.Props["super.users"] = config.StandardAuthorizer, "User:ANONYMOUS"
	}
	for _, n := range c.Brokers {
		n.Props["listeners"] += ",SASL_PLAINTEXT://" + n.UsersAddr()
		n.Props["advertised.listeners"] += ",SASL_PLAINTEXT://" + n.UsersAddr()
		n.Props["sasl.enabled.mechanisms"] = "PLAIN"
		n.Props["listener.name.sasl_plaintext.plain.sasl.jaas.config"] =
			`org.apache.kafka.common.security.plain.PlainLoginModule required user_alice="alice" user_bob="bob";`
	}
	c.Start(c.Nodes...)
	return c
}

// UsersAddr is the address of the listener that [StartWithUsers] adds.
func (n *Node) UsersAddr() string { return n.cluster.addr(n, userPorts) }

// As returns a connection to the node that logs in, and that is made again after a failure.
func (n *Node) As(user, password string) *kgo.Broker {
	client := n.cluster.Client(kgo.SeedBrokers(n.UsersAddr()), kgo.SASL(plain.Auth{User: user, Pass: password}.AsMechanism()))
	return client.SeedBrokers()[0]
}

// WriteACL returns an ACL about writing to a topic.
func WriteACL(permission kmsg.ACLPermissionType, principal, topic string) kmsg.CreateACLsRequestCreation {
	return kmsg.CreateACLsRequestCreation{
		ResourceType: kmsg.ACLResourceTypeTopic, ResourceName: topic, ResourcePatternType: kmsg.ACLResourcePatternTypeLiteral,
		Principal: principal, Host: "*", Operation: kmsg.ACLOperationWrite, PermissionType: permission,
	}
}

// CreateACLs creates any number of ACLs.
func (n *Node) CreateACLs(acls ...kmsg.CreateACLsRequestCreation) {
	n.cluster.t.Helper()
	for part := range slices.Chunk(acls, 10_000) {
		for _, r := range n.Do(&kmsg.CreateACLsRequest{Version: 3, Creations: part}).(*kmsg.CreateACLsResponse).Results {
			WantCode(n.cluster.t, "create an ACL", r.ErrorCode, nil)
		}
	}
}

// DeleteACLsOf deletes all ACLs of a principal.
func (n *Node) DeleteACLsOf(principal string) {
	n.cluster.t.Helper()
	resp := n.Do(&kmsg.DeleteACLsRequest{Version: 3, Filters: []kmsg.DeleteACLsRequestFilter{{
		ResourceType: kmsg.ACLResourceTypeAny, ResourcePatternType: kmsg.ACLResourcePatternTypeAny, Principal: &principal,
		Operation: kmsg.ACLOperationAny, PermissionType: kmsg.ACLPermissionTypeAny,
	}}})
	WantCode(n.cluster.t, "delete ACLs", resp.(*kmsg.DeleteACLsResponse).Results[0].ErrorCode, nil)
}

// HTTPCaller returns the client with which the node serves the HTTP requests of a principal.
func (n *Node) HTTPCaller(principal string, opts ...kgo.Opt) *kgo.Client {
	client, err := pool.CallerOf(brokertest.CallerContext(n.cluster.t, n.Broker, principal)).NewClient(opts...)
	Must(n.cluster.t, err)
	return client
}

// Allow gives a user one right.
func (n *Node) Allow(user string, op kmsg.ACLOperation, of kmsg.ACLResourceType, name string) {
	acl := WriteACL(kmsg.ACLPermissionTypeAllow, "User:"+user, name)
	acl.Operation, acl.ResourceType = op, of
	n.CreateACLs(acl)
}
