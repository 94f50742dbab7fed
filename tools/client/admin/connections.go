package admin

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/broker/base/extension"
	"millrace/broker/base/extension/connections"
	"millrace/tools/client/display"
)

// answerTimeout is how long List and Close wait for a broker.
const answerTimeout = 10 * time.Second

type describedBroker = kmsg.DescribeClusterResponseBroker

// ListConnections returns the connections of all brokers. A broker that is down, slow or too old is in Unanswered. List needs Describe on
// the cluster, and omits the topics that the caller may not describe.
func ListConnections(ctx context.Context, client *kgo.Client, q connections.Query) (connections.Listing, error) {
	brokers, err := findBrokers(ctx, client, q.Node)
	if err != nil {
		return connections.Listing{}, err
	}
	answers, errs := AskEach(brokers, func(b describedBroker) (connections.Listing, error) {
		return AskBroker(ctx, client, b, connections.ListCall, q)
	})
	// A broker that does not know the request takes it for one about configs, and may deny it although the others answer.
	if !slices.Contains(errs, nil) && errors.Is(errors.Join(errs...), kerr.ClusterAuthorizationFailed) {
		return connections.Listing{}, kerr.ClusterAuthorizationFailed
	}
	all := connections.Listing{Connections: []connections.Connection{}}
	var summary, users connections.Summary
	for i, a := range answers {
		if errs[i] != nil {
			all.Unanswered = append(all.Unanswered, connections.Failure{Node: brokers[i].NodeID, Error: unansweredCause(errs[i])})
			continue
		}
		all.Total += a.Total
		all.Connections = connections.Busiest(append(all.Connections, a.Connections...), q.Limit)
		for _, c := range a.Summary {
			summary.Merge(c)
		}
		users.MergeUsers(a.Users)
	}
	all.Summary, all.Users = summary.Clients(), users.Clients()
	return all, nil
}

func unansweredCause(err error) string {
	if errors.Is(err, kerr.InvalidRequest) || errors.Is(err, kerr.ClusterAuthorizationFailed) {
		return "it refused the request; it may need a newer version of Millrace"
	}
	return display.NetworkCause(err)
}

// CloseConnection closes a connection and returns what it was. The error wraps kerr.ResourceNotFound if the connection is not open.
// CloseConnection needs Alter on the cluster.
func CloseConnection(ctx context.Context, client *kgo.Client, id string) (closed connections.Connection, err error) {
	parsed, err := connections.ParseID(id)
	if err != nil {
		return closed, err
	}
	brokers, err := findBrokers(ctx, client, &parsed.Node)
	if err != nil {
		return closed, err
	}
	return AskBroker(ctx, client, brokers[0], connections.CloseCall, connections.CloseQuery{ID: id})
}

// findBrokers returns all registered brokers in the order of their IDs, or only one.
func findBrokers(ctx context.Context, client *kgo.Client, only *int32) ([]describedBroker, error) {
	ctx, cancel := context.WithTimeout(ctx, answerTimeout)
	defer cancel()
	described, err := DescribeCluster(ctx, Seed(client))
	if err != nil {
		return nil, err
	}
	brokers := slices.DeleteFunc(described.Brokers, func(b describedBroker) bool { return only != nil && b.NodeID != *only })
	if only != nil && len(brokers) == 0 {
		return nil, WithMessage(kerr.ResourceNotFound, fmt.Sprintf("the cluster has no broker %d", *only))
	}
	return brokers, nil
}

// AskBroker sends a query to one broker, once, unless that broker is fenced.
func AskBroker[Q, A any](ctx context.Context, client *kgo.Client, b describedBroker, call extension.Call[Q, A], q Q) (none A, _ error) {
	if b.IsFenced {
		return none, WithMessage(kerr.BrokerNotAvailable, "the broker is down or fenced")
	}
	ctx, cancel := context.WithTimeout(ctx, answerTimeout)
	defer cancel()
	return call.Ask(ctx, client.Broker(int(b.NodeID)), "", q)
}
