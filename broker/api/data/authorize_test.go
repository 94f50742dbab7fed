package data

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/broker/base/config"
	"millrace/broker/meta"
	"millrace/broker/security/access"
	"millrace/broker/security/auth"
	"millrace/net/server"
	"millrace/net/wire"
)

func TestAuthorizingProduceAndFetchDoesNotAllocate(t *testing.T) {
	f := newFixture(t, nil)
	f.publish(t, "orders", 1)()
	for _, kind := range []kmsg.ACLResourceType{kmsg.ACLResourceTypeTopic, kmsg.ACLResourceTypeTransactionalId} {
		f.commit(t, &meta.AccessControlEntryRecord{ID: meta.NewID(), ACL: meta.ACL{
			Pattern:   meta.Pattern{ResourceType: kind, PatternType: kmsg.ACLResourcePatternTypePrefixed, ResourceName: "ord"},
			Principal: server.Anonymous.Name, Host: "*", Operation: kmsg.ACLOperationAll, Permission: kmsg.ACLPermissionTypeAllow,
		}})()
	}
	authorizer := auth.New(config.Authorization{Enabled: true}, nil)
	authorizer.Load(f)
	f.opts.Guard = access.NewGuard(authorizer, f.Image)

	for _, version := range []int16{12, 13} { // by name and by ID
		r := &server.Request{Conn: &server.Conn{}, Header: wire.RequestHeader{APIVersion: version, ClientID: []byte("client")}}
		produce := &produceOp{s: f.Service, r: r, req: wire.ProduceRequest{TransactionalID: []byte("orders-1")}}
		fetch := &fetchOp{s: f.Service, r: r, req: wire.FetchRequest{ReplicaID: -1}}
		requested := &wire.ProduceTopic{Name: []byte("orders"), TopicID: topicID}
		n := testing.AllocsPerRun(100, func() {
			produce.current = producedTopic{}
			_, _, err := produce.lookupAuthorized(requested, 0)
			if err != nil || !produce.mayUseTransactionalID() || fetch.askGuard(partitionKey{name: "orders", id: topicID}) != nil {
				t.Fatal("denied")
			}
		})
		if n != 0 {
			t.Errorf("version %d: %v allocations", version, n)
		}
	}
}

// produceGuard allows only the topic t.
type produceGuard struct {
	Guard
	calls int
}

func (g *produceGuard) MayProduce(_ server.Client, topic string) bool {
	g.calls++
	return topic == "t"
}

func TestProduceAuthorizesEachTopicOnce(t *testing.T) {
	f, guard := newFixture(t, nil), new(produceGuard)
	f.publish(t, "t", 3)()
	f.opts.Guard = guard
	op := &produceOp{s: f.Service, r: &server.Request{Conn: &server.Conn{}}}
	for name, want := range map[string]error{"t": nil, "other": kerr.TopicAuthorizationFailed} {
		requested := &wire.ProduceTopic{Name: []byte(name)}
		for index := range int32(3) {
			if _, _, err := op.lookupAuthorized(requested, index); err != want {
				t.Errorf("%s-%d: %v, want %v", name, index, err, want)
			}
		}
	}
	if guard.calls != 2 {
		t.Errorf("%d authorizations of two topics", guard.calls)
	}
}
