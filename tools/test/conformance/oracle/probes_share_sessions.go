package oracle

import (
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// Share sessions: their epochs, their partitions, and the release of their records.

// at returns a copy of s whose next request has the given epoch.
func (s shareSession) at(epoch int32) *shareSession {
	s.epoch = epoch
	return &s
}

func shareSessionProbes() []Probe {
	return []Probe{
		shareProbe("session-epochs", func(r *Run, g *heartbeatGroup, s *shareSession) {
			s.at(1).poll("fetch without session")
			s.at(1).acknowledge("acknowledge without session", acks(0, 0, accept))
			s.at(-1).poll("closing fetch without session")
			s.at(0).close("close without session")
			s.at(0).acknowledge("acknowledge opens", acks(0, 0, accept))
			s.at(0).poll("open with acknowledgements", acks(0, 0, accept))
			s.poll("open")
			s.poll("next")
			s.at(1).poll("old epoch")
			s.at(5).poll("future epoch")
			s.at(-2).poll("epoch -2")
			s.at(5).acknowledge("acknowledge with future epoch")
			s.poll("the session is intact")
			s.at(-1).poll("closing fetch")
			s.poll("closed")
		}),
		shareProbe("session-releases", func(r *Run, g *heartbeatGroup, s *shareSession) {
			r.put(g.topic, plain(3))
			s.fetch("fetch")
			s.close("close", acks(0, 0, accept))
			b := g.shareSession("b")
			b.fetch("released by the close")
			b.c.Close()
			c := g.shareSession("c")
			c.fetch("released by the disconnect")
		}),
		shareProbe("session-reopened", func(r *Run, g *heartbeatGroup, s *shareSession) {
			r.put(g.topic, plain(3))
			s.fetch("fetch")
			s.epoch = 0
			s.poll("open again")
			s.acknowledge("accept", acks(0, 2, accept))
		}),
		shareProbe("session-partitions", func(r *Run, g *heartbeatGroup, s *shareSession) {
			s.poll("open")
			r.put(g.topic, plain(1))
			s.fetchWith("partition is remembered", func(q *shareFetch) { q.Topics = nil })
			r.put(g.topic, plain(1))
			s.fetchWith("forget", func(q *shareFetch) {
				q.Topics, q.MaxWaitMillis = nil, noRecordsWaitMs
				q.ForgottenTopicsData = []kmsg.ShareFetchRequestForgottenTopicsData{{TopicID: g.topicID, Partitions: []int32{0}}}
			})
			s.acknowledge("accept in a forgotten partition", acks(0, 0, accept))
			s.fetch("add again")
			r.drop(g.topic)
			r.settled()
			s.poll("deleted topic", acks(1, 1, accept))
		}),
		shareProbe("session-invalid", func(r *Run, g *heartbeatGroup, s *shareSession) {
			askVariants(r, 2, func() *shareFetch { return s.at(0).pollRequest() }, []variant[*shareFetch]{
				{"null group", func(q *shareFetch) { q.GroupID = nil }},
				{"empty group", func(q *shareFetch) { q.GroupID = new("") }},
				{"null member", func(q *shareFetch) { q.MemberID = nil }},
				{"empty member", func(q *shareFetch) { q.MemberID = new("") }},
				{"long member", func(q *shareFetch) { q.MemberID = new(strings.Repeat("m", 37)) }},
				{"unknown group", func(q *shareFetch) { q.GroupID, q.MaxWaitMillis = new(r.Name("none")), 2000 }},
				{"no topics", func(q *shareFetch) { q.Topics = nil }},
				{"unknown topic", func(q *shareFetch) { q.Topics[0].TopicID = unknownTopicID }},
				{"unknown partition", func(q *shareFetch) { q.Topics[0].Partitions[0].Partition = 9 }},
				{"no records", func(q *shareFetch) { q.MaxRecords = 0 }},
				{"unknown mode", func(q *shareFetch) { q.ShareAcquireMode = 2 }},
			})
			type acknowledge = kmsg.ShareAcknowledgeRequest
			askVariants(r, 2, func() *acknowledge { return s.at(1).acknowledgeRequest() }, []variant[*acknowledge]{
				{"acknowledge, null group", func(q *acknowledge) { q.GroupID = nil }},
				{"acknowledge, null member", func(q *acknowledge) { q.MemberID = nil }},
				{"acknowledge, empty member", func(q *acknowledge) { q.MemberID = new("") }},
			})
		}),
	}
}
