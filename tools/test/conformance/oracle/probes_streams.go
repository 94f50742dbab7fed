package oracle

import "github.com/twmb/franz-go/pkg/kmsg"

// StreamsGroupHeartbeat, StreamsGroupDescribe (KIP-1071) and StreamsGroupTopologyDescriptionUpdate.

type (
	streamsHeartbeat = kmsg.StreamsGroupHeartbeatRequest
	subtopology      = kmsg.StreamsGroupHeartbeatRequestTopologySubtopology
	copartitionGroup = kmsg.StreamsGroupHeartbeatRequestTopologySubtopologyCopartitionGroup
)

// streamsMember is a member of a streams group, in a process of its own. It owns what it was last assigned.
type streamsMember struct {
	g               *heartbeatGroup
	id              string
	epoch           int32
	subtopologies   []subtopology
	active, standby []kmsg.TaskIDs
}

func (g *heartbeatGroup) streamsMember(id string, subtopologies ...subtopology) *streamsMember {
	if subtopologies == nil {
		subtopologies = []subtopology{{SubtopologyID: "0", SourceTopics: []string{g.topic}}}
	}
	return &streamsMember{g: g, id: id, subtopologies: subtopologies, active: []kmsg.TaskIDs{}, standby: []kmsg.TaskIDs{}}
}

func (m *streamsMember) joinRequest() *streamsHeartbeat {
	return &streamsHeartbeat{
		Group: m.g.id, MemberID: m.id, RebalanceTimeoutMillis: 60000, ProcessID: new("process-" + m.id),
		Topology:    &kmsg.StreamsGroupHeartbeatRequestTopology{Subtopologies: m.subtopologies},
		ActiveTasks: []kmsg.TaskIDs{}, StandbyTasks: []kmsg.TaskIDs{}, WarmupTasks: []kmsg.TaskIDs{},
	}
}

// request is a heartbeat that reports the owned tasks.
func (m *streamsMember) request(epoch int32) *streamsHeartbeat {
	return &streamsHeartbeat{
		Group: m.g.id, MemberID: m.id, MemberEpoch: epoch, RebalanceTimeoutMillis: -1,
		ActiveTasks: m.active, StandbyTasks: m.standby, WarmupTasks: []kmsg.TaskIDs{},
	}
}

// send sends req and adopts the epoch and tasks of the response, which it does not record.
func (m *streamsMember) send(label string, req *streamsHeartbeat) *kmsg.StreamsGroupHeartbeatResponse {
	resp := send[*kmsg.StreamsGroupHeartbeatResponse](m.g.r, m.g.r.Conn(), label, 1, req)
	if resp.ErrorCode == 0 {
		m.epoch = resp.MemberEpoch
	}
	if resp.ActiveTasks != nil {
		m.active, m.standby = resp.ActiveTasks, resp.StandbyTasks
	}
	return resp
}

func (m *streamsMember) ask(label string, req *streamsHeartbeat) {
	m.g.r.see(label, m.send(label, req))
}
func (m *streamsMember) beat(label string)  { m.ask(label, m.request(m.epoch)) }
func (m *streamsMember) leave(label string) { m.ask(label, m.request(leaveEpoch)) }

func (m *streamsMember) join(label string) *streamsMember {
	m.ask(label, m.joinRequest())
	return m
}

func (g *heartbeatGroup) describeStreams(label string) {
	g.r.askAny("describe "+label, 1, &kmsg.StreamsGroupDescribeRequest{Groups: []string{g.id}})
}

// awaitTopics waits until the coordinator has created the named topics.
func (r *Run) awaitTopics(names ...string) {
	for _, name := range names {
		r.until("internal topic", func() bool { return r.leads(name, 1) })
	}
	r.settled()
}

func streamsProbes() []Probe {
	return []Probe{
		heartbeatProbe("streams-one-member", 2, func(r *Run, g *heartbeatGroup) {
			g.describeStreams("before")
			a := g.streamsMember("a")
			req := a.joinRequest()
			req.RackID, req.UserEndpoint = new("r"), &kmsg.StreamsGroupHeartbeatRequestUserEndpoint{Host: "h", Port: 1}
			req.ClientTags = []kmsg.StreamsGroupHeartbeatRequestClientTag{{Key: "k", Value: "v"}}
			a.ask("join", req)
			a.beat("beat")
			r.askAny("beat v0", 0, a.request(a.epoch))
			req = a.request(a.epoch)
			req.TaskOffsets = []kmsg.TaskOffset{{SubtopologyID: "0", Offset: 3}}
			req.TaskEndOffsets = []kmsg.TaskOffset{{SubtopologyID: "0", Offset: 5}}
			a.ask("task offsets", req)
			r.askVersions("describe", 0, 1, &kmsg.StreamsGroupDescribeRequest{
				Groups: []string{g.id}, IncludeAuthorizedOperations: true, IncludeTopologyDescription: true,
			})
			r.askAny("topology description", 0, &kmsg.StreamsGroupTopologyDescriptionUpdateRequest{Group: g.id, MemberID: "a"})
			g.addPartitions(3)
			a.beat("more partitions")
			a.leave("leave")
			g.describeStreams("empty")
			a.leave("leave again")
		}),
		heartbeatProbe("streams-epochs", 1, func(r *Run, g *heartbeatGroup) {
			r.askAny("no group", 1, g.streamsMember("a").request(1))
			a := g.streamsMember("a").join("a joins")
			first := a.epoch
			b := g.streamsMember("b").join("b joins")
			a.beat("a follows")
			r.askAny("unknown member", 1, g.streamsMember("c").request(a.epoch))
			r.askAny("future epoch", 1, a.request(a.epoch+1))
			r.askAny("previous epoch", 1, a.request(first))
			req := b.request(leaveEpoch)
			req.ShutdownApplication = true
			b.ask("b leaves and asks for shutdown", req)
			a.beat("a is told to shut down")
			r.askAny("two epochs behind", 1, a.request(first))
			a.leave("a leaves")
			a.join("the shutdown request is gone")
		}),
		heartbeatProbe("streams-internal-topics", 2, func(r *Run, g *heartbeatGroup) {
			repartition, changelog := r.Name("repartition"), r.Name("changelog")
			a := g.streamsMember("a",
				subtopology{SubtopologyID: "0", SourceTopics: []string{g.topic}, RepartitionSinkTopics: []string{repartition}},
				subtopology{
					SubtopologyID: "1", RepartitionSourceTopics: []kmsg.TopicInfo{{Topic: repartition}},
					StateChangelogTopics: []kmsg.TopicInfo{{Topic: changelog, Configs: []kmsg.TopicInfoConfig{{Key: "cleanup.policy", Value: "compact"}}}},
				}).join("join")
			r.awaitTopics(repartition, changelog)
			a.beat("created")
			g.describeStreams("created")
			r.askAny("changelog", 12, metadataOf(changelog))
			r.askAny("changelog configs", 4, describeConfigs(topicResource, changelog, "cleanup.policy"))
		}),
		heartbeatProbe("streams-standby", 1, func(r *Run, g *heartbeatGroup) {
			g.configure("streams.num.standby.replicas", "1")
			changelog, _ := r.topic("changelog", 1)
			r.settled()
			stateful := subtopology{SubtopologyID: "0", SourceTopics: []string{g.topic}, StateChangelogTopics: []kmsg.TopicInfo{{Topic: changelog}}}
			a := g.streamsMember("a", stateful).join("a joins")
			b := g.streamsMember("b", stateful).join("b joins")
			a.beat("a follows")
			g.describeStreams("stable")
			a.leave("a leaves")
			b.beat("b is promoted")
			b.beat("b follows")
		}),
		heartbeatProbe("streams-not-ready", 1, func(r *Run, g *heartbeatGroup) {
			a := g.streamsMember("a", subtopology{
				SubtopologyID: "0", SourceTopics: []string{g.topic, r.Name("late")}, CopartitionGroups: []copartitionGroup{{SourceTopics: []int16{0, 1}}},
			}).join("missing source topic")
			g.describeStreams("missing")
			g.noteListed("listed", nil, nil)
			r.topic("late", 2)
			r.settled()
			a.beat("not copartitioned")
			g.addPartitions(2)
			a.beat("ready")
		}),
		heartbeatProbe("streams-topology-changes", 1, func(r *Run, g *heartbeatGroup) {
			a := g.streamsMember("a")
			req := a.joinRequest()
			req.Topology.Epoch = 1
			a.ask("a joins", req)
			askVariants(r, 1, g.streamsMember("b").joinRequest, []variant[*streamsHeartbeat]{
				{"other topology, same epoch", func(q *streamsHeartbeat) { q.Topology.Epoch, q.Topology.Subtopologies = 1, nil }},
				{"newer epoch", func(q *streamsHeartbeat) { q.Topology.Epoch = 2 }},
				{"older epoch", func(q *streamsHeartbeat) { q.Topology.Epoch = 0 }},
			})
			askVariants(r, 1, func() *streamsHeartbeat { return a.request(a.epoch) }, []variant[*streamsHeartbeat]{
				{"topology in a beat", func(q *streamsHeartbeat) { q.Topology = req.Topology }},
				{"only some task lists", func(q *streamsHeartbeat) { q.StandbyTasks = nil }},
				{"unknown subtopology", func(q *streamsHeartbeat) {
					q.ActiveTasks = []kmsg.TaskIDs{{SubtopologyID: "9", Partitions: []int32{0}}}
				}},
				{"unknown task", func(q *streamsHeartbeat) {
					q.ActiveTasks = []kmsg.TaskIDs{{SubtopologyID: "0", Partitions: []int32{9}}}
				}},
			})
		}),
		heartbeatProbe("streams-invalid-heartbeats", 1, invalidStreamsHeartbeats),
	}
}

func invalidStreamsHeartbeats(r *Run, g *heartbeatGroup) {
	first := func(q *streamsHeartbeat) *subtopology { return &q.Topology.Subtopologies[0] }
	askVariants(r, 1, func() *streamsHeartbeat { return g.streamsMember("a").joinRequest() }, []variant[*streamsHeartbeat]{
		{"empty group", func(q *streamsHeartbeat) { q.Group = "" }},
		{"empty member", func(q *streamsHeartbeat) { q.MemberID = "" }},
		{"empty instance", func(q *streamsHeartbeat) { q.InstanceID = new("") }},
		{"empty rack", func(q *streamsHeartbeat) { q.RackID = new("") }},
		{"no rebalance timeout", func(q *streamsHeartbeat) { q.RebalanceTimeoutMillis = -1 }},
		{"no topology", func(q *streamsHeartbeat) { q.Topology = nil }},
		{"null tasks", func(q *streamsHeartbeat) { q.ActiveTasks = nil }},
		{"owns tasks", func(q *streamsHeartbeat) {
			q.ActiveTasks = []kmsg.TaskIDs{{SubtopologyID: "0", Partitions: []int32{0}}}
		}},
		{"epoch -3", func(q *streamsHeartbeat) { q.MemberEpoch = -3 }},
		{"static leave without instance", func(q *streamsHeartbeat) { q.MemberEpoch = staticLeaveEpoch }},
		{"source regex", func(q *streamsHeartbeat) { first(q).SourceTopicRegex = []string{"a.*"} }},
		{"illegal topic name", func(q *streamsHeartbeat) { first(q).SourceTopics = []string{"a/b"} }},
		{"internal source topic", func(q *streamsHeartbeat) { first(q).SourceTopics = []string{"__consumer_offsets"} }},
		{"changelog with partitions", func(q *streamsHeartbeat) {
			first(q).StateChangelogTopics = []kmsg.TopicInfo{{Topic: r.Name("changelog"), NumPartitions: 2}}
		}},
		{"repartition topic without writer", func(q *streamsHeartbeat) {
			first(q).RepartitionSourceTopics = []kmsg.TopicInfo{{Topic: r.Name("repartition")}}
		}},
		{"copartition index", func(q *streamsHeartbeat) { first(q).CopartitionGroups = []copartitionGroup{{SourceTopics: []int16{5}}} }},
	})
	g.noteListed("no group was created", nil, nil)
	req := g.streamsMember("a").joinRequest()
	req.InstanceID = new("i")
	r.askAny("static member", 1, req)
	for _, groups := range [][]string{{}, {""}} {
		r.askAny("describe", 1, &kmsg.StreamsGroupDescribeRequest{Groups: groups})
	}
}
