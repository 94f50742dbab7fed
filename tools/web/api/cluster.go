package api

import (
	"cmp"
	"net"
	"strconv"
	"time"

	"millrace/broker/base/metrics/status"
	"millrace/tools/client/admin"
	"millrace/tools/client/health"
	"millrace/tools/web/pool"
)

type clusterInfo struct {
	ID      string       `json:"cluster_id"`
	Brokers []brokerInfo `json:"brokers"`
}

type brokerInfo struct {
	ID      int32   `json:"id"`
	Address string  `json:"address"`
	Rack    *string `json:"rack,omitempty"`
}

func (a *api) cluster(r *request) (any, error) {
	client, err := r.sharedClient()
	if err != nil {
		return nil, err
	}
	id, live, err := admin.LiveBrokers(r.ctx, admin.Seed(client))
	c := clusterInfo{id, []brokerInfo{}}
	address := pool.CallerOf(r.ctx).ClientAddresses()
	for _, b := range live {
		c.Brokers = append(c.Brokers, brokerInfo{b.NodeID, cmp.Or(address(b.NodeID), net.JoinHostPort(b.Host, strconv.Itoa(int(b.Port)))), b.Rack})
	}
	return c, err
}

// health, like cluster and status, replaces the addresses of the gateway's internal listener with those that clients use.
func (a *api) health(r *request) (any, error) {
	client, err := r.sharedClient()
	if err != nil {
		return nil, err
	}
	report, err := health.Check(r.ctx, client)
	if err != nil {
		return nil, err
	}
	report.SetAddresses(pool.CallerOf(r.ctx).ClientAddresses())
	return report, nil
}

func (a *api) status(r *request) (any, error) {
	seconds := func(name string) time.Duration {
		return time.Duration(r.integer(name, 0, 0, int(status.Retention/time.Second))) * time.Second
	}
	q := status.Query{History: seconds("history"), Step: seconds("step"), Group: r.text("group")}
	client, err := r.sharedClient()
	if err != nil {
		return nil, err
	}
	c, err := health.FetchStatus(r.ctx, client, q)
	if err != nil {
		return nil, err
	}
	address := pool.CallerOf(r.ctx).ClientAddresses()
	for i, n := range c.Nodes {
		c.Nodes[i].Address = cmp.Or(address(n.ID), n.Address)
	}
	return c, nil
}
