package auth

import (
	"fmt"
	"log/slog"
	"os"
	"runtime"
	"strconv"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/broker/base/config"
	"millrace/broker/meta"
	"millrace/broker/security/audit"
	"millrace/net/server"
)

const (
	topic    = kmsg.ACLResourceTypeTopic
	all      = kmsg.ACLOperationAll
	read     = kmsg.ACLOperationRead
	write    = kmsg.ACLOperationWrite
	describe = kmsg.ACLOperationDescribe
	allow    = kmsg.ACLPermissionTypeAllow
	deny     = kmsg.ACLPermissionTypeDeny
)

// fixture is an authorizer with metadata that a test changes.
type fixture struct {
	*Authorizer
	t     testing.TB
	image *meta.Image
}

func newFixture(t testing.TB, allowIfNoACL bool, acls ...meta.ACL) *fixture {
	c := config.Authorization{Enabled: true, SuperUsers: []string{"User:root"}, AllowIfNoACL: allowIfNoACL}
	f := &fixture{New(c, nil), t, &meta.Image{}}
	f.Load(f)
	f.add(acls...)
	return f
}

func (f *fixture) Image() *meta.Image { return f.image }

func (f *fixture) apply(changes ...meta.Change) {
	var err error
	if f.image, err = f.image.With(changes); err != nil {
		f.t.Fatal(err)
	}
}

func (f *fixture) add(acls ...meta.ACL) (ids []meta.ID) {
	var changes []meta.Change
	for _, a := range acls {
		id := meta.NewID()
		ids, changes = append(ids, id), append(changes, &meta.AccessControlEntryRecord{ID: id, ACL: a})
	}
	f.apply(changes...)
	return ids
}

// wantWritable checks which of some topics a client may write to.
func (f *fixture) wantWritable(c server.Client, topics, want string) {
	f.t.Helper()
	var got []string
	for name := range strings.FieldsSeq(topics) {
		if f.AllowedBytes(c, write, topic, []byte(name)) {
			got = append(got, name)
		}
	}
	if strings.Join(got, " ") != want {
		f.t.Errorf("%s may write to %v, want [%s]", c.Principal.Name, got, want)
	}
}

func client(user string, roles ...string) server.Client {
	return server.Client{Host: "10.0.0.1", Principal: server.Principal{Name: "User:" + user, Roles: roles}}
}

func onTopic(permission kmsg.ACLPermissionType, principal string, op kmsg.ACLOperation, kind kmsg.ACLResourcePatternType, name string) meta.ACL {
	pattern := meta.Pattern{ResourceType: topic, PatternType: kind, ResourceName: name}
	return meta.ACL{Pattern: pattern, Principal: principal, Host: "*", Operation: op, Permission: permission}
}

// KAFKA-7702
func TestAPrefixOfOneCharacterMatches(t *testing.T) {
	newFixture(t, false, onTopic(allow, "User:a", write, prefixed, "f")).wantWritable(client("a"), "f foo g", "f foo")
}

func TestOnlyALiteralStarIsAWildcard(t *testing.T) {
	f := newFixture(t, false, onTopic(allow, "User:a", write, literal, "*"), onTopic(allow, "User:b", write, prefixed, "*"))
	f.wantWritable(client("a"), "f *x", "f *x")
	f.wantWritable(client("b"), "f *x", "*x")
}

// CVE-2024-27309: after one ACL of a resource was removed, Kafka treated the resource as having one ACL.
func TestRemovingAnACLLeavesTheOthersInEffect(t *testing.T) {
	for _, allowIfNoACL := range []bool{false, true} {
		f := newFixture(t, allowIfNoACL, onTopic(allow, "User:*", write, literal, "t"), onTopic(deny, "User:b", write, literal, "t"))
		for _, id := range f.add(onTopic(deny, "User:b", read, literal, "t"), onTopic(deny, "User:b", write, literal, "t")) {
			f.apply(&meta.RemoveAccessControlEntryRecord{ID: id})
			f.wantWritable(client("a"), "t", "t")
			f.wantWritable(client("b"), "t", "")
		}
	}
}

func TestOnlySuperUsersAreAllowedBeforeTheACLsAreLoaded(t *testing.T) {
	a := New(config.Authorization{Enabled: true, SuperUsers: []string{"User:root"}, AllowIfNoACL: true}, nil)
	if a.Allowed(client("a"), write, topic, "t") || a.AllowedOnAny(client("a"), write, topic) || a.Operations(client("a"), topic, "t") != 0 {
		t.Error("a user is allowed")
	}
	if !a.Allowed(client("root"), write, topic, "t") {
		t.Error("a super user is denied")
	}
}

func TestARoleHasItsRightsButNotItsName(t *testing.T) {
	f := newFixture(t, false, onTopic(allow, "Role:ops", write, prefixed, "t"), onTopic(deny, "Role:guests", write, literal, "t2"))
	membership := f.add(meta.Membership("Role:ops", "User:a"))[0]
	f.wantWritable(client("a"), "t1 t2 u", "t1 t2")
	f.wantWritable(client("a", "guests"), "t1 t2 u", "t1")
	f.wantWritable(client("b", "ops"), "t1 t2 u", "t1 t2")
	f.wantWritable(client("ops"), "t1 t2 u", "")
	if f.Allowed(client("a"), kmsg.ACLOperationCreateTokens, kmsg.ACLResourceTypeUser, "Role:ops") {
		t.Error("a member may create a token for its role")
	}
	f.apply(&meta.RemoveAccessControlEntryRecord{ID: membership})
	f.wantWritable(client("a"), "t1 t2 u", "")
}

func TestAuthorizedOperations(t *testing.T) {
	f := newFixture(t, false, onTopic(allow, "User:a", read, literal, "t"), onTopic(allow, "User:b", all, literal, "*"))
	for _, c := range []struct {
		a           *Authorizer
		user, topic string
		want        int32
	}{
		{nil, "a", "t", 3576},
		{f.Authorizer, "a", "t", 1<<read | 1<<describe},
		{f.Authorizer, "a", "u", 0},
		{f.Authorizer, "b", "u", 3576},
		{f.Authorizer, "b", meta.AuditLog, 1<<read | 1<<describe | 1<<kmsg.ACLOperationDescribeConfigs},
	} {
		if got := c.a.Operations(client(c.user), topic, c.topic); got != c.want {
			t.Errorf("%s on %s: %b, want %b", c.user, c.topic, got, c.want)
		}
	}
}

func TestDecisionsEqualKafkas(t *testing.T) {
	text, err := os.ReadFile("testdata/kafka-4.4-decisions.txt")
	if err != nil {
		t.Fatal(err)
	}
	sets := strings.Split(strings.TrimSpace(string(text)), "\n")[1:]
	if len(sets) != 200 {
		t.Fatalf("%d sets", len(sets))
	}
	for _, line := range sets {
		fields := strings.Split(line, "|")
		f, want := newFixture(t, fields[0] == "true"), fields[len(fields)-1]
		for _, field := range fields[1 : len(fields)-1] {
			var a meta.ACL
			if _, err := fmt.Sscan(field, &a.ResourceType, &a.PatternType, &a.ResourceName, &a.Principal, &a.Host, &a.Operation, &a.Permission); err != nil {
				t.Fatal(err)
			}
			f.add(a)
		}
		check := func(c server.Client, op kmsg.ACLOperation, name string, got bool) {
			if got != (want[0] == '1') {
				t.Errorf("%s from %s, %v on %s: got %v with %q", c.Principal.Name, c.Host, op, name, got, fields[:len(fields)-1])
			}
			want = want[1:]
		}
		for _, c := range []server.Client{client("a"), client("b")} {
			for _, c.Host = range []string{"10.0.0.0", "10.0.1.255", "2001:db8::1"} {
				for _, op := range []kmsg.ACLOperation{read, write, describe, kmsg.ACLOperationDescribeConfigs} {
					for _, name := range []string{"f", "foo", "foob", "g", "*"} {
						check(c, op, name, f.Allowed(c, op, topic, name))
					}
					if op == write {
						check(c, op, "any topic", f.AllowedOnAny(c, op, topic))
					}
				}
			}
		}
	}
}

// manyACLs returns n ACLs: on one topic for many users, for one user on many topics, and on many prefixes.
func manyACLs(n int) (acls []meta.ACL) {
	for i := range n {
		id := strconv.Itoa(i)
		acls = append(acls, []meta.ACL{
			onTopic(allow, "User:"+id, write, literal, "orders-europe"),
			onTopic(allow, "User:a", write, literal, "topic-"+id),
			onTopic(allow, "User:"+id, write, prefixed, "team-"+id),
		}[i%3])
	}
	return acls
}

func TestADecisionDoesNotAllocate(t *testing.T) {
	role := strings.Repeat("r", 100)
	fromRange := onTopic(allow, "Role:"+role, write, prefixed, "orders")
	fromRange.Host = "10.0.0.0/8"
	f := newFixture(t, false, append(manyACLs(30), fromRange, meta.Membership("Role:x", "User:a"))...)
	f.audit = audit.New(1, config.NewTable(), nil, slog.Default(), audit.ServerLog{})
	c, name := client("a", role), []byte("orders-europe")
	if n := testing.AllocsPerRun(100, func() {
		if !f.AllowedBytes(c, write, topic, name) || f.AllowedBytes(c, read, topic, name) {
			t.Fatal("wrong decision")
		}
	}); n > 0 {
		t.Errorf("%v allocations", n)
	}
}

func TestAddingAnACLCopiesLittleOfTheIndex(t *testing.T) {
	acls := manyACLs(50_300)
	f := newFixture(t, false, acls[:50_000]...)
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	for _, a := range acls[50_000:] {
		f.add(a)
	}
	runtime.ReadMemStats(&after)
	// A list of the ACLs that share a topic or a user would alone have 133 kB.
	if each := (after.TotalAlloc - before.TotalAlloc) / 300; each > 100_000 {
		t.Errorf("adding one ACL to 50,000 allocates %d bytes", each)
	}
}

func BenchmarkAllowed(b *testing.B) {
	for _, n := range []int{3, 50_000} {
		b.Run(fmt.Sprint(n, " ACLs"), func(b *testing.B) {
			f, c := newFixture(b, false, manyACLs(n)...), client("0")
			b.ReportAllocs()
			for b.Loop() {
				if !f.Allowed(c, write, topic, "orders-europe") {
					b.Fatal("denied")
				}
			}
		})
	}
}

func BenchmarkAdd50000ACLsOneByOne(b *testing.B) {
	acls := manyACLs(50_000)
	for b.Loop() {
		f := newFixture(b, false)
		for _, a := range acls {
			f.add(a)
		}
	}
}
