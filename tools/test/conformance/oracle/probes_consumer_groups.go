package oracle

import (
	"fmt"
	"reflect"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// ConsumerGroupHeartbeat and ConsumerGroupDescribe (KIP-848).

type consumerHeartbeat = kmsg.ConsumerGroupHeartbeatRequest

// consumerMember is a member of a consumer group. It owns what it was last assigned.
type consumerMember struct {
	g     *heartbeatGroup
	id    string
	epoch int32
	owned []kmsg.ConsumerGroupHeartbeatRequestTopic
}

func (g *heartbeatGroup) consumer(id string) *consumerMember { return &consumerMember{g: g, id: id} }

// joinRequest asks for the range assignor, whose result is determined by the member IDs.
func (m *consumerMember) joinRequest() *consumerHeartbeat {
	return &consumerHeartbeat{
		Group: m.g.id, MemberID: m.id, RebalanceTimeoutMillis: 60000, ServerAssignor: new("range"),
		SubscribedTopicNames: []string{m.g.topic}, Topics: []kmsg.ConsumerGroupHeartbeatRequestTopic{},
	}
}

// request is a heartbeat in which no optional field is set.
func (m *consumerMember) request(epoch int32) *consumerHeartbeat {
	return &consumerHeartbeat{Group: m.g.id, MemberID: m.id, MemberEpoch: epoch, RebalanceTimeoutMillis: -1}
}

// send sends req and adopts the epoch and assignment of the response, which it does not record.
func (m *consumerMember) send(label string, req *consumerHeartbeat) *kmsg.ConsumerGroupHeartbeatResponse {
	resp := send[*kmsg.ConsumerGroupHeartbeatResponse](m.g.r, m.g.r.Conn(), label, 1, req)
	if resp.ErrorCode == 0 {
		m.epoch = resp.MemberEpoch
	}
	if resp.Assignment != nil {
		m.owned = []kmsg.ConsumerGroupHeartbeatRequestTopic{}
		for _, t := range resp.Assignment.Topics {
			m.owned = append(m.owned, kmsg.ConsumerGroupHeartbeatRequestTopic(t))
		}
	}
	return resp
}

func (m *consumerMember) ask(label string, req *consumerHeartbeat) {
	m.g.r.see(label, m.send(label, req))
}

func (m *consumerMember) join(label string) *consumerMember {
	m.ask(label, m.joinRequest())
	return m
}

func (m *consumerMember) beat(label string)  { m.ask(label, m.request(m.epoch)) }
func (m *consumerMember) leave(label string) { m.ask(label, m.request(leaveEpoch)) }

// acknowledgement is a heartbeat that reports the owned partitions.
func (m *consumerMember) acknowledgement() *consumerHeartbeat {
	req := m.request(m.epoch)
	req.Topics = m.owned
	return req
}

func (m *consumerMember) acknowledge(label string) { m.ask(label, m.acknowledgement()) }

// awaitTopics sends heartbeats until m owns partitions of n topics.
func (m *consumerMember) awaitTopics(label string, n int) {
	m.g.r.until(label, func() bool {
		m.g.r.must(label, m.send(label, m.acknowledgement()).ErrorCode)
		return len(m.owned) == n
	})
	m.g.r.must(label, m.send(label, m.acknowledgement()).ErrorCode)
}

func (g *heartbeatGroup) describeConsumers(label string) {
	g.r.askAny("describe "+label, 1, &kmsg.ConsumerGroupDescribeRequest{Groups: []string{g.id}})
}

func consumerProbe(name string, play func(r *Run, g *heartbeatGroup)) Probe {
	return heartbeatProbe("consumer-"+name, 4, play)
}

func consumerGroupProbes() []Probe {
	return []Probe{
		consumerProbe("one-member", func(r *Run, g *heartbeatGroup) {
			g.describeConsumers("before")
			a := g.consumer("a").join("join")
			g.describeConsumers("joined")
			a.acknowledge("acknowledge")
			a.beat("beat")
			full := a.joinRequest()
			full.MemberEpoch, full.Topics = a.epoch, a.owned
			a.ask("all fields", full)
			a.join("join again")
			r.askVersions("describe", 0, 1, &kmsg.ConsumerGroupDescribeRequest{Groups: []string{g.id}, IncludeAuthorizedOperations: true})
			a.leave("leave")
			g.describeConsumers("empty")
			a.leave("leave again")
			a.join("return")
		}),
		consumerProbe("two-members", func(r *Run, g *heartbeatGroup) {
			a := g.consumer("a").join("a joins")
			b := g.consumer("b").join("b joins")
			g.describeConsumers("reconciling")
			all := a.acknowledgement()
			a.beat("a is told to revoke")
			a.ask("a still owns all", all)
			a.beat("a reports nothing")
			b.beat("b waits")
			g.describeConsumers("revoking")
			a.acknowledge("a has revoked")
			b.beat("b is assigned")
			g.describeConsumers("stable")
			a.leave("a leaves")
			g.describeConsumers("assigning")
			b.beat("b takes all")
		}),
		consumerProbe("epochs", consumerEpochs),
		consumerProbe("invalid-heartbeats", invalidConsumerHeartbeats),
		consumerProbe("static-member", staticConsumer),
		consumerProbe("commits", consumerCommits),
		consumerProbe("regex", consumerRegex),
		consumerProbe("regex-syntax", func(r *Run, g *heartbeatGroup) {
			for i, regex := range []string{"[", "(", "*", "a{2,1}", "a{1001}", `(x)\1`, "(?=x)", `\p{Nope}`, "(?i)nothing", ""} {
				req := g.consumer("a").joinRequest()
				req.Group, req.SubscribedTopicNames, req.SubscribedTopicRegex = fmt.Sprint(g.id, i), nil, &regex
				r.findCoordinator(req.Group)
				r.Note("regex "+regex, errorName(g.consumer("a").send("join", req).ErrorCode))
			}
		}),
		consumerProbe("large-subscription", func(r *Run, g *heartbeatGroup) {
			a := g.consumer("a")
			req := a.joinRequest()
			req.SubscribedTopicNames = numbered(strings.Repeat("n", 200), 10000)
			a.ask("larger than a batch", req)
			g.describeConsumers("refused")
			req.SubscribedTopicNames = append(numbered("n", 1000), g.topic)
			a.ask("1001 topics", req)
			req.MemberEpoch, req.SubscribedTopicNames = a.epoch, numbered(strings.Repeat("n", 200), 10000)
			a.ask("grows larger than a batch", req)
			a.beat("still a member")
		}),
		consumerProbe("subscription-changes", func(r *Run, g *heartbeatGroup) {
			a := g.consumer("a").join("join")
			for _, names := range [][]string{{g.topic, g.topic}, {g.topic, "a/b", ""}, {}, {g.topic}} {
				req := a.acknowledgement()
				req.SubscribedTopicNames = names
				a.ask("subscribe", req)
				a.acknowledge("acknowledge")
				g.describeConsumers("subscribed")
			}
			req := a.request(a.epoch)
			req.RackID = new("r")
			a.ask("rack", req)
			req = a.request(a.epoch)
			req.ServerAssignor = new("uniform")
			a.ask("assignor", req)
			g.describeConsumers("at the end")
		}),
		consumerProbe("topic-changes", func(r *Run, g *heartbeatGroup) {
			a := g.consumer("a").join("join")
			g.addPartitions(6)
			a.acknowledge("more partitions")
			r.drop(g.topic)
			r.settled()
			g.describeConsumers("deleted")
			a.acknowledge("deleted")
			a.acknowledge("revoked")
			r.topic("t", 1)
			r.settled()
			a.acknowledge("created again")
		}),
		consumerProbe("rebalance-timeout", func(r *Run, g *heartbeatGroup) {
			a := g.consumer("a")
			req := a.joinRequest()
			req.RebalanceTimeoutMillis = 100
			a.ask("a joins", req)
			b := g.consumer("b").join("b joins")
			a.beat("a is told to revoke")
			b.awaitTopics("b is assigned", 1)
			a.beat("a was removed")
			g.describeConsumers("then")
		}),
		consumerProbe("v0", func(r *Run, g *heartbeatGroup) {
			resp := send[*kmsg.ConsumerGroupHeartbeatResponse](r, r.Conn(), "join", 0, g.consumer("").joinRequest())
			r.Note("generated ID", resp.MemberID != nil && *resp.MemberID != "")
			resp.MemberID = nil
			r.see("join", resp)
			r.askAny("own ID", 0, g.consumer("a").joinRequest())
			r.askAny("beat without ID", 0, g.consumer("").request(1))
		}),
		consumerProbe("describe-names", func(r *Run, g *heartbeatGroup) {
			for _, groups := range [][]string{{}, {""}, {g.id, g.id}} {
				r.askAny("describe", 1, &kmsg.ConsumerGroupDescribeRequest{Groups: groups, IncludeAuthorizedOperations: true})
			}
		}),
		consumerProbe("group-config", func(r *Run, g *heartbeatGroup) {
			a := g.consumer("a").join("join")
			g.configure("consumer.heartbeat.interval.ms", "7000")
			a.beat("beat")
		}),
	}
}

func consumerEpochs(r *Run, g *heartbeatGroup) {
	r.askAny("no group", 1, g.consumer("a").request(1))
	r.askAny("leave no group", 1, g.consumer("a").request(leaveEpoch))
	a := g.consumer("a").join("a joins")
	previous := a.acknowledgement()
	b := g.consumer("b").join("b joins")
	a.beat("a is told to revoke")
	a.acknowledge("a has revoked")
	r.askAny("unknown member", 1, g.consumer("c").request(a.epoch))
	r.askAny("future epoch", 1, a.request(a.epoch+1))
	r.askAny("previous epoch, revoked partitions", 1, previous)
	r.askAny("previous epoch, no partitions", 1, a.request(previous.MemberEpoch))
	previous.Topics = a.owned
	r.askAny("previous epoch, assigned partitions", 1, previous)
	b.leave("b leaves")
	a.beat("a takes all")
	r.askAny("two epochs behind", 1, previous)
	a.beat("still a member")
	g.describeConsumers("at the end")
}

func invalidConsumerHeartbeats(r *Run, g *heartbeatGroup) {
	askVariants(r, 1, g.consumer("a").joinRequest, []variant[*consumerHeartbeat]{
		{"empty group", func(q *consumerHeartbeat) { q.Group = "" }},
		{"blank group", func(q *consumerHeartbeat) { q.Group = " " }},
		{"empty member", func(q *consumerHeartbeat) { q.MemberID = "" }},
		{"empty instance", func(q *consumerHeartbeat) { q.InstanceID = new("") }},
		{"empty rack", func(q *consumerHeartbeat) { q.RackID = new("") }},
		{"no rebalance timeout", func(q *consumerHeartbeat) { q.RebalanceTimeoutMillis = -1 }},
		{"null partitions", func(q *consumerHeartbeat) { q.Topics = nil }},
		{"owns partitions", func(q *consumerHeartbeat) {
			q.Topics = []kmsg.ConsumerGroupHeartbeatRequestTopic{{TopicID: g.topicID, Partitions: []int32{0}}}
		}},
		{"no subscription", func(q *consumerHeartbeat) { q.SubscribedTopicNames = nil }},
		{"unknown assignor", func(q *consumerHeartbeat) { q.ServerAssignor = new("sticky") }},
		{"empty assignor", func(q *consumerHeartbeat) { q.ServerAssignor = new("") }},
		{"epoch -3", func(q *consumerHeartbeat) { q.MemberEpoch = -3 }},
		{"static leave without instance", func(q *consumerHeartbeat) { q.MemberEpoch = staticLeaveEpoch }},
		{"bad regex", func(q *consumerHeartbeat) { q.SubscribedTopicRegex = new("[") }},
	})
	g.noteListed("no group was created", nil, nil)
	req := g.consumer("a").joinRequest()
	req.SubscribedTopicNames = []string{}
	r.askAny("empty subscription", 1, req)
}

func staticConsumer(r *Run, g *heartbeatGroup) {
	static := func(instance string, req *consumerHeartbeat) *consumerHeartbeat {
		req.InstanceID = &instance
		return req
	}
	a, b := g.consumer("a"), g.consumer("b")
	a.ask("a joins", static("i", a.joinRequest()))
	b.ask("instance in use", static("i", b.joinRequest()))
	b.ask("beat of another member", static("i", b.request(a.epoch)))
	b.ask("leave of another member", static("i", b.request(staticLeaveEpoch)))
	a.ask("unknown instance", static("j", a.request(a.epoch)))
	a.beat("beat without instance")
	a.ask("a joins again", static("i", a.joinRequest()))
	epoch := a.epoch
	a.ask("a leaves for a restart", static("i", a.request(staticLeaveEpoch)))
	g.describeConsumers("away")
	a.ask("beat while away", static("i", a.request(epoch)))
	b.ask("b replaces a", static("i", b.joinRequest()))
	g.describeConsumers("replaced")
	a.ask("a is fenced", static("i", a.request(epoch)))
	b.ask("b leaves for good", static("i", b.request(leaveEpoch)))
	g.describeConsumers("empty")
	a.ask("a returns", static("i", a.joinRequest()))
	r.askAny("removed by an administrator", 5, &kmsg.LeaveGroupRequest{Group: g.id, Members: []kmsg.LeaveGroupRequestMember{
		{InstanceID: new("i")},
	}})
	g.describeConsumers("removed")
}

func consumerCommits(r *Run, g *heartbeatGroup) {
	a := g.consumer("a").join("a joins")
	first := a.epoch
	g.consumer("b").join("b joins")
	a.beat("a is told to revoke")
	g.commitAs("while revoking", 9, "a", a.epoch)
	a.acknowledge("a has revoked")
	g.commitAs("previous epoch, kept partition", 9, "a", first)
	req := commit(g.id, g.topic, 3, 5)
	req.MemberID, req.Generation = "a", first
	r.askAny("previous epoch, revoked partition", 9, req)
	req.Generation = a.epoch
	r.askAny("current epoch, revoked partition", 9, req)
	g.commitAs("before the assignment", 9, "a", first-1)
	g.fetchOffsetAs("fetch with previous epoch", new("a"), first)
}

// consumerRegex records no epochs, which depend on when the broker finishes matching the expression.
func consumerRegex(r *Run, g *heartbeatGroup) {
	noteAssigned := func(label string) {
		req := &kmsg.ConsumerGroupDescribeRequest{Groups: []string{g.id}}
		for _, m := range send[*kmsg.ConsumerGroupDescribeResponse](r, r.Conn(), label, 1, req).Groups[0].Members {
			m.MemberEpoch = 0
			r.seen = fields(r.seen, "describe "+label, reflect.ValueOf(m), r.rules)
		}
	}
	r.topic("t-longer", 1)
	r.topic("u", 1)
	r.settled()
	a := g.consumer("a")
	req := a.joinRequest()
	req.SubscribedTopicNames, req.SubscribedTopicRegex = nil, new(r.Name("[tu]"))
	r.Note("join", errorName(a.send("join", req).ErrorCode))
	a.awaitTopics("matched", 2)
	noteAssigned("matched")
	g.deleteOffset("delete offset of a matched topic", g.topic)
	req = a.request(a.epoch)
	req.SubscribedTopicRegex = new("(")
	a.ask("bad regex", req)
	req.SubscribedTopicRegex, req.SubscribedTopicNames = new(""), []string{g.topic}
	r.Note("remove regex", errorName(a.send("remove regex", req).ErrorCode))
	a.awaitTopics("removed", 1)
	noteAssigned("removed")
}
