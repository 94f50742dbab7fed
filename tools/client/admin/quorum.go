package admin

import (
	"cmp"
	"context"
	"encoding/base64"
	"errors"
	"net"
	"slices"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// Quorum is the state of the metadata quorum.
type Quorum = kmsg.DescribeQuorumResponseTopicPartition

// DescribeQuorum returns the quorum, and the addresses of its nodes.
func DescribeQuorum(ctx context.Context, from kmsg.Requestor) (*Quorum, []kmsg.DescribeQuorumResponseNode, error) {
	req := kmsg.NewPtrDescribeQuorumRequest()
	first := make([]kmsg.DescribeQuorumRequestTopicPartition, 1)
	req.Topics = []kmsg.DescribeQuorumRequestTopic{{Topic: "__cluster_metadata", Partitions: first}}
	resp, err := Checked(req.RequestWith(ctx, from))
	if err != nil {
		return nil, nil, err
	}
	if len(resp.Topics) != 1 || len(resp.Topics[0].Partitions) != 1 {
		return nil, nil, errors.New("the broker did not describe the metadata quorum")
	}
	p := resp.Topics[0].Partitions[0]
	if err := ResponseError(p.ErrorCode, p.ErrorMessage); err != nil {
		return nil, nil, err
	}
	return &p, resp.Nodes, nil
}

// silentMember is how long a member may have been silent before it is shown as down.
const silentMember = 3 * time.Second

// QuorumMember is a voter or an observer.
type QuorumMember struct {
	Node        int32  `json:"node"`
	Role        string `json:"role"` // leader, voter or observer
	Up          bool   `json:"up"`
	Lag         int64  `json:"lag"` // in records
	Address     string `json:"address,omitempty"`
	DirectoryID string `json:"directory_id"`

	directory [16]byte
}

// QuorumMembers returns the members in the order of their IDs.
func (c *Client) QuorumMembers(ctx context.Context) (members []QuorumMember, err error) {
	p, nodes, err := DescribeQuorum(ctx, Seed(c.kafka))
	if err != nil {
		return nil, err
	}
	replicas := slices.Concat(p.CurrentVoters, p.Observers)
	var now int64 // by the leader's clock
	for _, r := range replicas {
		now = max(now, r.LastFetchTimestamp)
	}
	for i, r := range replicas {
		m := QuorumMember{
			Node: r.ReplicaID, Role: "voter", Up: now-r.LastFetchTimestamp < silentMember.Milliseconds(),
			Lag: max(0, p.HighWatermark-max(0, r.LogEndOffset)), directory: r.ReplicaDirectoryID,
			DirectoryID: base64.RawURLEncoding.EncodeToString(r.ReplicaDirectoryID[:]),
		}
		if i >= len(p.CurrentVoters) {
			m.Role = "observer"
		} else if m.Node == p.LeaderID {
			m.Role = "leader"
		}
		for _, n := range nodes {
			if n.NodeID == m.Node && len(n.Listeners) > 0 {
				m.Address = net.JoinHostPort(n.Listeners[0].Host, strconv.Itoa(int(n.Listeners[0].Port)))
			}
		}
		members = append(members, m)
	}
	slices.SortFunc(members, func(a, b QuorumMember) int { return cmp.Compare(a.Node, b.Node) })
	return members, nil
}

// AddVoter makes an observer a voter.
func (c *Client) AddVoter(ctx context.Context, m QuorumMember) error {
	req := kmsg.NewPtrAddRaftVoterRequest()
	req.VoterID, req.VoterDirectoryID = m.Node, m.directory
	req.TimeoutMillis = int32(min(c.timeout, time.Hour).Milliseconds())
	_, err := Checked(req.RequestWith(ctx, Seed(c.kafka)))
	return err
}

// UnregisterController has the quorum forget a node that is no voter.
func (c *Client) UnregisterController(ctx context.Context, node int32) error {
	_, err := Checked((&kmsg.UnregisterControllerRequest{ControllerID: node}).RequestWith(ctx, Seed(c.kafka)))
	return err
}

// RemoveVoter makes a voter an observer.
func (c *Client) RemoveVoter(ctx context.Context, m QuorumMember) error {
	_, err := Checked((&kmsg.RemoveRaftVoterRequest{VoterID: m.Node, VoterDirectoryID: m.directory}).RequestWith(ctx, Seed(c.kafka)))
	return err
}
