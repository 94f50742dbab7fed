package admin

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/broker/meta"
	"millrace/replication/quorum"
)

// DescribeControllers answers DescribeCluster on a controller listener (KIP-919). It lists this node and the voters that
// have such a listener.
//
// Clients send most requests to the node that the response names as the controller. That is the quorum's leader, unless
// the leader has no controller listener or is not known. This node then stands in, because it forwards requests to the leader.
// After an answer without a controller, Kafka's Java client would not ask again until its calls time out.
func DescribeControllers(req *kmsg.DescribeClusterRequest, im *meta.Image, voters []quorum.Voter, leader quorum.NodeID) *kmsg.DescribeClusterResponse {
	resp := newClusterResponse(req, endpointControllers)
	if resp.ErrorCode != 0 {
		return resp
	}
	resp.ClusterID, resp.EndpointType = im.ClusterID, endpointControllers
	resp.ClusterAuthorizedOperations = operations(req.IncludeClusterAuthorizedOperations, clusterOperations)
	self := quorum.Voter{ID: quorum.NodeID(im.NodeID), Address: im.Config.Cluster.ControllerAddress}
	if !slices.ContainsFunc(voters, func(v quorum.Voter) bool { return v.ID == self.ID }) {
		voters = append(slices.Clip(voters), self)
	}
	resp.ControllerID = im.NodeID
	for _, v := range voters {
		host, port, ok := splitAddress(v.Address)
		if !ok || isBrokerEndPoint(im, int32(v.ID), host, port) {
			continue
		}
		node := kmsg.NewDescribeClusterResponseBroker()
		node.NodeID, node.Host, node.Port = int32(v.ID), host, int32(port)
		resp.Brokers = append(resp.Brokers, node)
		if v.ID == leader {
			resp.ControllerID = node.NodeID
		}
	}
	return resp
}

// isBrokerEndPoint reports whether a node has registered an address as a broker. A voter without a controller listener
// has the address of its inter-broker listener.
func isBrokerEndPoint(im *meta.Image, node int32, host string, port uint16) bool {
	n, _ := im.Broker(node)
	return slices.ContainsFunc(n.EndPoints, func(e meta.BrokerEndPoint) bool { return e.Host == host && e.Port == port })
}
