package brokers

import (
	"cmp"
	"context"
	"time"

	"millrace/broker/metrics/status"
	"millrace/tools/client/health"
	"millrace/tools/web/pool"
)

// MaxHistory is the longest history of a status.
const MaxHistory = status.Retention

// Health checks the brokers, the quorum, the disks and the partitions.
func Health(ctx context.Context) (*health.Report, error) {
	caller := pool.CallerOf(ctx)
	client, err := caller.Client()
	if err != nil {
		return nil, err
	}
	report, err := health.Check(ctx, client)
	if err != nil {
		return nil, err
	}
	report.SetAddresses(caller.ClientAddresses())
	return report, nil
}

// Status returns the status of each broker. The arguments are the fields of a status.Query.
func Status(ctx context.Context, history, step time.Duration, group string) (*status.Cluster, error) {
	caller := pool.CallerOf(ctx)
	client, err := caller.Client()
	if err != nil {
		return nil, err
	}
	c, err := health.FetchStatus(ctx, client, status.Query{History: history, Step: step, Group: group})
	if err != nil {
		return nil, err
	}
	address := caller.ClientAddresses()
	for i, n := range c.Nodes {
		c.Nodes[i].Address = cmp.Or(address(n.ID), n.Address)
	}
	return c, nil
}
