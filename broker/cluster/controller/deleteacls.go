package controller

import (
	"cmp"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/broker/meta"
	"millrace/net/server"
)

// DeleteACLs handles the DeleteAcls request (key 31, versions 1-3). A filter with an error deletes nothing.
func (c *Controller) DeleteACLs(client server.Client, req *kmsg.DeleteACLsRequest) *kmsg.DeleteACLsResponse {
	resp := req.ResponseKind().(*kmsg.DeleteACLsResponse)
	resp.Results = make([]kmsg.DeleteACLsResponseResult, len(req.Filters))
	var refused *apiError
	failed := c.commitACLs(client, "delete ACLs", func(im *meta.Image) (changes []meta.Change) {
		refused = c.checkFilters(client, im, req.Filters)
		if refused != nil {
			return nil
		}
		removed, room := make(map[meta.ID]bool), maxACLsPerRequest
		for i := range req.Filters {
			found, err := aclsToDelete(im, meta.ACLFilter(req.Filters[i]), room)
			room -= len(found)
			resp.Results[i] = deletionResult(found, err)
			for _, r := range found {
				if !removed[r.ID] { // Kafka could not replay a second removal
					removed[r.ID], changes = true, append(changes, &meta.RemoveAccessControlEntryRecord{ID: r.ID})
				}
			}
		}
		return changes
	})
	failed = cmp.Or(failed, refused)
	if failed != nil {
		for i := range resp.Results {
			resp.Results[i] = deletionResult(nil, failed)
		}
	}
	return resp
}

// maxACLsCompared bounds the comparisons of an ACL with a filter that one request causes. They take under a second.
const maxACLsCompared = 10_000_000

func (c *Controller) checkFilters(client server.Client, im *meta.Image, filters []kmsg.DeleteACLsRequestFilter) *apiError {
	scans := 0
	for i := range filters {
		if !(*meta.ACLFilter)(&filters[i]).IsIndexed() {
			scans++
		}
	}
	return cmp.Or(c.checkItems(client.User(), len(filters), maxItemsPerRequest, "filters"),
		c.checkItems(client.User(), scans, max(maxACLsCompared/max(im.ACLs().Len(), 1), 1), "filters without an exact resource and principal"))
}

func aclsToDelete(im *meta.Image, f meta.ACLFilter, limit int) ([]*meta.AccessControlEntryRecord, *apiError) {
	if err := f.Validate(); err != nil {
		return nil, errorf(kerr.InvalidRequest, "%v", err)
	}
	found := f.Select(im.ACLs())
	if len(found) > limit {
		return nil, errorf(kerr.InvalidRequest, "One request can delete at most %d ACLs. Use a narrower filter.", maxACLsPerRequest)
	}
	return found, nil
}

func deletionResult(found []*meta.AccessControlEntryRecord, err *apiError) (result kmsg.DeleteACLsResponseResult) {
	result.ErrorCode, result.ErrorMessage = err.result()
	for _, r := range found {
		result.MatchingACLs = append(result.MatchingACLs, kmsg.DeleteACLsResponseResultMatchingACL{
			ResourceType: r.ResourceType, ResourceName: r.ResourceName, ResourcePatternType: r.PatternType,
			Principal: r.Principal, Host: r.Host, Operation: r.Operation, PermissionType: r.Permission,
		})
	}
	return result
}
