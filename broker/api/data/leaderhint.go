package data

import (
	"slices"

	"millrace/broker/meta"
	"millrace/net/server"
	"millrace/net/wire"
	"millrace/replication"

	"github.com/twmb/franz-go/pkg/kerr"
)

// The first versions whose responses name the current leader and its address (KIP-951).
const (
	produceHintSince = 10
	fetchHintSince   = 16
)

// leaderHints collects the addresses of the leaders that one response names. The zero value is empty.
type leaderHints struct{ nodes []wire.NodeEndpoint }

// add returns the hint for a partition, or nil if it has no leader that a client of the listener can reach.
func (h *leaderHints) add(im *meta.Image, p *meta.Partition, l *server.Listener) *wire.LeaderHint {
	if !slices.ContainsFunc(h.nodes, func(n wire.NodeEndpoint) bool { return n.NodeID == p.Leader }) {
		node, ok := endpoint(im, p.Leader, l)
		if !ok {
			return nil
		}
		h.nodes = append(h.nodes, node)
	}
	return &wire.LeaderHint{LeaderID: p.Leader, LeaderEpoch: p.LeaderEpoch}
}

// endpoint returns the address at which a client of the listener reaches a broker.
func endpoint(im *meta.Image, id int32, l *server.Listener) (node wire.NodeEndpoint, ok bool) {
	b, ok := im.Broker(id)
	if !ok {
		return node, false
	}
	node.NodeID = id
	if rack := b.Rack; rack != "" {
		node.Rack = &rack
	}
	if id == im.NodeID { // as in Metadata responses, because the port may have been chosen at bind time
		node.Host, node.Port = l.AdvertisedHost, l.AdvertisedPort
		return node, true
	}
	node.Host, node.Port, ok = im.EndPoint(id, l.Name)
	return node, ok
}

// partitionOf returns nil if t is nil or has no such partition.
func partitionOf(t *meta.Topic, index int32) *meta.Partition {
	if t == nil || index < 0 || int(index) >= len(t.Partitions) {
		return nil
	}
	return &t.Partitions[index]
}

// Leader returns a partition that this broker leads. Its errors are for ErrorCode.
func (s *Service) Leader(topicID [16]byte, index int32) (*replication.Partition, error) {
	t := s.opts.Replicas.TopicByID(topicID)
	if t == nil && s.opts.Metadata.Image().TopicByID(topicID) != nil {
		return nil, replication.ErrNotLeader // the image is published before the replicas follow it
	}
	if t == nil {
		return nil, kerr.UnknownTopicID
	}
	p, err := t.Lookup(index)
	if err != nil {
		return nil, err
	}
	return p, p.CheckLeaderEpoch(-1)
}

// CurrentLeader returns the leader of a partition and its address for a client of the listener, or false if there is
// none that the client can reach.
func (s *Service) CurrentLeader(topicID [16]byte, index int32, l *server.Listener) (epoch int32, node wire.NodeEndpoint, ok bool) {
	im := s.opts.Metadata.Image()
	p := partitionOf(im.TopicByID(topicID), index)
	if p == nil {
		return -1, node, false
	}
	node, ok = endpoint(im, p.Leader, l)
	return p.LeaderEpoch, node, ok
}
