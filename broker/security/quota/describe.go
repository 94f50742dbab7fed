package quota

import (
	"fmt"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/broker/meta"
)

// Describe answers the DescribeClientQuotas request (key 48, versions 0-1).
func Describe(set *meta.QuotaSet, req *kmsg.DescribeClientQuotasRequest) *kmsg.DescribeClientQuotasResponse {
	resp := req.ResponseKind().(*kmsg.DescribeClientQuotasResponse)
	if code, message := checkFilter(req.Components); code != nil {
		resp.ErrorCode, resp.ErrorMessage = code.Code, &message
		return resp
	}
	resp.ErrorMessage, resp.Entries = new(""), []kmsg.DescribeClientQuotasResponseEntry{}
	for _, e := range set.Entities() {
		if matches(e, req) {
			resp.Entries = append(resp.Entries, describeEntity(e, set.Of(e)))
		}
	}
	return resp
}

// checkFilter returns the error for an invalid filter, or nil.
func checkFilter(components []kmsg.DescribeClientQuotasRequestComponent) (*kerr.Error, string) {
	var seen meta.QuotaEntity
	for _, c := range components {
		part := seen.Part(c.EntityType)
		switch {
		case c.EntityType == "":
			return kerr.InvalidRequest, "The entity type is empty."
		case part == nil:
			return kerr.UnsupportedVersion, unknownType(c.EntityType).Error()
		case part.Kind != meta.QuotaAbsent:
			return kerr.InvalidRequest, fmt.Sprintf("The filter has the entity type %s more than once.", c.EntityType)
		case c.MatchType < kmsg.QuotasMatchTypeExact || c.MatchType > kmsg.QuotasMatchTypeAny:
			return kerr.InvalidRequest, fmt.Sprintf("Unknown match type %d.", c.MatchType)
		case (c.MatchType == kmsg.QuotasMatchTypeExact) != (c.Match != nil):
			return kerr.InvalidRequest, "An exact match needs a name, and other matches must not have one."
		}
		part.Kind = meta.QuotaDefault
	}
	if err := checkCombination(seen); err != nil {
		return kerr.InvalidRequest, err.Error()
	}
	return nil, ""
}

// matches reports whether e has every part that the filter asks for and, if the filter is strict, no other.
func matches(e meta.QuotaEntity, filter *kmsg.DescribeClientQuotasRequest) bool {
	for _, c := range filter.Components {
		part := e.Part(c.EntityType)
		if part.Kind == meta.QuotaAbsent || c.MatchType != kmsg.QuotasMatchTypeAny && *part != meta.NewQuotaName(c.Match) {
			return false
		}
		*part = meta.QuotaName{}
	}
	return !filter.Strict || e == meta.QuotaEntity{}
}

func describeEntity(e meta.QuotaEntity, values map[string]float64) kmsg.DescribeClientQuotasResponseEntry {
	var out kmsg.DescribeClientQuotasResponseEntry
	for _, entityType := range meta.QuotaEntityTypes {
		if part := e.Part(entityType); part.Kind != meta.QuotaAbsent {
			out.Entity = append(out.Entity, kmsg.DescribeClientQuotasResponseEntryEntity{Type: entityType, Name: part.Nullable()})
		}
	}
	for _, key := range slices.Sorted(maps.Keys(values)) {
		out.Values = append(out.Values, kmsg.DescribeClientQuotasResponseEntryValue{Key: key, Value: values[key]})
	}
	return out
}
