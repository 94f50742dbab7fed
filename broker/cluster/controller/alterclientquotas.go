package controller

import (
	"cmp"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/broker/meta"
	"millrace/broker/security/quota"
	"millrace/net/server"
)

// maxQuotasPerRequest allows all four quotas of 10,000 entities.
const maxQuotasPerRequest = 40_000

// AlterClientQuotas handles the AlterClientQuotas request (key 49, versions 0-1).
func (c *Controller) AlterClientQuotas(client server.Client, req *kmsg.AlterClientQuotasRequest) *kmsg.AlterClientQuotasResponse {
	var results []quota.Alteration
	items := 0
	for _, entry := range req.Entries {
		items += max(len(entry.Ops), 1)
	}
	build := func(im *meta.Image) (changes []meta.Change) {
		results = quota.Alter(im.Quotas(), req.Entries)
		if req.ValidateOnly {
			return nil
		}
		for _, a := range results {
			changes = append(changes, a.Changes...)
		}
		return changes
	}
	failed := c.checkItems(client.User(), items, maxQuotasPerRequest, "quotas")
	if failed == nil {
		failed = c.commitFor(client, "alter client quotas", build)
	}
	if results == nil { // the commit failed before it built its changes
		results = quota.Alter(c.store.Image().Quotas(), req.Entries)
	}
	resp := req.ResponseKind().(*kmsg.AlterClientQuotasResponse)
	for _, a := range results {
		r := failed
		if a.Err != nil {
			r = errorf(kerr.InvalidRequest, "%v", a.Err)
		}
		out := kmsg.AlterClientQuotasResponseEntry{Entity: a.Entity}
		out.ErrorCode, out.ErrorMessage = r.result()
		resp.Entries = append(resp.Entries, out)
	}
	return resp
}

// logQuota logs a committed change of a quota.
func (c *Controller) logQuota(r *meta.ClientQuotaRecord) {
	var args []any
	for _, entityType := range meta.QuotaEntityTypes {
		if part := r.Entity.Part(entityType); part.Kind != meta.QuotaAbsent {
			args = append(args, entityType, cmp.Or(part.Name, "<default>"))
		}
	}
	if r.Remove {
		c.log.Info("quota removed", append(args, "quota", r.Key)...)
	} else {
		c.log.Info("quota set", append(args, "quota", r.Key, "limit", r.Value)...)
	}
}
