// Package selftest has the brokers measure their disks and their network, and estimates what the cluster can reach.
package selftest

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"golang.org/x/sync/errgroup"

	"millrace/broker/base/extension"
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
	nodes, err := lastOfEach(ctx, client)
	if err != nil {
		return Result{}, err
	}
	if slices.ContainsFunc(nodes, func(n hardware.Node) bool { return n.StartedMs == 0 || n.StartedMs != nodes[0].StartedMs }) {
		return Result{}, ErrNoResult
	}
	return Result{nodes}, nil
}

// Run tests all brokers at once, and stops them all if one refuses or fails. It needs Alter on the cluster.
func Run(ctx context.Context, options []kgo.Opt, duration time.Duration) (Result, error) {
	client, err := admin.CommandClient(options, hardware.Timeout+5*time.Second)
	if err != nil {
		return Result{}, err
	}
	defer client.Close()
	// This finds brokers that lack the test. It also opens the connections, so that the tests start together.
	nodes, err := lastOfEach(ctx, client)
	if err != nil {
		return Result{}, err
	}
	q := hardware.Query{StartedMs: time.Now().UnixMilli(), Duration: duration}
	tests, ctx := errgroup.WithContext(ctx)
	for i, n := range nodes {
		tests.Go(func() (err error) {
			nodes[i], err = hardware.RunCall.Ask(ctx, client.Broker(int(n.ID)), "", q)
			return explain(n.ID, err)
		})
	}
	return Result{nodes}, tests.Wait()
}

func lastOfEach(ctx context.Context, client *kgo.Client) ([]hardware.Node, error) {
	cluster, err := admin.DescribeCluster(ctx, admin.Seed(client))
	if err != nil {
		return nil, err
	}
	nodes, errs := admin.AskEach(cluster.Brokers, func(b kmsg.DescribeClusterResponseBroker) (hardware.Node, error) {
		return admin.AskBroker(ctx, client, b, hardware.LastCall, struct{}{})
	})
	for i, b := range cluster.Brokers {
		// An older broker takes the request for one about configs, and may deny it although the others answer.
		if errors.Is(errs[i], kerr.ClusterAuthorizationFailed) && slices.Contains(errs, nil) {
			errs[i] = extension.ErrUnsupported
		}
		nodes[i].ID, errs[i] = b.NodeID, explain(b.NodeID, errs[i])
	}
	return nodes, cmp.Or(errs...)
}

func explain(broker int32, err error) error {
	switch {
	case err == nil:
		return nil
	case errors.Is(err, kerr.InvalidRequest), errors.Is(err, extension.ErrUnsupported):
		return fmt.Errorf("broker %d has no self-test; all brokers must run Millrace 1.1 or later", broker)
	}
	return fmt.Errorf("broker %d: %w", broker, err)
}
