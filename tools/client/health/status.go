package health

import (
	"context"
	"encoding/json"
	"errors"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/broker/base/metrics/status"
	"millrace/tools/client/admin"
	"millrace/tools/client/display"
)

// answerTimeout is how long Fetch waits for a broker.
const answerTimeout = 2 * time.Second

var errNoStatus = errors.New("this broker's version reports no status")

// FetchStatus asks the client's first seed broker for the list of brokers, and then each of them for its status. A broker that is
// down, slow or too old has only an Error. Fetch fails if the seed broker does, or if the caller may not describe the cluster.
func FetchStatus(ctx context.Context, client *kgo.Client, q status.Query) (*status.Cluster, error) {
	listing, cancel := context.WithTimeout(ctx, answerTimeout)
	defer cancel()
	described, err := admin.DescribeCluster(listing, admin.Seed(client))
	if err != nil {
		return nil, err
	}
	ctx, cancel = context.WithTimeout(ctx, answerTimeout)
	defer cancel()
	nodes, errs := admin.AskEach(described.Brokers, func(b kmsg.DescribeClusterResponseBroker) (n status.Node, err error) {
		if b.IsFenced {
			n.Error = "the broker is down or fenced"
		} else if n, err = FetchNodeStatus(ctx, client.Broker(int(b.NodeID)), q); err != nil {
			n = status.Node{Error: display.NetworkCause(err)}
		}
		n.ID, n.Address = b.NodeID, endpointOf(b).address
		return n, err
	})
	if errors.Is(errors.Join(errs...), kerr.ClusterAuthorizationFailed) {
		return nil, kerr.ClusterAuthorizationFailed
	}
	return &status.Cluster{ID: described.ClusterID, Nodes: nodes}, nil
}

// FetchNodeStatus returns the status of one broker, without its Address.
func FetchNodeStatus(ctx context.Context, broker kmsg.Requestor, q status.Query) (n status.Node, err error) {
	query, _ := json.Marshal(q) // numbers and strings cannot fail
	req := kmsg.NewPtrDescribeConfigsRequest()
	req.Resources = []kmsg.DescribeConfigsRequestResource{{ResourceType: status.NodeRequest.Type, ResourceName: string(query)}}
	resp, err := req.RequestWith(ctx, broker)
	switch {
	case err != nil:
		return n, err
	case len(resp.Resources) != 1:
		return n, errNoStatus
	case resp.Resources[0].ErrorCode == kerr.ClusterAuthorizationFailed.Code:
		return n, kerr.ClusterAuthorizationFailed
	case len(resp.Resources[0].Configs) != 1 || resp.Resources[0].Configs[0].Value == nil:
		return n, errNoStatus
	}
	err = json.Unmarshal([]byte(*resp.Resources[0].Configs[0].Value), &n)
	return n, err
}
