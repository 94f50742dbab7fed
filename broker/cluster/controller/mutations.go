package controller

import (
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"millrace/broker/security/quota"
	"millrace/net/server"
)

// mutationQuota returns the controller_mutation_rate of a request, or nil. The brokers' own requests come from no
// listener, and are exempt.
func (c *Controller) mutationQuota(client server.Client, strict bool) *quota.Mutations {
	if c.opts.Quotas == nil || client.Listener == nil || client.Listener.Name == "" {
		return nil
	}
	return c.opts.Quotas.Mutations(c.store.Image().Quotas(), client.Principal.User(), client.ID, strict)
}

// admitMutation charges the partitions of one topic to m, or refuses the topic.
func admitMutation(m *quota.Mutations, partitions int) *apiError {
	if m.Admit(time.Now(), partitions) {
		return nil
	}
	return codeOnlyError(kerr.ThrottlingQuotaExceeded)
}
