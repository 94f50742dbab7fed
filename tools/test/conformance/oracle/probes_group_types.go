package oracle

import "github.com/twmb/franz-go/pkg/kmsg"

// Each group API applied to a group of each type.

// groupType creates a group of one type with the member "a".
type groupType struct {
	name string
	join func(g *heartbeatGroup) (epoch int32, leave func(label string))
}

var groupTypes = []groupType{
	{"consumer", func(g *heartbeatGroup) (int32, func(string)) {
		m := g.consumer("a").join("join")
		return m.epoch, m.leave
	}},
	{"share", func(g *heartbeatGroup) (int32, func(string)) {
		m := g.shareMember("a").enter()
		return m.epoch, m.leave
	}},
	{"streams", func(g *heartbeatGroup) (int32, func(string)) {
		m := g.streamsMember("a").join("join")
		return m.epoch, m.leave
	}},
}

func groupTypeProbes() (probes []Probe) {
	for _, t := range groupTypes {
		probes = append(probes,
			heartbeatProbe("type-"+t.name+"-admin", 1, t.administer),
			heartbeatProbe("type-"+t.name+"-offsets", 1, t.commitOffsets),
			heartbeatProbe("type-"+t.name+"-other-protocols", 1, t.useOtherProtocols))
		for _, next := range groupTypes {
			if next.name != t.name {
				probes = append(probes, heartbeatProbe("type-"+t.name+"-empty-then-"+next.name, 1, func(r *Run, g *heartbeatGroup) {
					_, leave := t.join(g)
					leave("leave")
					g.joinAs(next.name)
					g.noteListedType("listed")
				}))
			}
		}
	}
	return append(probes, heartbeatProbe("type-classic-other-protocols", 1, func(r *Run, g *heartbeatGroup) {
		g.commitAs("commit without members", 9, "", -1)
		g.describeWithEachAPI()
		g.joinAs("share")
		g.joinAs("streams")
		g.noteListedType("listed")
	}))
}

// joinAs records the error code that a new member gets from the heartbeat API of a group type.
func (g *heartbeatGroup) joinAs(typeName string) {
	var code int16
	switch typeName {
	case "consumer":
		m := g.consumer("b")
		code = m.send("join", m.joinRequest()).ErrorCode
	case "share":
		m := g.shareMember("b")
		code = m.send("join", m.joinRequest()).ErrorCode
	case "streams":
		m := g.streamsMember("b")
		code = m.send("join", m.joinRequest()).ErrorCode
	}
	g.r.Note("join as "+typeName, errorName(code))
}

func (g *heartbeatGroup) noteListedType(label string) {
	for _, name := range []string{"classic", "consumer", "share", "streams"} {
		g.noteListed(label+" as "+name, nil, []string{name})
	}
}

func (g *heartbeatGroup) describeWithEachAPI() {
	g.describe("classic describe")
	g.describeConsumers("consumer")
	g.describeShare("share")
	g.describeStreams("streams")
	g.describeShareOffsets("of all topics")
}

func (t groupType) administer(r *Run, g *heartbeatGroup) {
	_, leave := t.join(g)
	g.describeWithEachAPI()
	g.noteListedType("listed")
	g.noteListed("stable", []string{"STABLE"}, nil)
	g.noteListed("empty", []string{"Empty"}, nil)
	g.delete("delete with a member")
	leave("leave")
	g.noteListed("listed when empty", nil, nil)
	g.delete("delete")
	g.noteListed("listed when deleted", nil, nil)
	g.delete("delete again")
}

func (t groupType) commitOffsets(r *Run, g *heartbeatGroup) {
	epoch, leave := t.join(g)
	g.commitAs("commit", 9, "a", epoch)
	g.commitAs("commit v8", 8, "a", epoch)
	g.commitAs("commit with future epoch", 9, "a", epoch+1)
	g.commitAs("commit with epoch 0", 9, "a", 0)
	g.commitAs("commit of a stranger", 9, "b", epoch)
	g.commitAs("commit from outside", 9, "", -1)
	g.fetchOffsetAs("fetch", new("a"), epoch)
	g.fetchOffsetAs("fetch with future epoch", new("a"), epoch+1)
	g.fetchOffsetAs("fetch of a stranger", new("b"), epoch)
	g.fetchOffsetAs("fetch from outside", nil, -1)
	g.fetchOffsetAs("fetch with empty member", new(""), -1)
	r.askAny("fetch v7", 7, committed(7, g.id, g.topic, 0))

	p := txnProducer{r: r, txnProtocol: txnV2, topic: g.topic, timeoutMs: longTimeoutMs}.another("x")
	inTransaction := func(label, memberID string, epoch int32) {
		req := p.offsetRequest(g.id, 7)
		req.MemberID, req.Generation, req.Topics[0].TopicID = memberID, epoch, g.topicID
		r.askVersions("transaction, "+label, 5, 6, req)
	}
	inTransaction("member", "a", epoch)
	inTransaction("future epoch", "a", epoch+1)
	inTransaction("stranger", "b", epoch)
	inTransaction("from outside", "", -1)
	p.end(false)

	g.deleteOffset("delete subscribed", g.topic)
	other, _ := r.topic("other", 1)
	g.deleteOffset("delete not subscribed", other)
	leave("leave")
	g.commitAs("commit when empty", 9, "", -1)
	g.deleteOffset("delete when empty", g.topic)
	g.fetchOffsetAs("fetch when deleted", nil, -1)
}

func (t groupType) useOtherProtocols(r *Run, g *heartbeatGroup) {
	epoch, leave := t.join(g)
	for _, other := range groupTypes {
		if other.name != t.name {
			g.joinAs(other.name)
		}
	}
	classic := g.classicConsumer()
	classic.id, classic.generation, classic.instance = "a", epoch, nil
	classic.beat("classic beat")
	classic.sync("classic sync", nil)
	g.alterShareOffset("alter share offset", 0, 0)
	g.deleteShareOffsets("delete share offsets", g.topic)
	classic.leave("classic leave")
	leave("leave")
	resp := send[*kmsg.JoinGroupResponse](r, r.Conn(), "classic join", 9, g.classicConsumer().request())
	r.Note("classic join when empty", errorName(resp.ErrorCode))
}
