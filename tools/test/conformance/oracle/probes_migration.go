package oracle

import (
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// Online migration between the classic protocol and the consumer protocol.

// classicConsumer is a classic member whose metadata is a valid subscription. The assignor orders static members by
// instance ID, so the assignment does not depend on the generated member ID.
func (g *heartbeatGroup) classicConsumer() *member {
	m := g.newMember()
	m.instance = new("classic")
	g.subscribeClassic(m)
	return m
}

// subscribeClassic sets the subscription that m sends in its next JoinGroup.
func (g *heartbeatGroup) subscribeClassic(m *member, owned ...int32) {
	subscription := kmsg.ConsumerMemberMetadata{Version: 1, Topics: []string{g.topic}}
	if len(owned) > 0 {
		subscription.OwnedPartitions = []kmsg.ConsumerMemberMetadataOwnedPartition{{Topic: g.topic, Partitions: owned}}
	}
	m.protocols = []kmsg.JoinGroupRequestProtocol{{Name: "range", Metadata: subscription.AppendTo(nil)}}
}

// syncClassic sends SyncGroup with the given assignment for m, if any, and records the decoded result.
func (g *heartbeatGroup) syncClassic(label string, m *member, partitions ...int32) {
	var work map[string]string
	if len(partitions) > 0 {
		assignment := kmsg.ConsumerMemberAssignment{Topics: []kmsg.ConsumerMemberAssignmentTopic{{Topic: g.topic, Partitions: partitions}}}
		work = map[string]string{m.id: string(assignment.AppendTo(nil))}
	}
	resp := send[*kmsg.SyncGroupResponse](g.r, m.c, label, 5, m.syncRequest(work))
	var got kmsg.ConsumerMemberAssignment
	if got.ReadFrom(resp.MemberAssignment) == nil {
		for _, t := range got.Topics {
			g.r.Note(label+" assigned", fmt.Sprint("v", got.Version, " ", t.Topic, slices.Sorted(slices.Values(t.Partitions))))
		}
		resp.MemberAssignment = nil
	}
	g.r.see(label, resp)
}

// staticConsumer joins a member of the consumer protocol that the assignor orders after classicConsumer.
func (g *heartbeatGroup) staticConsumer(label string) *consumerMember {
	m := g.consumer("a")
	req := m.joinRequest()
	req.InstanceID = new("consumer")
	m.ask(label, req)
	return m
}

func migrationProbe(name string, play func(r *Run, g *heartbeatGroup)) Probe {
	p := heartbeatProbe("migration-"+name, 4, play)
	p.Rules = slices.Concat([]Rule{memberIDs, leaderIDs, Keyed("*.Members", "InstanceID")}, p.Rules)
	return p
}

func migrationProbes() []Probe {
	return []Probe{
		migrationProbe("up-and-down", func(r *Run, g *heartbeatGroup) {
			old := g.classicConsumer()
			old.join("classic joins")
			g.syncClassic("classic syncs", old, 0, 1, 2, 3)
			a := g.staticConsumer("consumer joins")
			g.describeConsumers("upgraded")
			g.describe("classic describe")
			old.beat("classic is told to rejoin")
			old.commit("classic commits", g.topic, 1)
			g.subscribeClassic(old, 0, 1, 2, 3)
			old.join("classic rejoins owning all")
			g.syncClassic("classic is told to revoke", old)
			old.beat("classic has to rejoin again")
			g.subscribeClassic(old, 0, 1)
			old.join("classic has revoked")
			g.syncClassic("classic syncs again", old)
			old.beat("classic is stable")
			a.beat("consumer is assigned")
			g.describeConsumers("mixed")
			stale := *old
			stale.generation--
			stale.beat("stale beat")
			stale.commit("stale commit", g.topic, 2)
			g.syncClassic("stale sync", &stale)
			a.leave("consumer leaves")
			g.describeConsumers("downgraded")
			g.noteListed("listed", nil, nil)
			old.beat("classic beats")
			old.join("classic leads again")
			g.fetchOffsetAs("offset is kept", nil, -1)
		}),
		migrationProbe("classic-joins", func(r *Run, g *heartbeatGroup) {
			a := g.staticConsumer("consumer joins")
			bad := g.classicConsumer()
			req := bad.request()
			req.ProtocolType = "connect"
			r.askAny("other protocol type", 9, req)
			bad.protocols[0].Metadata = []byte{0}
			bad.join("malformed subscription")
			req = bad.request()
			req.InstanceID = nil
			r.askAny("malformed subscription without an ID", 9, req)
			old := g.classicConsumer()
			old.join("classic joins")
			g.syncClassic("classic syncs", old)
			req = old.request()
			req.ProtocolType = "connect"
			r.askAny("member with another protocol type", 9, req)
			other := g.classicConsumer()
			other.instance, other.protocols[0].Name = new("other"), "sticky"
			other.join("no common protocol")
			g.newMember().beat("beat of a stranger")
			a.beat("consumer is told to revoke")
			a.acknowledge("consumer has revoked")
			old.beat("classic is told to rejoin")
			old.join("classic rejoins")
			g.syncClassic("classic is assigned", old)
			old.leave("classic leaves")
			g.describeConsumers("then")
		}),
		migrationProbe("refused", func(r *Run, g *heartbeatGroup) {
			m := g.newMember()
			m.protocols = []kmsg.JoinGroupRequestProtocol{{Name: "range", Metadata: []byte{0}}}
			m.join("classic joins")
			m.sync("classic syncs", map[string]string{m.id: "work"})
			g.staticConsumer("malformed subscription")
			r.askAny("beat", 1, g.consumer("a").request(1))
			m.beat("classic is not disturbed")
		}),
		migrationProbe("empty-groups", func(r *Run, g *heartbeatGroup) {
			g.commitAs("commit without members", 9, "", -1)
			a := g.staticConsumer("consumer joins")
			g.noteListed("listed as consumer", nil, nil)
			a.leave("consumer leaves")
			g.classicConsumer().join("classic joins")
			g.noteListed("listed as classic", nil, nil)
			g.fetchOffsetAs("offset is kept", nil, -1)
		}),
	}
}
