package clustertest

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl/plain"

	"millrace/broker/config"
	"millrace/broker/meta"
	"millrace/broker/security/audit"
)

const userPorts = 29800

// startWithUsers starts a cluster with an authorizer. Its PLAINTEXT listener is for super users. alice and bob log in on
// a second listener, with their names as passwords.
func startWithUsers(t *testing.T, o Options) *Cluster {
	c := New(t, o)
	for _, n := range c.Nodes {
		n.Props["authorizer.class.name"], n.Props["super.users"] = config.StandardAuthorizer, "User:ANONYMOUS"
	}
	for _, n := range c.Brokers {
		n.Props["listeners"] += ",SASL_PLAINTEXT://" + n.usersAddr()
		n.Props["advertised.listeners"] += ",SASL_PLAINTEXT://" + n.usersAddr()
		n.Props["sasl.enabled.mechanisms"] = "PLAIN"
		n.Props["listener.name.sasl_plaintext.plain.sasl.jaas.config"] =
			`org.apache.kafka.common.security.plain.PlainLoginModule required user_alice="alice" user_bob="bob";`
	}
	c.Start(c.Nodes...)
	return c
}

func (n *Node) usersAddr() string { return n.cluster.addr(n, userPorts) }

// as returns a connection to the node that logs in, and that is made again after a failure.
func (n *Node) as(user, password string) *kgo.Broker {
	client := n.cluster.Client(kgo.SeedBrokers(n.usersAddr()), kgo.SASL(plain.Auth{User: user, Pass: password}.AsMechanism()))
	return client.SeedBrokers()[0]
}

// writeError returns the error of one attempt to write to a topic.
func writeError(ctx context.Context, b *kgo.Broker, topic string) error {
	req := produceRequest(topic, acksAll, Timeout, "v")
	resp, err := b.Request(ctx, atMostVersion12{req})
	if err != nil {
		return err
	}
	return kerr.ErrorForCode(resp.(*kmsg.ProduceResponse).Topics[0].Partitions[0].ErrorCode)
}

// atMostVersion12 keeps a Produce request at the versions that name topics.
type atMostVersion12 struct{ *kmsg.ProduceRequest }

func (atMostVersion12) MaxVersion() int16 { return 12 }

func writeACL(permission kmsg.ACLPermissionType, principal, topic string) kmsg.CreateACLsRequestCreation {
	return kmsg.CreateACLsRequestCreation{
		ResourceType: kmsg.ACLResourceTypeTopic, ResourceName: topic, ResourcePatternType: kmsg.ACLResourcePatternTypeLiteral,
		Principal: principal, Host: "*", Operation: kmsg.ACLOperationWrite, PermissionType: permission,
	}
}

func (n *Node) createACLs(acls ...kmsg.CreateACLsRequestCreation) {
	n.cluster.t.Helper()
	for part := range slices.Chunk(acls, 10_000) {
		for _, r := range n.Do(&kmsg.CreateACLsRequest{Version: 3, Creations: part}).(*kmsg.CreateACLsResponse).Results {
			wantCode(n.cluster.t, "create an ACL", r.ErrorCode, nil)
		}
	}
}

func (n *Node) deleteACLsOf(principal string) {
	n.cluster.t.Helper()
	resp := n.Do(&kmsg.DeleteACLsRequest{Version: 3, Filters: []kmsg.DeleteACLsRequestFilter{{
		ResourceType: kmsg.ACLResourceTypeAny, ResourcePatternType: kmsg.ACLResourcePatternTypeAny, Principal: &principal,
		Operation: kmsg.ACLOperationAny, PermissionType: kmsg.ACLPermissionTypeAny,
	}}})
	wantCode(n.cluster.t, "delete ACLs", resp.(*kmsg.DeleteACLsResponse).Results[0].ErrorCode, nil)
}

// The rights are swapped while the broker is down, so its own copy of the metadata would give both wrong answers.
func TestARestartingBrokerAnswersOnlyWithTheCurrentACLs(t *testing.T) {
	c := startWithUsers(t, Options{})
	c.CreateTopic("t", [][]int32{{3}})
	admin, restarting := c.Node(1), c.Node(3)
	restarting.createACLs(writeACL(kmsg.ACLPermissionTypeAllow, "User:bob", "t"))
	must(t, writeError(t.Context(), restarting.as("bob", "bob"), "t"))
	c.Stop(restarting)
	var acls []kmsg.CreateACLsRequestCreation
	for i := range 49_999 {
		acls = append(acls, writeACL(kmsg.ACLPermissionTypeAllow, fmt.Sprint("User:", i), "t"))
	}
	admin.createACLs(append(acls, writeACL(kmsg.ACLPermissionTypeAllow, "User:alice", "t"))...)
	admin.deleteACLsOf("User:bob")

	ctx, stop := context.WithCancel(t.Context())
	var writers sync.WaitGroup
	defer writers.Wait()
	defer stop()
	keepWriting := func(user string, want, wrong error) *atomic.Int64 {
		conn, answers := restarting.as(user, user), new(atomic.Int64)
		writers.Go(func() {
			for ; ctx.Err() == nil; time.Sleep(5 * time.Millisecond) {
				if err := writeError(ctx, conn, "t"); errors.Is(err, wrong) {
					t.Errorf("%s got %v", user, err)
				} else if errors.Is(err, want) {
					answers.Add(1)
				}
			}
		})
		return answers
	}
	written, denied := keepWriting("alice", nil, kerr.TopicAuthorizationFailed), keepWriting("bob", kerr.TopicAuthorizationFailed, nil)
	for range 2 {
		c.Start(restarting)
		written.Store(0)
		denied.Store(0)
		c.Await("both users have answers", func() bool { return written.Load() > 3 && denied.Load() > 3 })
		if n := restarting.Metric("acls"); n != 50_000 {
			t.Errorf("the broker has %v ACLs", n)
		}
		c.Stop(restarting)
	}
}

func TestAMembershipTakesEffectOnOpenConnections(t *testing.T) {
	c := startWithUsers(t, Options{Single: true})
	c.CreateTopic("t", [][]int32{{1}})
	n := c.Node(1)
	alice := n.as("alice", "alice")
	membership := writeACL(kmsg.ACLPermissionTypeAllow, "User:alice", "Role:writers")
	membership.ResourceType, membership.Operation = kmsg.ACLResourceTypeUser, kmsg.ACLOperationAll
	n.createACLs(writeACL(kmsg.ACLPermissionTypeAllow, "Role:writers", "t"))

	resp, err := (&kmsg.CreateACLsRequest{Creations: []kmsg.CreateACLsRequestCreation{membership}}).RequestWith(t.Context(), alice)
	must(t, err)
	wantCode(t, "alice joins the role", resp.Results[0].ErrorCode, kerr.ClusterAuthorizationFailed)
	n.createACLs(membership)
	must(t, writeError(t.Context(), alice, "t"))

	described := n.Do(&kmsg.DescribeACLsRequest{
		Version: 3, ResourceType: kmsg.ACLResourceTypeUser, ResourcePatternType: kmsg.ACLResourcePatternTypeAny,
		Operation: kmsg.ACLOperationAny, PermissionType: kmsg.ACLPermissionTypeAny,
	}).(*kmsg.DescribeACLsResponse).Resources
	if len(described) != 1 || described[0].ResourceName != "Role:writers" || described[0].ACLs[0].Principal != "User:alice" {
		t.Errorf("described %+v", described)
	}
	n.deleteACLsOf("User:alice")
	if err := writeError(t.Context(), alice, "t"); !errors.Is(err, kerr.TopicAuthorizationFailed) {
		t.Errorf("a former member got %v", err)
	}
}

// causeAuditEvents causes one event of each type on a broker, and returns how summary describes them.
func (n *Node) causeAuditEvents() []string {
	ctx := n.cluster.t.Context()
	if writeError(ctx, n.as("alice", "wrong"), "t") == nil || writeError(ctx, n.as("bob", "bob"), "t") == nil {
		n.cluster.t.Fatal("a write has succeeded")
	}
	n.createACLs(writeACL(kmsg.ACLPermissionTypeDeny, "User:bob", "t"))
	return []string{
		fmt.Sprint(n.ID, " authentication_failure User:alice  []"),
		fmt.Sprint(n.ID, " denial User:bob WRITE [{TOPIC t  }]"),
		fmt.Sprint(n.ID, ` change User:ANONYMOUS CreateACLs [{TOPIC t pattern=LITERAL permission=DENY operation=WRITE host="*" principal="User:bob" OK}]`),
	}
}

func summary(t *testing.T, text []byte) string {
	var e audit.Event
	must(t, json.Unmarshal(text, &e))
	if e.Address == "" || e.Time.IsZero() {
		t.Errorf("incomplete event %s", text)
	}
	return fmt.Sprintf("%d %s %s %s %v", e.Node, e.Type, e.Principal, e.Operation, e.Resources)
}

func TestTheAuditFileIsCompleteAfterAShutdown(t *testing.T) {
	path := filepath.Join(t.TempDir(), "audit.log")
	c := startWithUsers(t, Options{Single: true, Props: map[string]string{"audit.log.file": path}})
	want := c.Node(1).causeAuditEvents()
	c.Stop(c.Node(1))
	text, err := os.ReadFile(path)
	must(t, err)
	var got []string
	for line := range strings.Lines(string(text)) {
		got = append(got, summary(t, []byte(line)))
	}
	if !slices.Equal(got, want) {
		t.Errorf("got %q\nwant %q", got, want)
	}

	c.Node(1).Props["audit.log.file"] = filepath.Join(path, "impossible")
	if err := c.Node(1).TryStart(t.Context()); err == nil || !strings.Contains(err.Error(), "audit.log.file") {
		t.Errorf("starting with an unusable file: %v", err)
	}
}

func TestOnlyBrokersWriteTheAuditTopic(t *testing.T) {
	c := startWithUsers(t, Options{Props: map[string]string{"audit.log.topic.enable": "true"}})
	n := c.Node(1)
	created := n.Do(&kmsg.CreateTopicsRequest{Version: 7, Topics: []kmsg.CreateTopicsRequestTopic{{Topic: meta.AuditLog, NumPartitions: 1, ReplicationFactor: 1}}})
	wantCode(t, "create", created.(*kmsg.CreateTopicsResponse).Topics[0].ErrorCode, kerr.InvalidRequest)

	missing := slices.Concat(c.Node(2).causeAuditEvents(), c.Node(3).causeAuditEvents())
	ctx, cancel := context.WithTimeout(t.Context(), Timeout)
	defer cancel()
	consumer := c.Client(kgo.ConsumeTopics(meta.AuditLog))
	for len(missing) > 0 && ctx.Err() == nil {
		consumer.PollFetches(ctx).EachRecord(func(r *kgo.Record) {
			missing = slices.DeleteFunc(missing, func(s string) bool { return s == summary(t, r.Value) })
		})
	}
	if len(missing) > 0 {
		t.Fatalf("missing events: %q", missing)
	}

	leader := c.AwaitISR(meta.AuditLog, 0, 1, 2, 3)
	wantCode(t, "produce", leader.tryProduce(meta.AuditLog, acksAll, Timeout, "forged"), kerr.InvalidTopicException)
	wantCode(t, "delete records", leader.deleteRecords(meta.AuditLog, -1).ErrorCode, kerr.InvalidTopicException)
	deleted := n.Do(&kmsg.DeleteTopicsRequest{Version: 5, TopicNames: []string{meta.AuditLog}})
	wantCode(t, "delete", deleted.(*kmsg.DeleteTopicsResponse).Topics[0].ErrorCode, kerr.InvalidTopicException)
}
