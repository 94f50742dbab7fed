package broker

import (
	"time"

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

// chargeDecompression charges the time for which a request has held a decompression slot to request_percentage.
func (b *Broker) chargeDecompression(c server.Client, before, after time.Duration) {
	if n := quota.UnchargedTime(before, after); n > 0 && b.quotas.Enabled() {
		b.quotas.Account(nil, c.Principal.User(), c.ID).Computed(time.Now(), n)
	}
}

// describeClientQuotas handles the DescribeClientQuotas request.
func (b *Broker) describeClientQuotas(_ server.Client, req *kmsg.DescribeClientQuotasRequest) *kmsg.DescribeClientQuotasResponse {
	return quota.Describe(b.meta.Image().Quotas(), req)
}

// chargeSearch charges the bytes that a look-up has examined to the client's consumer_byte_rate, and returns the wait.
func (b *Broker) chargeSearch(c server.Client, n int64) time.Duration {
	if !b.quotas.Enabled() {
		return 0
	}
	return b.quotas.Account(nil, c.Principal.User(), c.ID).Searched(time.Now(), n)
}

// chargeRepeats charges n bytes of a topic's schedules to producer_byte_rate, and returns the wait. The log does not tell
// who has produced a schedule, so each topic counts as a user and client ID of its own.
func (b *Broker) chargeRepeats(topic string, n int) time.Duration {
	if !b.quotas.Enabled() {
		return 0
	}
	name := "schedules:" + topic
	return b.quotas.Account(nil, name, name).Produced(time.Now(), n)
}
