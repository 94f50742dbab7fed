package group

import (
	"iter"
	"maps"

	"millrace/broker/base/naming"
)

// Progress is a copy of what a coordinator knows about how far a group has consumed.
type Progress struct {
	ID   string
	Type Type
	// Topics has the topics that a member subscribes to, and those with offsets. A share group lists the partitions that have
	// share state, with the offset 0.
	Topics map[string][]PartitionOffset
	// Subscribed has the topics that a member subscribes to now.
	Subscribed map[string]bool
}

// PartitionOffset is a committed offset.
type PartitionOffset struct {
	Partition int32
	Offset    int64
	CommitMs  int64 // 0 in a share group, and for an offset that a copier has copied
}

// Progress returns the progress of every group that this broker coordinates. It visits every offset, so it is meant for
// metrics and not for requests.
func (s *Service) Progress() (all []Progress) {
	for sh := range s.EachLocked {
		if len(sh.groups) > 0 && sh.Ready() == nil {
			for _, g := range sh.groups {
				if !naming.IsRedriveGroup(g.id) { // dead letters are no lag
					all = append(all, g.progress())
				}
			}
		}
	}
	return all
}

func (g *group) progress() Progress {
	out := Progress{ID: g.id, Type: g.membership.kind(), Topics: map[string][]PartitionOffset{}}
	if m, ok := g.membership.(subscriber); ok {
		hasMembers := g.membership.summary().members > 0
		out.Subscribed = map[string]bool{}
		for topic := range m.knownTopics() {
			if g.membership.subscribes(topic) {
				out.Topics[topic], out.Subscribed[topic] = nil, hasMembers
			}
		}
	}
	if share, ok := g.membership.(*shareGroup); ok {
		for id, t := range share.stored {
			if share.image().TopicByID(id) != nil {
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
			if !o.copied {
				stored.CommitMs = o.commitMs
			}
			offsets = append(offsets, stored)
		}
		out.Topics[topic] = offsets
	}
	return out
}

// subscriber is a membership that can list topics, among which are all that its members are known to subscribe to.
type subscriber interface {
	knownTopics() iter.Seq[string]
}

func (g *classicGroup) knownTopics() iter.Seq[string] { return maps.Keys(g.subscribed) }

func (g *heartbeatGroup[M]) knownTopics() iter.Seq[string] { return maps.Keys(g.topics) }
