package api

import (
	"cmp"
	"net"
	"slices"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/tools/web/api/brokers"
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
	resp, err := r.metadata([]kmsg.MetadataRequestTopic{})
	if err != nil {
		return nil, err
	}
	c := clusterInfo{ID: *cmp.Or(resp.ClusterID, new("")), Brokers: []brokerInfo{}}
	address := pool.CallerOf(r.ctx).ClientAddresses()
	for _, b := range resp.Brokers {
		c.Brokers = append(c.Brokers, brokerInfo{b.NodeID, cmp.Or(address(b.NodeID), net.JoinHostPort(b.Host, strconv.Itoa(int(b.Port)))), b.Rack})
	}
	slices.SortFunc(c.Brokers, func(a, b brokerInfo) int { return cmp.Compare(a.ID, b.ID) })
	return c, nil
}

// metadata asks this node about some topics, or about all if topics is nil.
func (r *request) metadata(topics []kmsg.MetadataRequestTopic) (*kmsg.MetadataResponse, error) {
	client, err := r.sharedClient()
	if err := cmp.Or(r.invalid, err); err != nil {
		return nil, err
	}
	req := kmsg.NewPtrMetadataRequest()
	req.Topics = topics
	return req.RequestWith(r.ctx, client.SeedBrokers()[0])
}

func (a *api) health(r *request) (any, error) { return brokers.Health(r.ctx) }

func (a *api) status(r *request) (any, error) {
	seconds := func(name string) time.Duration {
		return time.Duration(r.integer(name, 0, 0, int(brokers.MaxHistory/time.Second))) * time.Second
	}
	history, step, group := seconds("history"), seconds("step"), r.text("group")
	if r.invalid != nil {
		return nil, r.invalid
	}
	return brokers.Status(r.ctx, history, step, group)
}
