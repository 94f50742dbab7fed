package group

import (
	"slices"
	"strings"

	"millrace/net/server"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// ListGroups handles the ListGroups request (key 16, versions 0-5). It lists the groups of the __consumer_offsets
// partitions that this broker leads. The state filter (version 4) and the type filter (version 5) are case-insensitive, and an
// unknown value matches nothing. While partitions are being loaded, the response lacks their groups and has the error
// COORDINATOR_LOAD_IN_PROGRESS.
func (s *Service) ListGroups(_ server.Client, req *kmsg.ListGroupsRequest) *kmsg.ListGroupsResponse {
	resp := req.ResponseKind().(*kmsg.ListGroupsResponse)
	for sh := range s.EachLocked {
		switch err := sh.Ready(); err {
		case kerr.CoordinatorLoadInProgress:
			resp.ErrorCode = err.Code
		case nil:
			for _, g := range sh.groups {
				groupType, info := g.membership.kind().String(), g.membership.summary()
				if matchesFilter(req.TypesFilter, groupType) && matchesFilter(req.StatesFilter, info.state.String()) {
					listed := kmsg.NewListGroupsResponseGroup()
					listed.Group = g.id
					listed.ProtocolType = info.protocolType
					listed.GroupState = info.state.String()
					listed.GroupType = groupType
					resp.Groups = append(resp.Groups, listed)
				}
			}
		default: // this broker does not serve the shard's partition, so skip it
		}
	}
	slices.SortFunc(resp.Groups, func(a, b kmsg.ListGroupsResponseGroup) int { return strings.Compare(a.Group, b.Group) })
	return resp
}

// matchesFilter reports whether filter contains name, ignoring case. An empty filter matches every name.
func matchesFilter(filter []string, name string) bool {
	return len(filter) == 0 || slices.ContainsFunc(filter, func(f string) bool { return strings.EqualFold(f, name) })
}
