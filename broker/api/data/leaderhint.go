package data

import (
	"slices"

	"millrace/broker/meta"
	"millrace/net/server"
	"millrace/net/wire"
	"millrace/replication"

	"github.com/twmb/franz-go/pkg/kerr"
)

// A leader hint tells a client that has asked the wrong broker which broker leads the partition (KIP-951). These are the
// first versions of Produce and Fetch whose responses have the hint and the leader's address.
const (
	produceHintMinVersion = 10
	fetchHintMinVersion   = 16
)

// LeaderHints collects the addresses of the leaders that one response names. A partition's hint has only the leader's ID
// and epoch, and the response lists the address of each such leader once. The zero value is empty.
type LeaderHints struct{ Nodes []wire.NodeEndpoint }

// Add returns the hint for a partition, and adds the leader's address to h.Nodes. It returns nil if the partition has no
// leader that a client of the listener can reach.
func (h *LeaderHints) Add(im *meta.Image, p *meta.Partition, l *server.Listener) *wire.LeaderHint {
	if !slices.ContainsFunc(h.Nodes, func(n wire.NodeEndpoint) bool { return n.NodeID == p.Leader }) {
		node, ok := endpoint(im, p.Leader, l)
		if !ok {
			return nil
		}
		h.Nodes = append(h.Nodes, node)
	}
	return &wire.LeaderHint{LeaderID: p.Leader, LeaderEpoch: p.LeaderEpoch}
}

// endpoint returns the address at which a client of the listener reaches the broker with the given ID. ok is false if the
// broker is unknown, or has no such address.
func endpoint(im *meta.Image, id int32, l *server.Listener) (node wire.NodeEndpoint, ok bool) {
	b, ok := im.Broker(id)
	if !ok {
		return node, false
	}
	node.NodeID = id
	if rack := b.Rack; rack != "" {
		node.Rack = &rack
	}
	// This broker's own address comes from the listener, as in Metadata responses, because the port may have been chosen
	// at bind time.
	if id == im.NodeID {
		node.Host, node.Port = l.AdvertisedHost, l.AdvertisedPort
		return node, true
	}
	node.Host, node.Port, ok = im.EndPoint(id, l.Name)
	return node, ok
}

// Leader returns a partition that this broker leads. ErrorCode turns its errors into protocol error codes.
func (s *Service) Leader(topicID [16]byte, index int32) (*replication.Partition, error) {
	t := s.opts.Replicas.TopicByID(topicID)
	if t == nil && s.opts.Metadata.Image().TopicByID(topicID) != nil {
		return nil, replication.ErrNotLeader // the topic is in the metadata, but the replica manager has yet to apply it
	}
	if t == nil {
		return nil, kerr.UnknownTopicID
	}
	p, err := t.Lookup(index)
	if err != nil {
		return nil, err
	}
	return p, p.CheckLeaderEpoch(-1) // -1 accepts any leader epoch
}
