package group

import (
	"bytes"
	"slices"
	"strings"

	"millrace/broker/api/coordinator"
	"millrace/broker/api/group/streams"
	"millrace/broker/base/config"
	"millrace/broker/meta"
	"millrace/net/server"
	"millrace/net/wire"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// Limits that keep the records of a streams group below maxRecordBytes. Package streams has further ones.
const (
	maxTopologyBytes = 512 << 10
	maxInstanceBytes = 64 << 10 // a member's process ID, endpoint and client tags
)

// streamsHeartbeat is one StreamsGroupHeartbeat request and its response.
type streamsHeartbeat struct {
	heartbeat
	req      *kmsg.StreamsGroupHeartbeatRequest
	resp     *kmsg.StreamsGroupHeartbeatResponse
	topology *streams.Topology // nil unless the member joins
	encoded  []byte            // the topology as a record value
}

// StreamsGroupHeartbeat handles the StreamsGroupHeartbeat request (key 88, versions 0-1). It calls reply once, when the
// group's changes are written. It retains the request's strings and its topology.
func (s *Service) StreamsGroupHeartbeat(c server.Client, req *kmsg.StreamsGroupHeartbeatRequest, reply func(*kmsg.StreamsGroupHeartbeatResponse)) {
	newResponse := func() *kmsg.StreamsGroupHeartbeatResponse {
		resp := req.ResponseKind().(*kmsg.StreamsGroupHeartbeatResponse)
		resp.Status = []streams.Status{}
		return resp
	}
	h := &streamsHeartbeat{req: req, resp: newResponse(), heartbeat: heartbeat{
		client: c, group: req.Group, memberID: req.MemberID, epoch: req.MemberEpoch,
		instance: req.InstanceID, rack: req.RackID, rebalanceMs: req.RebalanceTimeoutMillis,
	}}
	done := func(r *refusal) {
		if r != nil {
			h.resp = newResponse()
			h.resp.ErrorCode, h.resp.ErrorMessage = r.err.Code, r.message
		}
		reply(h.resp)
	}
	if r := StreamsType.checkEnabled(s.opts.Image()); r != nil {
		done(r)
	} else if r := h.validateStreams(); r != nil {
		done(r)
	} else {
		serveHeartbeat(s, StreamsType, &h.heartbeat, func(g *streamsGroup) *refusal { return g.serve(h) }, done)
	}
}

// validateStreams checks the request without looking at the group, and sets topology and encoded.
func (h *streamsHeartbeat) validateStreams() *refusal {
	if r := h.validate(); r != nil {
		return r
	}
	req, joins := h.req, h.epoch == joinEpoch
	switch {
	case (req.ActiveTasks == nil) != (req.StandbyTasks == nil) || (req.ActiveTasks == nil) != (req.WarmupTasks == nil):
		return refuse(kerr.InvalidRequest, "The three lists of tasks must all be null or all be present.")
	case (req.Topology != nil) != joins:
		return refuse(kerr.InvalidRequest, "A member must send its topology when it joins, and only then.")
	case instanceBytes(req) > maxInstanceBytes:
		return refuse(kerr.InvalidRequest, "ProcessId, UserEndpoint and ClientTags exceed %d bytes.", maxInstanceBytes)
	case repeatsTask(req.TaskOffsets) || repeatsTask(req.TaskEndOffsets):
		return refuse(kerr.InvalidRequest, "A list of offsets has a task more than once.")
	case !joins:
		return nil
	case h.rebalanceMs < 0:
		return refuse(kerr.InvalidRequest, "A joining member must send RebalanceTimeoutMs.")
	case req.ActiveTasks == nil || len(req.ActiveTasks)+len(req.StandbyTasks)+len(req.WarmupTasks) > 0:
		return refuse(kerr.InvalidRequest, "A joining member must send empty lists of tasks.")
	case slices.ContainsFunc(req.Topology.Subtopologies, func(s streams.Subtopology) bool { return len(s.SourceTopicRegex) > 0 }):
		return refuse(kerr.InvalidRequest, "Streams groups do not support regular expressions for source topics.")
	}
	h.topology = streams.NewTopology(req.Topology.Epoch, req.Topology.Subtopologies)
	if h.encoded = appendTopology(newValue(), h.topology); len(h.encoded) > maxTopologyBytes {
		return refuse(kerr.StreamsInvalidTopology, "The topology is larger than %d bytes.", maxTopologyBytes)
	}
	for _, name := range h.topology.Names() {
		if meta.IsInternal(name) || meta.ValidateTopicName(name) != nil {
			return refuse(kerr.StreamsInvalidTopology, "A topology cannot use the topic %.255q.", name)
		}
	}
	if err := h.topology.Validate(); err != nil {
		return refuse(kerr.StreamsInvalidTopology, "The topology is invalid: %v.", err)
	}
	return nil
}

func repeatsTask(offsets []kmsg.TaskOffset) bool {
	task := func(o kmsg.TaskOffset) topicPartition { return topicPartition{o.SubtopologyID, o.Partition} }
	return len(wire.LastOfEach(offsets, task)) < len(offsets)
}

func instanceBytes(req *kmsg.StreamsGroupHeartbeatRequest) (n int) {
	n = len(orEmpty(req.ProcessID))
	if req.UserEndpoint != nil {
		n += len(req.UserEndpoint.Host)
	}
	for _, tag := range req.ClientTags {
		n += len(tag.Key) + len(tag.Value) + 3 // two lengths and the tagged fields
	}
	return n
}

func (g *streamsGroup) serve(h *streamsHeartbeat) *refusal {
	h.resp.MemberID, h.resp.MemberEpoch = h.memberID, h.epoch
	if h.epoch < 0 {
		g.noteShutdown(h)
		return g.leave(&h.heartbeat, func(m *streamsMember) { g.holders.Suspend(&m.Member) })
	}
	im := g.image()
	owned := streams.OwnedBy(h.req)
	first := len(g.members) == 0
	if r := g.checkAgainstTopology(im, h); r != nil {
		return r
	}
	r := g.reserve(&h.heartbeat, nil, func(m *streamsMember) int64 { return g.growth(m, h) })
	if r != nil {
		return r
	}
	m, r := g.admit(&h.heartbeat, func(m *streamsMember) bool { return owned.Within(m.Assigned()) })
	if r != nil {
		return r
	}
	conf := &im.GroupConfig(g.id).Streams
	if g.topology == nil {
		g.setTopology(h.topology)
		g.write(g.record(extraPart, "", h.encoded))
	}
	if first {
		g.delayedUntil = g.sh.svc.opts.Now().Add(conf.InitialRebalanceDelay)
	}
	g.updateInstance(m, h.req)
	g.noteShutdown(h)
	delayed := g.refreshStreams(im)
	// A member that reports other tasks than it has may have missed a response.
	if changed := g.reconcile(m, owned); changed || h.epoch == joinEpoch || owned.Differ(m.Assigned()) {
		tasks := m.Assigned().Describe()
		h.resp.ActiveTasks, h.resp.StandbyTasks, h.resp.WarmupTasks = tasks.ActiveTasks, tasks.StandbyTasks, tasks.WarmupTasks
	}
	if g.refreshEndpoints() && !first {
		g.endpoints.epoch++
	}
	if e := g.endpoints; e.epoch != h.req.EndpointInformationEpoch || h.epoch == joinEpoch {
		h.resp.PartitionsByUserEndpoint = e.entries
	}
	h.resp.MemberEpoch = m.epoch
	h.resp.EndpointInformationEpoch = g.endpoints.epoch
	h.resp.HeartbeatIntervalMillis = g.heartbeatIntervalMs()
	h.resp.TaskOffsetIntervalMillis = int32(conf.TaskOffsetInterval.Milliseconds())
	h.resp.AcceptableRecoveryLag = conf.AcceptableRecoveryLag
	for _, status := range []*streams.Status{g.staleTopology(m), delayed, g.topicProblem(h.client), g.shutdownRequest(), missingTags(h.req, m, conf)} {
		if status != nil {
			h.resp.Status = append(h.resp.Status, *status)
		}
	}
	return nil
}

// checkAgainstTopology refuses a heartbeat whose topology or tasks do not fit the group's topology.
func (g *streamsGroup) checkAgainstTopology(im *meta.Image, h *streamsHeartbeat) *refusal {
	if h.topology != nil {
		if g.topology != nil && h.topology.Epoch >= g.topology.Epoch && !bytes.Equal(h.encoded, appendTopology(newValue(), g.topology)) {
			return refuse(kerr.InvalidRequest, "The group has a different topology. Streams groups do not support topology updates.")
		}
		return nil
	}
	m, r := g.find(h.memberID, h.instance)
	if r != nil {
		return r
	}
	if g.topology == nil { // its record was unreadable
		return refuse(kerr.FencedMemberEpoch, "The coordinator has no topology. The member must rejoin.")
	}
	if err := g.currentLayout(im).CheckOwned(&m.Member, streams.OwnedBy(h.req)); err != nil {
		return refuse(kerr.InvalidRequest, "The member reports an invalid task: %v.", err)
	}
	return nil
}

// updateInstance applies the fields that only streams members have.
func (g *streamsGroup) updateInstance(m *streamsMember, req *kmsg.StreamsGroupHeartbeatRequest) {
	m.Offsets = g.topology.UpdatedOffsets(m.Offsets, req.TaskOffsets)
	m.EndOffsets = g.topology.UpdatedOffsets(m.EndOffsets, req.TaskEndOffsets)
	next := m.Updated(req)
	if !next.SameForAssignor(m.Instance) { // always true of a new member, whose topology epoch is unknown
		g.invalidate()
		g.markMember(m, memberPart)
	}
	if !next.SameEndpoint(m.Instance) {
		m.partitions = nil
		g.endpoints.stale = true
		g.markMember(m, memberPart)
	}
	m.Instance = next
}

func (g *streamsGroup) noteShutdown(h *streamsHeartbeat) {
	if h.req.ShutdownApplication && g.shutdownBy == "" && len(g.members) > 0 {
		g.shutdownBy = h.memberID
		g.logInfo("member asked to shut down the streams application", "member", coordinator.TruncateForLog(h.memberID))
	}
}

func (g *streamsGroup) shutdownRequest() *streams.Status {
	if g.shutdownBy == "" {
		return nil
	}
	return streams.NewStatus(streams.ShutdownApplication, "Member %s had a fatal error and asked to shut down the application.", g.shutdownBy)
}

func (g *streamsGroup) staleTopology(m *streamsMember) *streams.Status {
	if m.TopologyEpoch >= g.topology.Epoch {
		return nil
	}
	return streams.NewStatus(streams.StaleTopology, "The member has topology epoch %d, and the group has %d.", m.TopologyEpoch, g.topology.Epoch)
}

func missingTags(req *kmsg.StreamsGroupHeartbeatRequest, m *streamsMember, conf *config.StreamsGroup) *streams.Status {
	missing := slices.DeleteFunc(slices.Clone(conf.RackAwareTags), func(key string) bool { _, ok := m.Tags[key]; return ok })
	if len(missing) == 0 || req.Version < 1 {
		return nil
	}
	return streams.NewStatus(streams.MissingClientTags, "The member lacks these client tags: %s. Set client.tag.NAME for each.", strings.Join(missing, ", "))
}
