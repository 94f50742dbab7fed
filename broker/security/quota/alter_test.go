package quota

import (
	"math"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

type op = kmsg.AlterClientQuotasRequestEntryOp

// entry takes an entity in the notation of the function entity, but also an invalid one.
func entry(entity string, ops ...op) kmsg.AlterClientQuotasRequestEntry {
	e := kmsg.AlterClientQuotasRequestEntry{Ops: ops}
	for part := range strings.FieldsSeq(entity) {
		entityType, name, _ := strings.Cut(part, "=")
		e.Entity = append(e.Entity, kmsg.AlterClientQuotasRequestEntryEntity{Type: entityType, Name: nullIfDefault(name)})
	}
	return e
}

func nullIfDefault(name string) *string {
	if name == "*" {
		return nil
	}
	return &name
}

func TestAnEntryIsAppliedWholeOrRefusedWithItsReason(t *testing.T) {
	b := newBench(t, nil)
	b.set("user=u", Produce, 5)
	b.set("ip=localhost", AddressConnects, 5)
	set := func(k Kind, value float64) op { return op{Key: k.String(), Value: value} }
	type entries = []kmsg.AlterClientQuotasRequestEntry
	for _, c := range []struct {
		entries entries
		changes int
		err     string
	}{
		{entries{entry("user=u", set(Produce, 5), set(RequestTime, 0.5), op{Key: "unknown", Remove: true})}, 1, ""},
		{entries{entry("user=u", op{Key: Produce.String(), Remove: true})}, 1, ""},
		{entries{entry("ip=*", set(AddressConnects, 1))}, 1, ""},
		{entries{entry("user=u", set(Consume, 1), set(Produce, 1.5))}, 0, "must be an integer"},
		{entries{entry("ip=::1", set(AddressConnects, 3e9))}, 0, "must be an integer"},
		{entries{entry("user=u", set(Mutation, math.NaN()))}, 0, "greater than 0"},
		{entries{entry("user=u", set(Consume, 0))}, 0, "greater than 0"},
		{entries{entry("user=u", set(AddressConnects, 1))}, 0, "unknown key"},
		{entries{entry("user=u", set(Consume, 1), set(Consume, 2))}, 0, "more than once"},
		{entries{entry("user=u client-id=c", set(Consume, 1)), entry("client-id=c user=u")}, 0, "more than once"},
		{entries{entry("ip=localhost", set(AddressConnects, 1))}, 0, "not an IP address"},
		{entries{entry("ip=localhost", op{Key: AddressConnects.String(), Remove: true})}, 1, ""},
		{entries{entry("ip=* user=*")}, 0, "cannot be combined"},
		{entries{entry("group=g")}, 0, "unknown entity type"},
		{entries{entry("user=")}, 0, "must have 1 to"},
		{entries{entry("")}, 0, "empty"},
	} {
		got := Alter(b.store.Image().Quotas(), c.entries)
		if len(got) != 1 || len(got[0].Changes) != c.changes || (got[0].Err == nil) != (c.err == "") ||
			got[0].Err != nil && !strings.Contains(got[0].Err.Error(), c.err) {
			t.Errorf("%+v gives %+v, want %d changes and the error %q", c.entries, got, c.changes, c.err)
		}
	}
}

func TestFiltersSelectEntities(t *testing.T) {
	b := newBench(t, nil)
	for i, e := range []string{"user=u", "user=*", "user=u client-id=c", "client-id=c", "ip=::1"} {
		b.set(e, Produce, float64(int(1)<<i))
	}
	type filter = []kmsg.DescribeClientQuotasRequestComponent
	for _, c := range []struct {
		filter filter
		strict bool
		sum    float64 // of the rates of the selected entities
		err    error
	}{
		{nil, false, 31, nil},
		{nil, true, 0, nil},
		{filter{{EntityType: "user", Match: new("u")}}, false, 5, nil},
		{filter{{EntityType: "user", Match: new("u")}}, true, 1, nil},
		{filter{{EntityType: "user", MatchType: kmsg.QuotasMatchTypeDefault}}, false, 2, nil},
		{filter{{EntityType: "user", MatchType: kmsg.QuotasMatchTypeAny}}, true, 3, nil},
		{filter{{EntityType: "user"}}, false, 0, kerr.InvalidRequest},
		{filter{{EntityType: "user", Match: new("u")}, {EntityType: "ip", Match: new("::1")}}, false, 0, kerr.InvalidRequest},
		{filter{{EntityType: "group", Match: new("g")}}, false, 0, kerr.UnsupportedVersion},
	} {
		resp, sum := Describe(b.store.Image().Quotas(), &kmsg.DescribeClientQuotasRequest{Components: c.filter, Strict: c.strict}), 0.0
		for _, e := range resp.Entries {
			sum += e.Values[0].Value
		}
		if err := kerr.ErrorForCode(resp.ErrorCode); sum != c.sum || err != c.err {
			t.Errorf("%+v selects %v, with the error %v", c, sum, err)
		}
	}
}
