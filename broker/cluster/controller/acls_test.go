package controller_test

import (
	"strconv"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/broker/meta"
	"millrace/net/server"
)

type creation = kmsg.CreateACLsRequestCreation

func readACL(kind kmsg.ACLResourcePatternType, name, principal string) creation {
	return creation{
		ResourceType: kmsg.ACLResourceTypeTopic, ResourceName: name, ResourcePatternType: kind, Principal: principal, Host: "*",
		Operation: kmsg.ACLOperationRead, PermissionType: kmsg.ACLPermissionTypeAllow,
	}
}

func anyACL() kmsg.DeleteACLsRequestFilter {
	return kmsg.DeleteACLsRequestFilter{
		ResourceType: kmsg.ACLResourceTypeAny, ResourcePatternType: kmsg.ACLResourcePatternTypeAny,
		Operation: kmsg.ACLOperationAny, PermissionType: kmsg.ACLPermissionTypeAny,
	}
}

func (b *bench) createACLs(acls ...creation) []kmsg.CreateACLsResponseResult {
	return b.CreateACLs(server.Client{}, &kmsg.CreateACLsRequest{Creations: acls}).Results
}

func (b *bench) deleteACLs(filters ...kmsg.DeleteACLsRequestFilter) []kmsg.DeleteACLsResponseResult {
	return b.DeleteACLs(server.Client{}, &kmsg.DeleteACLsRequest{Filters: filters}).Results
}

const (
	literal  = kmsg.ACLResourcePatternTypeLiteral
	prefixed = kmsg.ACLResourcePatternTypePrefixed
)

func TestInvalidACLsAreRefusedAndDuplicatesAreStoredOnce(t *testing.T) {
	b := open(t, nil)
	member := func(c *creation) {
		c.ResourceType, c.ResourceName, c.Operation = kmsg.ACLResourceTypeUser, "Role:ops", kmsg.ACLOperationAll
	}
	valid := readACL(literal, "t", "User:a")
	for want, spoil := range map[string]func(*creation){
		"only valid name for the CLUSTER": func(c *creation) { c.ResourceType = kmsg.ACLResourceTypeCluster },
		"empty resource name":             func(c *creation) { c.ResourceName = "" },
		"too long":                        func(c *creation) { c.ResourceName = strings.Repeat("x", 1<<15) },
		"Invalid resourceType ANY":        func(c *creation) { c.ResourceType = kmsg.ACLResourceTypeAny },
		"Invalid patternType MATCH":       func(c *creation) { c.ResourcePatternType = kmsg.ACLResourcePatternTypeMatch },
		"Invalid operation":               func(c *creation) { c.Operation = 99 },
		"Invalid permissionType ANY":      func(c *creation) { c.PermissionType = kmsg.ACLPermissionTypeAny },
		"lacks a type":                    func(c *creation) { c.Principal = "a" },
		"cannot be null or empty":         func(c *creation) { c.Host = "" },
		"Invalid CIDR":                    func(c *creation) { c.Host = "10.0.0.0/33" },
		"adds a member":                   func(c *creation) { member(c); c.PermissionType = kmsg.ACLPermissionTypeDeny },
		"another role":                    func(c *creation) { member(c); c.Principal = "Role:other" },
	} {
		invalid := valid
		spoil(&invalid)
		results := b.createACLs(valid, invalid, valid)
		if r := results[1]; r.ErrorCode != kerr.InvalidRequest.Code || !strings.Contains(*r.ErrorMessage, want) {
			t.Errorf("%s: got %+v", want, r)
		}
		if results[0].ErrorCode != 0 || results[2].ErrorCode != 0 || b.image().ACLs().Len() != 1 {
			t.Fatalf("%s: results %+v leave %d ACLs", want, results, b.image().ACLs().Len())
		}
	}
}

func TestFiltersSelectTheACLsToDelete(t *testing.T) {
	b := open(t, nil)
	for _, c := range []struct {
		kind            kmsg.ACLResourcePatternType
		name, principal *string
		want            string
	}{
		{kmsg.ACLResourcePatternTypeAny, nil, nil, "* f foo foo g"},
		{kmsg.ACLResourcePatternTypeAny, text("foo"), nil, "foo foo"},
		{kmsg.ACLResourcePatternTypeMatch, text("foo"), nil, "* f foo foo"},
		{kmsg.ACLResourcePatternTypeMatch, text("fo"), text("User:a"), "f"},
		{prefixed, nil, nil, "f foo"},
		{literal, text("foo"), text("User:a"), "foo"},
		{literal, text("foo"), text("User:*"), ""},
	} {
		b.createACLs(readACL(literal, "*", "User:*"), readACL(prefixed, "f", "User:a"), readACL(literal, "foo", "User:a"),
			readACL(prefixed, "foo", "User:b"), readACL(literal, "g", "User:a"))
		f := anyACL()
		f.ResourceType, f.ResourcePatternType, f.ResourceName, f.Principal = kmsg.ACLResourceTypeTopic, c.kind, c.name, c.principal
		results := b.deleteACLs(kmsg.DeleteACLsRequestFilter{}, f, f)
		var names []string
		for _, m := range results[2].MatchingACLs {
			names = append(names, m.ResourceName)
		}
		if got := strings.Join(names, " "); got != c.want || b.image().ACLs().Len() != 5-len(names) {
			t.Errorf("deleted %q, want %q; %d ACLs are left", got, c.want, b.image().ACLs().Len())
		}
		if results[0].ErrorCode != kerr.InvalidRequest.Code {
			t.Errorf("a filter with unknown values: %+v", results[0])
		}
	}
}

func TestARequestBeyondTheLimitChangesNoACL(t *testing.T) {
	b := open(t, nil)
	var acls []creation
	for i := range 10_001 {
		acls = append(acls, readACL(literal, strconv.Itoa(i), "User:a"))
	}
	if r := b.createACLs(acls...)[0]; r.ErrorCode != kerr.PolicyViolation.Code || b.image().ACLs().Len() != 0 {
		t.Fatalf("creation: %+v", r)
	}
	b.createACLs(acls[:1]...)
	b.createACLs(acls[1:]...)
	if r := b.deleteACLs(anyACL())[0]; r.ErrorCode != kerr.InvalidRequest.Code || b.image().ACLs().Len() != len(acls) {
		t.Fatalf("deletion: error %d, %d ACLs are left", r.ErrorCode, b.image().ACLs().Len())
	}
}

func TestOnlyANewDenialMustMatchAClient(t *testing.T) {
	b := open(t, nil)
	allow := readACL(literal, "t", "User:a")
	allow.Host = "localhost"
	deny, odd := allow, readACL(literal, "t*", "User:a")
	deny.PermissionType, odd.PermissionType = kmsg.ACLPermissionTypeDeny, kmsg.ACLPermissionTypeDeny
	r := b.createACLs(allow, deny, odd)
	if r[0].ErrorCode != 0 || r[2].ErrorCode != 0 || r[1].ErrorCode != kerr.InvalidRequest.Code || !strings.Contains(*r[1].ErrorMessage, "never apply") {
		t.Fatalf("got %+v", r)
	}
	if reason := meta.ACLOf(deny).ReasonAgainst(); reason != "" {
		t.Errorf("a mirror would stop at the denial: %s", reason)
	}
	copied := &meta.AccessControlEntryRecord{ID: meta.NewID(), ACL: meta.ACLOf(deny)}
	if err := b.store.Commit(func(*meta.Image) ([]meta.Change, error) { return []meta.Change{copied}, nil }); err != nil {
		t.Fatal(err)
	}
	if r := b.createACLs(deny)[0]; r.ErrorCode != 0 {
		t.Errorf("a denial that exists: %+v", r)
	}
	if r := b.deleteACLs(anyACL())[0]; len(r.MatchingACLs) != 3 || b.image().ACLs().Len() != 0 {
		t.Errorf("deletion: %+v", r)
	}
}
