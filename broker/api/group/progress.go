package group

import (
	"iter"
	"maps"

	"millrace/broker/base/naming"
)

// Progress is a snapshot of a group's subscriptions and positions, from which its lag is computed.
type Progress struct {
	ID   string
	Type Type
	// Topics has the topics that the group subscribes to, and those in which it has offsets. The share coordinators hold the
	// positions of a share group. For such a group, Topics lists the partitions that have state there, each with Offset 0.
	Topics map[string][]PartitionOffset
	// Subscribed is true for the topics that a member subscribes to now.
	Subscribed map[string]bool
}

// PartitionOffset is a committed offset.
type PartitionOffset struct {
	Partition int32
	Offset    int64
	CommitMs  int64 // 0 in a share group, and for an offset that a mirror has copied from another cluster
}

// Progress returns the progress of every group that this broker coordinates. It visits every offset, so it is meant for
// metrics and not for requests.
func (s *Service) Progress() (all []Progress) {
	for sh := range s.EachLocked { // each shard is locked while the body runs
		if len(sh.groups) == 0 || sh.Ready() != nil {
			continue
		}
		for _, g := range sh.groups {
			// A redrive group only records which dead letters of a queue have been sent back or discarded. The remaining
			// dead letters do not count as lag.
			if !naming.IsRedriveGroup(g.id) {
				all = append(all, g.progress())
			}
		}
	}
	return all
}

// progress returns the group's Progress. The caller must hold the shard's lock.
func (g *group) progress() Progress {
	out := Progress{ID: g.id, Type: g.membership.kind(), Topics: map[string][]PartitionOffset{}}
	if m, ok := g.membership.(subscriber); ok {
		hasMembers := g.membership.summary().memberCount > 0
		out.Subscribed = map[string]bool{}
		for topic := range m.knownTopics() {
			if g.membership.subscribes(topic) {
				out.Topics[topic] = nil // the topic is listed even if it has no offsets
				out.Subscribed[topic] = hasMembers
			}
		}
	}
	if share, ok := g.membership.(*shareGroup); ok {
		for id, t := range share.stored { // the topics that have state with the share coordinators
			if share.image().TopicByID(id) != nil { // stored may still list a deleted topic
				for _, p := range t.initialized {
					out.Topics[t.name] = append(out.Topics[t.name], PartitionOffset{Partition: p})
				}
			}
		}
		return out
	}
	for topic, partitions := range g.offsets {
		offsets := make([]PartitionOffset, 0, len(partitions))
		for p, o := range partitions {
			stored := PartitionOffset{Partition: p, Offset: o.offset}
			if !o.copied { // the time of a mirrored offset is not that of a consumer's commit
				stored.CommitMs = o.commitMs
			}
			offsets = append(offsets, stored)
		}
		out.Topics[topic] = offsets
	}
	return out
}

// subscriber is a membership whose members subscribe to topics.
type subscriber interface {
	// knownTopics yields every topic that a member is known to subscribe to, and possibly others, such as the internal topics
	// of a streams group. membership.subscribes tells them apart.
	knownTopics() iter.Seq[string]
}

func (g *classicGroup) knownTopics() iter.Seq[string] { return maps.Keys(g.subscribedTopics) }

func (g *heartbeatGroup[M]) knownTopics() iter.Seq[string] { return maps.Keys(g.topics) }
