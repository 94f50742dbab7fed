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
	req             *kmsg.StreamsGroupHeartbeatRequest
	resp            *kmsg.StreamsGroupHeartbeatResponse
	topology        *streams.Topology // nil unless the member joins
	encodedTopology []byte            // the topology as a record value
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
		instance: req.InstanceID, rack: req.RackID, rebalanceTimeoutMs: req.RebalanceTimeoutMillis,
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

// validateStreams checks the request without looking at the group. If the member joins, it sets h.topology
// and h.encodedTopology.
func (h *streamsHeartbeat) validateStreams() *refusal {
	if r := h.validate(); r != nil {
		return r
	}
	req, joins := h.req, h.epoch == joinEpoch
	hasActive, hasStandby, hasWarmup := req.ActiveTasks != nil, req.StandbyTasks != nil, req.WarmupTasks != nil
	switch {
	case hasActive != hasStandby || hasActive != hasWarmup:
		return refuse(kerr.InvalidRequest, "The three lists of tasks must all be null or all be present.")
	case (req.Topology != nil) != joins:
		return refuse(kerr.InvalidRequest, "A member must send its topology when it joins, and only then.")
	case instanceBytes(req) > maxInstanceBytes:
		return refuse(kerr.InvalidRequest, "ProcessId, UserEndpoint and ClientTags exceed %d bytes.", maxInstanceBytes)
	case repeatsTask(req.TaskOffsets) || repeatsTask(req.TaskEndOffsets):
		return refuse(kerr.InvalidRequest, "A list of offsets has a task more than once.")
	case joins:
		return h.validateJoining()
	}
	return nil
}

// validateJoining is the part of validateStreams for a member that joins.
func (h *streamsHeartbeat) validateJoining() *refusal {
	req := h.req
	switch {
	case h.rebalanceTimeoutMs < 0:
		return refuse(kerr.InvalidRequest, "A joining member must send RebalanceTimeoutMs.")
	case req.ActiveTasks == nil || len(req.ActiveTasks)+len(req.StandbyTasks)+len(req.WarmupTasks) > 0:
		return refuse(kerr.InvalidRequest, "A joining member must send empty lists of tasks.")
	case slices.ContainsFunc(req.Topology.Subtopologies, func(s streams.Subtopology) bool { return len(s.SourceTopicRegex) > 0 }):
		return refuse(kerr.InvalidRequest, "Streams groups do not support regular expressions for source topics.")
	}
	h.topology = streams.NewTopology(req.Topology.Epoch, req.Topology.Subtopologies)
	h.encodedTopology = appendTopology(newValue(), h.topology)
	if len(h.encodedTopology) > maxTopologyBytes {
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

// repeatsTask reports whether a task occurs more than once. A topicPartition serves as the key, with the subtopology ID
// in the place of the topic.
func repeatsTask(offsets []kmsg.TaskOffset) bool {
	task := func(o kmsg.TaskOffset) topicPartition { return topicPartition{o.SubtopologyID, o.Partition} }
	return len(wire.LastOfEach(offsets, task)) < len(offsets)
}

// instanceBytes returns about how many bytes the request's process ID, endpoint and client tags take in a record.
func instanceBytes(req *kmsg.StreamsGroupHeartbeatRequest) (n int) {
	n = len(orEmpty(req.ProcessID))
	if req.UserEndpoint != nil {
		n += len(req.UserEndpoint.Host)
	}
	for _, tag := range req.ClientTags {
		n += len(tag.Key) + len(tag.Value) + 3 // one byte for each of the two lengths, and one for the tagged fields
	}
	return n
}

// serve applies a valid heartbeat to the group and fills in its response. The caller must hold the lock.
func (g *streamsGroup) serve(h *streamsHeartbeat) *refusal {
	h.resp.MemberID, h.resp.MemberEpoch = h.memberID, h.epoch
	if h.epoch < 0 { // the member leaves
		g.noteShutdown(h)
		// The callback runs if a static member leaves for a restart. That member keeps its tasks.
		return g.leave(&h.heartbeat, func(m *streamsMember) { g.holders.Suspend(&m.Member) })
	}
	im := g.image()
	owned := streams.OwnedBy(h.req) // the tasks that the member says it runs
	firstMember := len(g.members) == 0
	m, r := g.checkAndAdmit(im, h, owned)
	if r != nil {
		return r
	}

	// Apply the request, and update the target assignment. From here on, nothing may refuse the heartbeat.
	conf := &im.GroupConfig(g.id).Streams
	if g.topology == nil {
		g.setTopology(h.topology)
		const noMemberID = ""
		g.write(g.record(extraPart, noMemberID, h.encodedTopology)) // the topology's record
	}
	if firstMember {
		g.delayedUntil = g.sh.svc.opts.Now().Add(conf.InitialRebalanceDelay)
	}
	g.updateInstance(m, h.req)
	g.noteShutdown(h)
	delayStatus := g.refreshStreams(im) // nil unless the target assignment has to wait

	// Move the member towards its target. The response has the member's tasks if they have changed, if the member joins,
	// or if it reports different tasks, in which case it may have missed a response.
	changed := g.reconcile(m, owned)
	if changed || h.epoch == joinEpoch || owned.Differ(m.Assigned()) {
		tasks := m.Assigned().Describe()
		h.resp.ActiveTasks, h.resp.StandbyTasks, h.resp.WarmupTasks = tasks.ActiveTasks, tasks.StandbyTasks, tasks.WarmupTasks
	}
	g.reportEndpoints(h, firstMember)
	h.resp.MemberEpoch = m.epoch
	h.resp.HeartbeatIntervalMillis = g.heartbeatIntervalMs()
	h.resp.TaskOffsetIntervalMillis = int32(conf.TaskOffsetInterval.Milliseconds())
	h.resp.AcceptableRecoveryLag = conf.AcceptableRecoveryLag
	g.reportStatuses(h, m, conf, delayStatus)
	return nil
}

// checkAndAdmit checks a heartbeat against the group, reserves its memory, and finds or adds its member. owned has the tasks
// that the heartbeat reports.
func (g *streamsGroup) checkAndAdmit(im *meta.Image, h *streamsHeartbeat, owned streams.Lists) (*streamsMember, *refusal) {
	if r := g.checkAgainstTopology(im, h); r != nil {
		return nil, r
	}
	// reserve gets no subscribed topics, because a streams member does not subscribe.
	r := g.reserve(&h.heartbeat, nil, func(m *streamsMember) int64 { return g.growthBytes(m, h) })
	if r != nil {
		return nil, r
	}
	// A member that has missed a response sends its previous epoch. admit accepts that if the callback returns true: the member
	// runs no tasks beyond its assignment.
	return g.admit(&h.heartbeat, func(m *streamsMember) bool { return owned.Within(m.Assigned()) })
}

// reportEndpoints updates the endpoint table, which tells the members where to send interactive queries. The response gets
// the table if the member joins, or if the member's copy has another epoch.
func (g *streamsGroup) reportEndpoints(h *streamsHeartbeat, firstMember bool) {
	changed := g.refreshEndpoints()
	if changed && !firstMember { // when the first member joins, nobody has a copy yet
		g.endpoints.epoch++
	}
	if e := g.endpoints; e.epoch != h.req.EndpointInformationEpoch || h.epoch == joinEpoch {
		h.resp.PartitionsByUserEndpoint = e.entries
	}
	h.resp.EndpointInformationEpoch = g.endpoints.epoch
}

// reportStatuses adds the conditions of the group to the response. Unlike an error, a status leaves the member in the group.
// A status that does not apply is nil.
func (g *streamsGroup) reportStatuses(h *streamsHeartbeat, m *streamsMember, conf *config.StreamsGroup, delayStatus *streams.Status) {
	statuses := []*streams.Status{
		g.staleTopologyStatus(m),
		delayStatus,
		g.topicProblem(h.client), // also starts to create missing internal topics
		g.shutdownStatus(),
		missingTagsStatus(h.req, m, conf),
	}
	for _, status := range statuses {
		if status != nil {
			h.resp.Status = append(h.resp.Status, *status)
		}
	}
}

// checkAgainstTopology refuses a heartbeat whose topology or tasks do not fit the group's topology.
func (g *streamsGroup) checkAgainstTopology(im *meta.Image, h *streamsHeartbeat) *refusal {
	// Only a joining member sends its topology. It must be exactly the group's topology, unless it has an older topology epoch.
	// Such a member may join, and gets the status StaleTopology.
	if h.topology != nil {
		mustMatch := g.topology != nil && h.topology.Epoch >= g.topology.Epoch
		if mustMatch && !bytes.Equal(h.encodedTopology, appendTopology(newValue(), g.topology)) {
			return refuse(kerr.InvalidRequest, "The group has a different topology. Streams groups do not support topology updates.")
		}
		return nil
	}
	// An existing member must report only tasks that the topology has.
	m, r := g.find(h.memberID, h.instance)
	if r != nil {
		return r
	}
	if g.topology == nil { // the topology's record was unreadable when the coordinator loaded the group
		return refuse(kerr.FencedMemberEpoch, "The coordinator has no topology. The member must rejoin.")
	}
	if err := g.currentLayout(im).CheckOwned(&m.Member, streams.OwnedBy(h.req)); err != nil {
		return refuse(kerr.InvalidRequest, "The member reports an invalid task: %v.", err)
	}
	return nil
}

// updateInstance applies what the request says about the member's application instance: its task offsets, and the
// fields of m.Instance, such as its endpoint and client tags.
func (g *streamsGroup) updateInstance(m *streamsMember, req *kmsg.StreamsGroupHeartbeatRequest) {
	m.Offsets = g.topology.UpdatedOffsets(m.Offsets, req.TaskOffsets)
	m.EndOffsets = g.topology.UpdatedOffsets(m.EndOffsets, req.TaskEndOffsets)
	next := m.Updated(req)
	if !next.SameForAssignor(m.Instance) { // a new member always differs, because its topology epoch is not set yet
		g.invalidate()              // raises the group epoch at the next refresh
		g.markMember(m, memberPart) // the member's record must be written again
	}
	if !next.SameEndpoint(m.Instance) {
		// Have the endpoint table built again. m.endpointEntry caches the member's entry in that table.
		m.endpointEntry = nil
		g.endpoints.stale = true
		g.markMember(m, memberPart)
	}
	m.Instance = next
}

// noteShutdown remembers the first member that asks to shut down the application. From then on every response has the
// status ShutdownApplication, until the group is empty. A group that is already empty ignores the request.
func (g *streamsGroup) noteShutdown(h *streamsHeartbeat) {
	if h.req.ShutdownApplication && g.shutdownBy == "" && len(g.members) > 0 {
		g.shutdownBy = h.memberID
		g.logInfo("member asked to shut down the streams application", "member", coordinator.TruncateForLog(h.memberID))
	}
}

// shutdownStatus returns the status ShutdownApplication if a member has asked for the shutdown, and otherwise nil.
func (g *streamsGroup) shutdownStatus() *streams.Status {
	if g.shutdownBy == "" {
		return nil
	}
	return streams.NewStatus(streams.ShutdownApplication, "Member %s had a fatal error and asked to shut down the application.", g.shutdownBy)
}

// staleTopologyStatus returns the status StaleTopology if the member's topology is older than the group's, and otherwise nil.
func (g *streamsGroup) staleTopologyStatus(m *streamsMember) *streams.Status {
	if m.TopologyEpoch >= g.topology.Epoch {
		return nil
	}
	return streams.NewStatus(streams.StaleTopology, "The member has topology epoch %d, and the group has %d.", m.TopologyEpoch, g.topology.Epoch)
}

// missingTagsStatus returns a status if the member lacks client tags that the group's config lists for rack-aware assignment.
// Version 0 of the heartbeat does not have that status.
func missingTagsStatus(req *kmsg.StreamsGroupHeartbeatRequest, m *streamsMember, conf *config.StreamsGroup) *streams.Status {
	missing := slices.DeleteFunc(slices.Clone(conf.RackAwareTags), func(key string) bool { _, ok := m.Tags[key]; return ok })
	if len(missing) == 0 || req.Version < 1 {
		return nil
	}
	return streams.NewStatus(streams.MissingClientTags, "The member lacks these client tags: %s. Set client.tag.NAME for each.", strings.Join(missing, ", "))
}
