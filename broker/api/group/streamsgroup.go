package group

import (
	"math/rand/v2"
	"strconv"
	"strings"
	"time"

	"millrace/broker/api/group/streams"
	"millrace/broker/base/config"
	"millrace/broker/meta"

	"github.com/twmb/franz-go/pkg/kerr"
)

// streamsGroup is the membership of a Kafka Streams application (KIP-1071). Its members are assigned tasks instead of
// partitions. The application declares a topology, and its layout is that topology applied to the topics that exist. The
// layout has the tasks, or else the problem that keeps the application from running. Package streams computes layouts and
// assignments.
//
// The embedded heartbeatGroup has the members and the epochs. It calls back limits, newMember, computeTarget and removed,
// which are part of heartbeatRules.
type streamsGroup struct {
	heartbeatGroup[*streamsMember]

	topology      *streams.Topology // from the first member; it stays until the group is deleted
	topologyBytes int64             // estimated memory of the topology
	layout        *streams.Layout   // cached by currentLayout
	layoutVersion int64             // version of the metadata image for which layout was last checked
	holders       streams.Holders   // the members that may be running each task
	creation      topicCreation     // the state of creating the topology's missing internal topics

	// These two fields are stored with the group epoch, and a change of either raises the group epoch.
	validatedEpoch int32 // the topology's epoch if the layout has no problem, and otherwise notValidated
	settings       assignorSettings

	// The remaining fields are lost in a failover.
	delayedUntil time.Time     // end of the initial rebalance delay
	shutdownBy   string        // the member that asked to shut down the application; cleared when the group is empty
	endpoints    endpointTable // which instance of the application serves which partitions
}

// notValidated stands in for a topology epoch that is not known to be valid. It is below every real epoch.
const notValidated = -1

// assignorSettings holds the group configs whose change starts a rebalance, in the form in which they are stored.
type assignorSettings struct{ standbyReplicas, rackAwareTags string }

func assignorSettingsOf(c *config.StreamsGroup) assignorSettings {
	return assignorSettings{strconv.Itoa(int(c.StandbyReplicas)), strings.Join(c.RackAwareTags, ",")}
}

type streamsMember struct {
	heartbeatMember
	streams.Member
	endpointEntry *streams.EndpointPartitions // the member's entry in the endpointTable; nil if it has to be computed
}

// endpointTable tells the members which instance to ask in an interactive query. A member reports the epoch of the
// table that it has, and gets the table again if that differs.
type endpointTable struct {
	epoch   int32
	entries []streams.EndpointPartitions
	stale   bool // refreshEndpoints must rebuild entries
}

func newStreamsGroup(base *group) *streamsGroup {
	g := &streamsGroup{holders: streams.Holders{}, validatedEpoch: notValidated}
	g.init(base, StreamsType, g)
	return g
}

// limits returns the group's timeouts and its maximum number of members.
func (g *streamsGroup) limits(im *meta.Image) (config.Heartbeats, int32) {
	return im.GroupConfig(g.id).Streams.Heartbeats, im.Config.Groups.StreamsMaxSize
}

func (g *streamsGroup) newMember() *streamsMember {
	m := &streamsMember{}
	m.TopologyEpoch = notValidated // until the member's first heartbeat is applied
	return m
}

// setTopology replaces the topology, and watches its topics, so that a change to one of them raises the group epoch. A nil
// topology removes the current one.
func (g *streamsGroup) setTopology(t *streams.Topology) {
	if g.topology != nil {
		g.watch(g.topology.Topics(), -1) // stop watching the old topics
	}
	g.topologyBytes = 0
	g.topology = t
	g.layout = nil
	if t != nil {
		g.topologyBytes = topologyBytes(t, appendTopology(newValue(), t))
		g.watch(t.Topics(), 1)
	}
}

// currentLayout returns the topology applied to the topics of im. The group must have a topology.
// The layout is computed again only if the partition count of one of its topics has changed.
func (g *streamsGroup) currentLayout(im *meta.Image) *streams.Layout {
	partitionsOf := func(name string) (count int32, exists bool) {
		return int32(partitionCount(im, name)), im.Topic(name) != nil
	}
	outdated := g.layout != nil && g.layoutVersion != im.Version && g.layout.Outdated(partitionsOf)
	if g.layout == nil || outdated {
		g.layout = g.topology.Configure(partitionsOf)
		if p := g.layout.Problem; p != nil {
			g.logInfo("the topics of a streams group are not ready", "reason", p.StatusDetail)
		}
		for _, m := range g.members { // the endpoint table lists partitions, which come from the layout
			g.endpointChanged(m)
		}
	}
	g.layoutVersion = im.Version
	return g.layout
}

// refreshStreams brings the group epoch and the target assignment up to date in a heartbeat, in place of
// heartbeatGroup.refresh. In a streams group the epoch also rises when the readiness of the topics or the assignor's
// settings change. If the target assignment has to wait, refreshStreams returns the reason as a status for the member.
func (g *streamsGroup) refreshStreams(im *meta.Image) *streams.Status {
	settings := assignorSettingsOf(&im.GroupConfig(g.id).Streams)
	validated := int32(notValidated)
	if g.currentLayout(im).Problem == nil {
		validated = g.topology.Epoch
	}
	if validated != g.validatedEpoch || settings != g.settings {
		g.validatedEpoch, g.settings = validated, settings
		g.invalidate() // makes refreshEpoch raise the group epoch
	}
	g.refreshEpoch(im)
	if g.sh.svc.opts.Now().Before(g.delayedUntil) {
		return streams.NewStatus(streams.AssignmentDelayed, "The assignment waits for the initial rebalance delay.")
	}
	g.refreshTarget(im)
	if g.assignmentEpoch < g.epoch {
		return streams.NewStatus(streams.AssignmentDelayed, "The assignment waits for the assignment interval.")
	}
	return nil
}

// computeTarget sets the target of each member, and marks the changed targets to be written.
func (g *streamsGroup) computeTarget(im *meta.Image) {
	sorted := g.sortedMembers()
	members := make([]*streams.Member, len(sorted))
	for i, m := range sorted {
		members[i] = &m.Member
	}
	targets := g.currentLayout(im).Assign(members, int(im.GroupConfig(g.id).Streams.StandbyReplicas))
	for i, target := range targets {
		// A member's first target is written even if it is empty.
		if m := sorted[i]; m.Target == nil || !target.SameRoles(m.Target) {
			m.Target = target
			g.markMember(m, targetPart)
		}
	}
}

// reconcile takes a member one step towards its target, and reports whether its assigned tasks have changed.
// owned has the tasks that the member's heartbeat reports.
func (g *streamsGroup) reconcile(m *streamsMember, owned streams.Lists) (changed bool) {
	if m.state == memberStable && m.epoch == g.assignmentEpoch {
		return false
	}
	before := m.Assigned()
	progress := g.holders.Reconcile(&m.Member, g.assignmentEpoch, owned)
	changed = !before.SameRoles(m.Assigned())
	if changed {
		g.endpointChanged(m)
	}
	// g.advance sets the member's epoch and state, and has its record written.
	switch progress {
	case streams.StillRevoking: // the member has yet to give up the tasks that an earlier response took away
	case streams.Revoking: // the member keeps its epoch until it has given up tasks
		g.advance(m, m.epoch, memberUnrevoked)
	case streams.Waiting: // the member waits for tasks that others hold
		alreadyWaiting := m.state == memberUnreleased && m.epoch == g.assignmentEpoch
		if changed || !alreadyWaiting {
			g.advance(m, g.assignmentEpoch, memberUnreleased)
		}
	case streams.Reached:
		g.advance(m, g.assignmentEpoch, memberStable)
	}
	return changed
}

// endpointChanged notes that the member's entry in the endpoint table, if it has one, is out of date.
func (g *streamsGroup) endpointChanged(m *streamsMember) {
	m.endpointEntry = nil
	g.endpoints.stale = g.endpoints.stale || m.Endpoint != nil
}

// refreshEndpoints brings the endpoint table up to date, and reports whether it was out of date.
func (g *streamsGroup) refreshEndpoints() bool {
	if !g.endpoints.stale {
		return false
	}
	entries := []streams.EndpointPartitions{} // a new slice, because responses share the old one
	for _, m := range g.sortedMembers() {
		if m.Endpoint == nil {
			continue
		}
		if m.endpointEntry == nil {
			m.endpointEntry = new(g.layout.PartitionsAt(*m.Endpoint, m.Assigned()))
		}
		entries = append(entries, *m.endpointEntry)
	}
	g.endpoints.entries = entries
	g.endpoints.stale = false
	return true
}

// removed releases the tasks of a member that has left the group.
func (g *streamsGroup) removed(m *streamsMember) {
	g.holders.Set(&m.Member, nil, nil) // no assigned tasks, and none to give up
	g.endpointChanged(m)
	if len(g.members) == 0 {
		g.shutdownBy = ""
		g.holders = streams.Holders{}
	}
}

func (g *streamsGroup) summary() summary {
	sum := g.heartbeatGroup.summary()
	if sum.state != Empty && g.validatedEpoch == notValidated {
		sum.state = NotReady
	}
	return sum
}

// subscribes reports whether the group has members and its topology reads the topic.
func (g *streamsGroup) subscribes(topic string) bool {
	_, reads := g.taskOf(topic, 0) // any partition would do
	return reads && len(g.members) > 0
}

// taskOf returns the task that reads a partition, or false if the group does not read the topic.
func (g *streamsGroup) taskOf(topic string, partition int32) (streams.Task, bool) {
	if g.topology == nil {
		return streams.Task{}, false
	}
	return g.topology.TaskOf(topic, partition)
}

// checkCommit returns the error that rejects a commit. A commit with an older member epoch is accepted for the partitions
// whose tasks have been active on the member since that epoch.
func (g *streamsGroup) checkCommit(c *commit) *kerr.Error {
	return g.checkMemberCommit(c, func(m *streamsMember, o commitOffset) (int32, bool) {
		if task, ok := g.taskOf(o.topicPartition.topic, o.partition); ok {
			return m.ActiveSince(task)
		}
		return 0, false
	})
}

// resume starts the timers after the group has been loaded from the log, and gives the endpoint table a random epoch.
//
// The table is not stored, but the members still have the previous coordinator's table and report its epoch. If the epoch
// restarted at 0, it could soon equal the reported one, and those members would not get the new table.
func (g *streamsGroup) resume() {
	g.heartbeatGroup.resume()
	g.endpoints.epoch = rand.Int32N(1 << 30) // leaves room to count up within an int32
}
