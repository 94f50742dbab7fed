package admin

import (
	"fmt"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/broker/base/config"
	"millrace/broker/meta"
	"millrace/replication/quorum"
)

func TestDescribeControllersNamesOnlyControllerListeners(t *testing.T) {
	im := &meta.Image{NodeID: 3, Config: &config.Broker{Cluster: config.Cluster{ControllerAddress: "c:9093"}}}
	var node meta.Node
	node.ID, node.EndPoints = 1, []meta.BrokerEndPoint{{Host: "a", Port: 9092}}
	im.Brokers = append(im.Brokers, node)
	voters := []quorum.Voter{{ID: 1, Address: "a:9092"}, {ID: 2, Address: "b:9093"}}
	for leader, want := range map[quorum.NodeID]int32{1: 3, 2: 2, quorum.NoNode: 3} {
		resp := DescribeControllers(&kmsg.DescribeClusterRequest{Version: 1, EndpointType: 2}, im, voters, leader)
		var nodes string
		for _, n := range resp.Brokers {
			nodes += fmt.Sprintf("%d@%s:%d ", n.NodeID, n.Host, n.Port)
		}
		if nodes != "2@b:9093 3@c:9093 " || resp.ControllerID != want {
			t.Errorf("with leader %d: got %sand controller %d, want controller %d", leader, nodes, resp.ControllerID, want)
		}
	}
}
