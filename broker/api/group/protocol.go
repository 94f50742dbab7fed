package group

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// Each member of a classic group lists the protocols that it supports, in order of preference. For consumers these are
// the names of assignors, and the metadata of each holds the subscription. This file chooses the group's protocol and
// decodes the subscriptions, which keep the offsets of their topics from expiring or being deleted.

// acceptsProtocols reports whether a member with these protocols can join. Unless the group is empty, the member must have the
// group's protocol type and a protocol that all members support.
func (g *classicGroup) acceptsProtocols(protocolType string, protocols []kmsg.JoinGroupRequestProtocol) bool {
	if protocolType == "" || len(protocols) == 0 {
		return false
	}
	if g.state == Empty {
		return true
	}
	if g.protocolType != protocolType {
		return false
	}
	return slices.ContainsFunc(protocols, func(p kmsg.JoinGroupRequestProtocol) bool { return g.allSupport(p.Name) })
}

func (g *classicGroup) allSupport(name string) bool { return g.protocolSupport[name] == len(g.members) }

// selectProtocol returns the protocol that most members prefer among those that all support. A tie goes to the
// preference of the oldest member, so that the same members always get the same result. The group must have members.
func (g *classicGroup) selectProtocol() string {
	members := g.membersInJoinOrder()
	votes := map[string]int{}
	for _, m := range members {
		if i := slices.IndexFunc(m.protocols, func(p protocol) bool { return g.allSupport(p.name) }); i >= 0 {
			votes[m.protocols[i].name]++
		}
	}
	best, mostVotes := "", 0
	for _, p := range members[0].protocols {
		if votes[p.name] > mostVotes {
			best, mostVotes = p.name, votes[p.name]
		}
	}
	return best
}

// updateSubscriptions recomputes the set of topics that the members subscribe to. It leaves g.subscribedTopics nil if the
// subscriptions are unknown.
func (g *classicGroup) updateSubscriptions() {
	g.subscribedTopics = nil
	if g.protocolType != consumerProtocol {
		return
	}
	topics := map[string]struct{}{}
	for _, m := range g.members {
		if !addSubscription(topics, m.metadata(g.protocol)) {
			return // not consumer metadata, so the subscriptions are unknown
		}
	}
	g.subscribedTopics = topics
}

// subscribes reports whether any member may be consuming the topic. Consumers whose subscriptions are unknown may be
// consuming any topic.
func (g *classicGroup) subscribes(topic string) bool {
	if g.subscribedTopics != nil {
		_, ok := g.subscribedTopics[topic]
		return ok
	}
	return g.protocolType == consumerProtocol && len(g.members) > 0
}

// addSubscription adds the topics in a consumer's metadata to topics, and reports whether the metadata could be decoded.
// Every version of the metadata begins with an int16 version and an array of topic names.
func addSubscription(topics map[string]struct{}, metadata []byte) bool {
	r := kbin.Reader{Src: metadata}
	r.Int16() // skips the version
	for n := r.Int32(); n > 0 && r.Ok(); n-- {
		length := int(r.Uint16())
		topics[string(r.Span(length))] = struct{}{}
	}
	return r.Ok()
}
