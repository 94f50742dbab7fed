package oracle

import (
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// ShareGroupHeartbeat and ShareGroupDescribe (KIP-932).

type shareHeartbeat = kmsg.ShareGroupHeartbeatRequest

// shareMember is a member of a share group.
type shareMember struct {
	g        *heartbeatGroup
	id       string
	epoch    int32
	assigned int // partitions
}

func (g *heartbeatGroup) shareMember(id string) *shareMember { return &shareMember{g: g, id: id} }

func (m *shareMember) joinRequest() *shareHeartbeat {
	return &shareHeartbeat{GroupID: m.g.id, MemberID: m.id, SubscribedTopicNames: []string{m.g.topic}}
}

func (m *shareMember) request(epoch int32) *shareHeartbeat {
	return &shareHeartbeat{GroupID: m.g.id, MemberID: m.id, MemberEpoch: epoch}
}

// send sends req and adopts the epoch and assignment of the response, which it does not record.
func (m *shareMember) send(label string, req *shareHeartbeat) *kmsg.ShareGroupHeartbeatResponse {
	resp := send[*kmsg.ShareGroupHeartbeatResponse](m.g.r, m.g.r.Conn(), label, 1, req)
	if resp.ErrorCode == 0 {
		m.epoch = resp.MemberEpoch
	}
	if resp.Assignment != nil {
		m.assigned = 0
		for _, t := range resp.Assignment.TopicPartitions {
			m.assigned += len(t.Partitions)
		}
	}
	return resp
}

func (m *shareMember) ask(label string, req *shareHeartbeat) { m.g.r.see(label, m.send(label, req)) }
func (m *shareMember) beat(label string)                     { m.ask(label, m.request(m.epoch)) }
func (m *shareMember) leave(label string)                    { m.ask(label, m.request(leaveEpoch)) }

// awaitAssignment returns the first heartbeat response that changes the number of assigned partitions. A partition is
// assigned only after the share coordinator has initialized its state.
func (m *shareMember) awaitAssignment(label string, before int) (resp *kmsg.ShareGroupHeartbeatResponse) {
	m.g.r.until(label, func() bool {
		resp = m.send(label, m.request(m.epoch))
		m.g.r.must(label, resp.ErrorCode)
		return m.assigned != before
	})
	return resp
}

// enter joins and waits for an assignment, and records nothing.
func (m *shareMember) enter() *shareMember {
	m.g.awaitShareCoordinator()
	m.g.r.must("setup.join", m.send("setup.join", m.joinRequest()).ErrorCode)
	m.awaitAssignment("setup.assignment", 0)
	return m
}

func (g *heartbeatGroup) describeShare(label string) {
	g.r.askAny("describe "+label, 1, &kmsg.ShareGroupDescribeRequest{GroupIDs: []string{g.id}})
}

func shareGroupProbes() []Probe {
	return []Probe{
		heartbeatProbe("share-group-one-member", 2, func(r *Run, g *heartbeatGroup) {
			g.awaitShareCoordinator()
			g.describeShare("before")
			a := g.shareMember("a")
			req := a.joinRequest()
			req.RackID = new("r")
			a.ask("join", req)
			r.see("assigned", a.awaitAssignment("assigned", 0))
			a.beat("beat")
			req.MemberEpoch = a.epoch
			a.ask("all fields", req)
			a.ask("join again", a.joinRequest())
			r.askAny("describe", 1, &kmsg.ShareGroupDescribeRequest{GroupIDs: []string{g.id}, IncludeAuthorizedOperations: true})
			g.configure("share.heartbeat.interval.ms", "7000")
			a.beat("configured")
			a.leave("leave")
			g.describeShare("empty")
			a.leave("leave again")
			a.ask("return", a.joinRequest())
		}),
		heartbeatProbe("share-group-epochs", 1, func(r *Run, g *heartbeatGroup) {
			a, b := g.shareMember("a"), g.shareMember("b")
			r.askAny("no group", 1, a.request(1))
			a.leave("leave no group")
			first := a.enter().epoch
			b.ask("b joins", b.joinRequest())
			g.describeShare("two members")
			a.beat("a follows")
			r.askAny("unknown member", 1, g.shareMember("c").request(a.epoch))
			r.askAny("future epoch", 1, a.request(a.epoch+1))
			r.askAny("previous epoch", 1, a.request(first))
			b.leave("b leaves")
			a.beat("a is alone")
			r.askAny("two epochs behind", 1, a.request(first))
			a.beat("still a member")
		}),
		heartbeatProbe("share-group-invalid-heartbeats", 1, func(r *Run, g *heartbeatGroup) {
			askVariants(r, 1, g.shareMember("a").joinRequest, []variant[*shareHeartbeat]{
				{"empty group", func(q *shareHeartbeat) { q.GroupID = "" }},
				{"empty member", func(q *shareHeartbeat) { q.MemberID = "" }},
				{"long member", func(q *shareHeartbeat) { q.MemberID = strings.Repeat("m", 37) }},
				{"empty rack", func(q *shareHeartbeat) { q.RackID = new("") }},
				{"no subscription", func(q *shareHeartbeat) { q.SubscribedTopicNames = nil }},
				{"empty subscription", func(q *shareHeartbeat) { q.SubscribedTopicNames = []string{} }},
				{"epoch -2", func(q *shareHeartbeat) { q.MemberEpoch = staticLeaveEpoch }},
				{"larger than a batch", func(q *shareHeartbeat) { q.SubscribedTopicNames = numbered(strings.Repeat("n", 200), 10000) }},
			})
			g.noteListed("no group was created", nil, nil)
			for _, groups := range [][]string{{}, {""}, {g.id, g.id}} {
				r.askAny("describe", 1, &kmsg.ShareGroupDescribeRequest{GroupIDs: groups})
			}
		}),
		heartbeatProbe("share-group-topic-changes", 1, func(r *Run, g *heartbeatGroup) {
			a := g.shareMember("a").enter()
			g.addPartitions(3)
			r.see("more partitions", a.awaitAssignment("more partitions", 1))
			g.describeShareOffsets("of new partitions")
			req := a.request(a.epoch)
			req.SubscribedTopicNames = []string{r.Name("none")}
			a.ask("unknown topic", req)
			req.MemberEpoch, req.SubscribedTopicNames = a.epoch, []string{g.topic}
			a.ask("first topic", req)
			r.drop(g.topic)
			r.settled()
			a.beat("deleted")
			g.describeShareOffsets("of a deleted topic")
		}),
	}
}
