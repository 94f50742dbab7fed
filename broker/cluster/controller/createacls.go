package controller

import (
	"cmp"
	"fmt"
	"slices"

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
		clear(errs) // this function runs again if the ACLs have changed meanwhile
		added := make(map[meta.ACL]bool)
		for i, creation := range req.Creations {
			acl := meta.ACLOf(creation)
			denial, denies := acl.Denial()
			switch reason := acl.ReasonAgainst(); {
			case reason != "":
				errs[i] = errorf(kerr.InvalidRequest, "%s", reason)
			case added[acl] || im.ACLs().Contains(acl):
			case denies && denial.MatchesNoClient() != "":
				errs[i] = errorf(kerr.InvalidRequest, "This DENY would never apply: %s", denial.MatchesNoClient())
			default:
				added[acl], changes = true, append(changes, &meta.AccessControlEntryRecord{ID: meta.NewID(), ACL: acl})
			}
			if len(changes) > maxACLsPerRequest {
				refused = errorf(kerr.PolicyViolation, "One request can create at most %d ACLs.", maxACLsPerRequest)
				return nil
			}
		}
		return changes
	})
	if failed == nil && refused == nil {
		c.warnOfIneffectiveDenials(req.Creations, errs)
	}
	resp := req.ResponseKind().(*kmsg.CreateACLsResponse)
	resp.Results = make([]kmsg.CreateACLsResponseResult, len(errs))
	for i, err := range errs {
		resp.Results[i].ErrorCode, resp.Results[i].ErrorMessage = cmp.Or(err, failed, refused).result()
	}
	return resp
}

// warnOfIneffectiveDenials logs one line for a request, with the first of its accepted denials that probably match nothing.
func (c *Controller) warnOfIneffectiveDenials(creations []kmsg.CreateACLsRequestCreation, errs []*apiError) {
	superUsers := c.store.Image().Config.Authorization.SuperUsers
	for i, creation := range creations {
		d, denies := meta.ACLOf(creation).Denial()
		if !denies || errs[i] != nil {
			continue
		}
		reason := d.Warning()
		if slices.Contains(superUsers, d.Principal) {
			reason = "no ACL applies to a super user"
		}
		if reason != "" {
			c.log.Warn("a new DENY ACL probably has no effect; see `millrace acl list`",
				"principal", fmt.Sprintf("%.256s", d.Principal), "resource", fmt.Sprintf("%.256s", d.Name), "reason", reason)
			return
		}
	}
}
