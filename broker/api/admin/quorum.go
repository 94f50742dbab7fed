package admin

import (
	"cmp"
	"net"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/broker/base/config"
	"millrace/broker/meta"
	"millrace/replication/quorum"
)

// DescribeQuorum answers the DescribeQuorum request (key 55, versions 0-2) from the quorum's status at the time now.
// cfg is the configuration of the node that status is from. Only the leader knows how far the members are, so any
// other node answers NOT_LEADER_OR_FOLLOWER.
func DescribeQuorum(req *kmsg.DescribeQuorumRequest, status quorum.Status, cfg *config.Broker, now time.Time) *kmsg.DescribeQuorumResponse {
	resp := req.ResponseKind().(*kmsg.DescribeQuorumResponse)
	resp.ErrorMessage = new("")
	// As in Kafka, the request must name the metadata partition and nothing else.
	valid := len(req.Topics) == 1 && req.Topics[0].Topic == meta.ClusterMetadata &&
		len(req.Topics[0].Partitions) == 1 && req.Topics[0].Partitions[0].Partition == 0
	for _, t := range req.Topics {
		topic := kmsg.DescribeQuorumResponseTopic{Topic: t.Topic}
		for _, p := range t.Partitions {
			out := kmsg.DescribeQuorumResponseTopicPartition{Partition: p.Partition, ErrorMessage: new("")}
			switch {
			case !valid:
				out.ErrorCode, out.ErrorMessage = kerr.UnknownTopicOrPartition.Code, new(kerr.UnknownTopicOrPartition.Description)
			case int32(status.Leader) != cfg.NodeID:
				out.ErrorCode, out.ErrorMessage = kerr.NotLeaderForPartition.Code, new(kerr.NotLeaderForPartition.Description)
				out.LeaderID, out.LeaderEpoch = int32(status.Leader), int32(status.Epoch)
			default:
				out.LeaderID, out.LeaderEpoch, out.HighWatermark = cfg.NodeID, int32(status.Epoch), status.HighWatermark
				out.CurrentVoters, out.Observers = replicaStates(status.Voters, now), replicaStates(status.Learners, now)
				resp.Nodes = voterNodes(status.Listed, cfg)
			}
			topic.Partitions = append(topic.Partitions, out)
		}
		resp.Topics = append(resp.Topics, topic)
	}
	return resp
}

func replicaStates(replicas []quorum.Replica, now time.Time) (out []kmsg.DescribeQuorumResponseTopicPartitionReplicaState) {
	timestamp := func(since time.Duration) int64 {
		if since < 0 {
			return -1
		}
		return now.Add(-since).UnixMilli()
	}
	for _, r := range replicas {
		x := kmsg.NewDescribeQuorumResponseTopicPartitionReplicaState()
		x.ReplicaID, x.ReplicaDirectoryID, x.LogEndOffset = int32(r.NodeID), r.Directory, r.LogEndOffset
		x.LastFetchTimestamp, x.LastCaughtUpTimestamp = timestamp(r.SinceHeard), timestamp(r.SinceCaughtUp)
		out = append(out, x)
	}
	return out
}

// voterNodes returns the voters with their addresses.
func voterNodes(voters []quorum.Voter, cfg *config.Broker) (out []kmsg.DescribeQuorumResponseNode) {
	names, _, _ := cfg.Value("controller.listener.names")
	listener, _, _ := strings.Cut(names, ",") // as in Kafka, the first name is that of the voters' addresses
	for _, v := range voters {
		node := kmsg.DescribeQuorumResponseNode{NodeID: int32(v.ID)}
		if host, port, ok := splitAddress(v.Address); ok {
			node.Listeners = append(node.Listeners, kmsg.DescribeQuorumResponseNodeListener{
				Name: cmp.Or(strings.TrimSpace(listener), cfg.Cluster.InterBrokerListener), Host: host, Port: port,
			})
		}
		out = append(out, node)
	}
	return out
}

// splitAddress splits the address of a voter. ok is false if the voter has none.
func splitAddress(address string) (host string, port uint16, ok bool) {
	host, portText, err := net.SplitHostPort(address)
	number, _ := strconv.ParseUint(portText, 10, 16) // it comes from a validated configuration
	return host, uint16(number), err == nil
}
