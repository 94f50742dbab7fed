package controller

import (
	"cmp"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/broker/meta"
	"millrace/net/server"
)

// maxACLsPerRequest is Kafka's limit on the ACLs that one request creates or deletes.
const maxACLsPerRequest = 10_000

// CreateACLs handles the CreateAcls request (key 30, versions 1-3). Creating an ACL that exists succeeds.
func (c *Controller) CreateACLs(client server.Client, req *kmsg.CreateACLsRequest) *kmsg.CreateACLsResponse {
	errs := make([]*apiError, len(req.Creations))
	var refused *apiError
	failed := c.commitACLs(client, "create ACLs", func(im *meta.Image) (changes []meta.Change) {
		refused = c.checkItems(client.User(), len(req.Creations), maxItemsPerRequest, "ACLs")
		if refused != nil {
			return nil
		}
		added := make(map[meta.ACL]bool)
		for i, creation := range req.Creations {
			acl := meta.ACLOf(creation)
			if reason := acl.ReasonAgainst(); reason != "" {
				errs[i] = errorf(kerr.InvalidRequest, "%s", reason)
			} else if !added[acl] && !im.ACLs().Contains(acl) {
				added[acl], changes = true, append(changes, &meta.AccessControlEntryRecord{ID: meta.NewID(), ACL: acl})
			}
			if len(changes) > maxACLsPerRequest {
				refused = errorf(kerr.PolicyViolation, "One request can create at most %d ACLs.", maxACLsPerRequest)
				return nil
			}
		}
		return changes
	})
	resp := req.ResponseKind().(*kmsg.CreateACLsResponse)
	resp.Results = make([]kmsg.CreateACLsResponseResult, len(errs))
	for i, err := range errs {
		resp.Results[i].ErrorCode, resp.Results[i].ErrorMessage = cmp.Or(err, failed, refused).result()
	}
	return resp
}
