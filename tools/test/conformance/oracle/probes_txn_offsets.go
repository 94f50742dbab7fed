package oracle

import (
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// TxnOffsetCommit, and OffsetFetch with RequireStable.

func txnOffsetProbes() []Probe {
	// withGroup gives play a group whose offsets are part of the transaction.
	withGroup := func(play func(r *Run, p *txnProducer, group string)) func(*Run, *txnProducer) {
		return func(r *Run, p *txnProducer) {
			p.addGroup(r.Name("g"))
			play(r, p, r.Name("g"))
		}
	}
	return slices.Concat(
		alone(txnProbe("offsets-versions", txnV1, withGroup(txnOffsetVersions))),
		inBothProtocols("offsets-pending", withGroup(pendingOffsets)),
		inBothProtocols("offsets-order", withGroup(offsetOrder)),
		inBothProtocols("offsets-bad", withGroup(badTxnOffsets)),
		alone(inBothProtocols("offsets-members", withGroup(txnOffsetsOfMembers))...),
		inBothProtocols("offsets-deleted", withGroup(deletePendingOffsets)),
		alone(inBothProtocols("offsets-zombie", withGroup(offsetsOfZombie))...),
	)
}

// commitOffset records a commit in a group that may not be part of the transaction yet.
func (p *txnProducer) commitOffset(label, group string, offset int64) {
	p.addGroup(group)
	p.r.askAny(label, p.offsetCommit, p.offsetRequest(group, offset))
}

func (p *txnProducer) noteOffset(label, group string) {
	p.r.askAny(label, 9, committed(9, group, p.topic, 0))
	p.r.askAny(label+" stable", 9, stableOffset(9, group, p.topic))
}

func txnOffsetVersions(r *Run, p *txnProducer, group string) {
	id := r.topicID(p.topic)
	for v := range int16(7) {
		p.addGroup(group)
		req := p.offsetRequest(group, int64(v))
		req.Topics[0].TopicID = id
		req.Topics[0].Partitions[0].LeaderEpoch, req.Topics[0].Partitions[0].Metadata = 3, new("note")
		r.askAny(fmt.Sprint("v", v), v, req)
		p.end(true)
		p.noteOffset(fmt.Sprint("after v", v), group)
	}
	p.commitOffset("pending", group, 9)
	r.askVersions("fetch", 6, 7, stableOffset(7, group, p.topic))
	req := stableOffset(8, group, p.topic)
	req.Groups[0].Topics[0].TopicID = id
	r.askVersions("fetch", 8, 10, req)
	byID := p.offsetRequest(group, 1)
	r.askAny("zero topic id", 6, byID)
	byID.Topics[0].TopicID = [16]byte{3, 3}
	r.askAny("unknown topic id", 6, byID)
}

func pendingOffsets(r *Run, p *txnProducer, group string) {
	all := stableOffset(7, group, p.topic)
	all.Topics = nil
	both := stableOffset(7, group, p.topic)
	both.Topics[0].Partitions = []int32{0, 1}
	for i, commit := range []bool{false, true, false} {
		label := fmt.Sprint(i, " pending")
		p.commitOffset(fmt.Sprint(i), group, int64(10+i))
		p.noteState(label)
		p.noteOffset(label, group)
		r.askAny(label+" all", 7, all)
		r.askAny(label+" both", 7, both)
		r.askAny(label+" group", 6, &kmsg.DescribeGroupsRequest{Groups: []string{group}})
		p.end(commit)
		p.noteOffset(fmt.Sprint(i, " commit ", commit), group)
	}
}

// offsetOrder shows which of two commits wins: the one written last, or the one whose transaction ends last.
func offsetOrder(r *Run, p *txnProducer, group string) {
	p.commitOffset("transactional", group, 1)
	r.askAny("plain", 8, commit(group, p.topic, 0, 2))
	p.noteOffset("pending", group)
	p.end(true)
	p.noteOffset("plain was later", group)
	q := p.another("y")
	p.commitOffset("first", group, 3)
	q.commitOffset("second", group, 4)
	q.end(true)
	p.noteOffset("second ended", group)
	p.end(true)
	p.noteOffset("first ended", group)
}

func badTxnOffsets(r *Run, p *txnProducer, group string) {
	type request = kmsg.TxnOffsetCommitRequest
	type topic = kmsg.TxnOffsetCommitRequestTopic
	try := func(label string, edit func(*request, *topic)) {
		req := p.offsetRequest(group, 1)
		edit(req, &req.Topics[0])
		r.askAny(label, p.offsetCommit, req)
		p.noteState(label)
	}
	try("no topics", func(req *request, _ *topic) { req.Topics = nil })
	try("unknown topic", func(_ *request, t *topic) { t.Topic = r.Name("none") })
	try("unknown partition", func(_ *request, t *topic) { t.Partitions[0].Partition = 9 })
	try("long metadata", func(_ *request, t *topic) { t.Partitions[0].Metadata = new(strings.Repeat("m", 4097)) })
	try("empty group", func(req *request, _ *topic) { req.Group = "" })
	p.noteOffset("nothing", group)
	try("one unknown, null metadata", func(_ *request, t *topic) {
		t.Partitions = []kmsg.TxnOffsetCommitRequestTopicPartition{{Offset: 5}, {Partition: 9}}
	})
	p.end(true)
	p.noteOffset("then", group)
}

func txnOffsetsOfMembers(r *Run, p *txnProducer, group string) {
	versions := func(label string, req *kmsg.TxnOffsetCommitRequest) {
		req.Topics[0].TopicID = r.topicID(p.topic)
		if p.addsExplicitly {
			r.askVersions(label, 3, 4, req)
		} else {
			r.askVersions(label, 5, 6, req)
		}
	}
	try := func(label, member string, generation int32, instance *string) {
		req := p.offsetRequest(group, 1)
		req.MemberID, req.Generation, req.InstanceID = member, generation, instance
		versions(label, req)
	}
	try("no group", "stranger", 1, nil)
	m := (&groupStory{r: r, id: group}).newMember()
	m.instance = new("i")
	m.join("join")
	try("before sync", m.id, m.generation, m.instance)
	m.sync("sync", nil)
	try("member", m.id, m.generation, m.instance)
	try("without instance", m.id, m.generation, nil)
	try("from outside", "", -1, nil)
	try("old generation", m.id, m.generation-1, nil)
	try("later generation", m.id, m.generation+1, nil)
	try("no generation", m.id, -1, nil)
	try("no member", "", m.generation, nil)
	try("unknown member", "stranger", m.generation, nil)
	try("fenced instance", "stranger", m.generation, m.instance)
	try("unknown instance", m.id, m.generation, new("j"))
}

func deletePendingOffsets(r *Run, p *txnProducer, group string) {
	p.commitOffset("commit", group, 1)
	r.askAny("delete offset", 0, &kmsg.OffsetDeleteRequest{Group: group, Topics: []kmsg.OffsetDeleteRequestTopic{
		{Topic: p.topic, Partitions: []kmsg.OffsetDeleteRequestTopicPartition{{Partition: 0}}},
	}})
	p.noteOffset("offset deleted", group)
	p.end(true)
	p.noteOffset("offset deleted, ended", group)
	p.commitOffset("commit", group, 2)
	r.askAny("delete group", 2, &kmsg.DeleteGroupsRequest{Groups: []string{group}})
	p.noteOffset("group deleted", group)
	p.end(true)
	p.noteOffset("group deleted, ended", group)
}

func offsetsOfZombie(r *Run, p *txnProducer, group string) {
	p.commitOffset("commit", group, 1)
	late := *p
	p.end(true)
	r.askAny("late", p.offsetCommit, late.offsetRequest(group, 2))
	p.commitOffset("commit", group, 3)
	zombie := *p
	p.restart()
	r.askAny("fenced", p.offsetCommit, zombie.offsetRequest(group, 4))
	p.commitOffset("successor", group, 5)
	r.askVersions("fenced, open partition", 0, 5, zombie.offsetRequest(group, 6))
	p.end(false)
	p.noteOffset("then", group)
}
