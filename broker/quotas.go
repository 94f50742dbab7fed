package broker

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/broker/meta"
	"millrace/broker/security/quota"
	"millrace/net/server"
)

// followQuotas applies the quotas of a new image. A change ends the current mutes, so that raising a quota helps at once.
// Debts remain, and are paid at the new rates.
func (b *Broker) followQuotas(_, next *meta.Image) {
	if !b.quotas.Update(next) {
		return
	}
	for _, s := range b.servers() {
		s.Unmute()
	}
}

// describeClientQuotas handles the DescribeClientQuotas request.
func (b *Broker) describeClientQuotas(_ server.Client, req *kmsg.DescribeClientQuotasRequest) *kmsg.DescribeClientQuotasResponse {
	return quota.Describe(b.meta.Image().Quotas(), req)
}
