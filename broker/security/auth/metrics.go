package auth

import (
	"millrace/broker/base/metrics"
	"millrace/broker/meta"
)

// Metrics returns the metrics of authorization. a may be nil.
func (a *Authorizer) Metrics(image func() *meta.Image) []metrics.Metric {
	return []metrics.Metric{
		metrics.Value("acls", "ACLs in this node's metadata, including role memberships.", metrics.Gauge, func() int64 { return int64(image().ACLs().Len()) }),
		metrics.Value("authorization_denials_total", "Operations that the authorizer has denied.", metrics.Counter, a.Denials),
	}
}
