// Package selftest has the brokers measure their disks and their network, and estimates what the cluster can reach.
package selftest

import (
	"context"
	"errors"
	"slices"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/broker/base/extension/hardware"
	"millrace/tools/client/admin"
)

// Result is one run on all brokers.
type Result struct {
	Nodes []hardware.Node `json:"nodes"`
}

// ErrNoResult means that no self-test has completed since a broker last started or joined.
var ErrNoResult = errors.New("the brokers have no result of a self-test; run: millrace cluster self-test")

// Last returns the result that the brokers keep in memory. It needs Describe on the cluster.
func Last(ctx context.Context, client *kgo.Client) (Result, error) {
	cluster, err := admin.DescribeCluster(ctx, admin.Seed(client))
	if err != nil {
		return Result{}, err
	}
	nodes, errs := admin.AskEach(cluster.Brokers, func(b kmsg.DescribeClusterResponseBroker) (hardware.Node, error) {
		return hardware.LastCall.Ask(ctx, client.Broker(int(b.NodeID)), "", struct{}{})
	})
	if err := errors.Join(errs...); err != nil {
		return Result{}, err
	}
	if slices.ContainsFunc(nodes, func(n hardware.Node) bool { return n.StartedMs == 0 || n.StartedMs != nodes[0].StartedMs }) {
		return Result{}, ErrNoResult
	}
	return Result{nodes}, nil
}
