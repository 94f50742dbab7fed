package gateway

import (
	"millrace/replication/isr"
)

// offlineCheck is the result of Router.AnyOffline for one version of the metadata.
type offlineCheck struct {
	version int64
	found   bool
}

// AnyOffline implements Options.AnyOffline. It visits the partitions once for each version of the metadata.
func (r *Router) AnyOffline() bool {
	im := r.Image()
	if last := r.offline.Load(); last != nil && last.version == im.Version {
		return last.found
	}
	check := &offlineCheck{version: im.Version}
	for range im.ElectionState().PartitionsWhere(func(leader isr.BrokerID, _ []isr.BrokerID) bool { return leader == isr.NoLeader }) {
		check.found = true
		break
	}
	r.offline.Store(check)
	return check.found
}

// AnyOffline reports whether a partition has no leader. The caller may lack the right to know of that partition.
func (c *Caller) AnyOffline() bool { return c.gateway.opts.AnyOffline() }
