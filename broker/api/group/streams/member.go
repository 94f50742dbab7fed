package streams

import (
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// Member holds the tasks of a member, which is one stream thread.
type Member struct {
	Instance
	Target Tasks // the target assignment, from Layout.Assign
	// Offsets says how much of each task's changelogs the member has applied to the state on its disk. EndOffsets says
	// where those changelogs end.
	Offsets, EndOffsets Offsets

	assigned, revoking Tasks // changed only by Holders.Set
}

// Assigned returns the tasks that the member may run.
func (m *Member) Assigned() Tasks { return m.assigned }

// Revoking returns the tasks that the member has been told to give up, and has not yet reported as given up.
func (m *Member) Revoking() Tasks { return m.revoking }

// ActiveSince returns the epoch in which the member got t as an active task. ok is false unless t is an active task that
// the member is assigned or is still giving up.
func (m *Member) ActiveSince(t Task) (epoch int32, ok bool) {
	if m.assigned.has(t, Active) {
		return m.assigned[t].Epoch, true
	}
	return m.revoking[t].Epoch, m.revoking.has(t, Active)
}

// Instance is what a member says about the process of the application in which it runs.
type Instance struct {
	TopologyEpoch int32
	ProcessID     string
	Endpoint      *kmsg.Endpoint    // for interactive queries; may be nil
	Tags          map[string]string // replaced, never modified, so copies of an Instance may share it
}

// Updated returns the instance with the changes in a heartbeat applied. A heartbeat leaves out the fields that are unchanged.
func (in Instance) Updated(req *kmsg.StreamsGroupHeartbeatRequest) Instance {
	if req.Topology != nil { // only a joining member sends it
		in.TopologyEpoch = req.Topology.Epoch
		in.Endpoint = nil // a member that joins without an endpoint has none
	}
	if req.ProcessID != nil {
		in.ProcessID = *req.ProcessID
	}
	if e := req.UserEndpoint; e != nil {
		in.Endpoint = &kmsg.Endpoint{Host: e.Host, Port: e.Port}
	}
	if req.ClientTags != nil {
		in.Tags = map[string]string{}
		for _, tag := range req.ClientTags {
			in.Tags[tag.Key] = tag.Value
		}
	}
	return in
}

// SameEndpoint reports whether both instances have the same endpoint, or none.
func (in Instance) SameEndpoint(other Instance) bool {
	a, b := in.Endpoint, other.Endpoint
	if a == nil || b == nil {
		return a == b
	}
	return a.Host == b.Host && a.Port == b.Port
}

// SameForAssignor reports whether the instances are equal apart from their endpoints.
func (in Instance) SameForAssignor(other Instance) bool {
	return in.TopologyEpoch == other.TopologyEpoch && in.ProcessID == other.ProcessID && maps.Equal(in.Tags, other.Tags)
}

// Offsets holds a sum of changelog offsets for each task. Members report them in heartbeats, and they are kept only in
// memory.
type Offsets map[Task]int64

// UpdatedOffsets returns the reported offsets, or old if the heartbeat left them out. It drops subtopologies that the
// topology does not have, which a state directory may still hold from an earlier version of the application.
func (t *Topology) UpdatedOffsets(old Offsets, reported []kmsg.TaskOffset) Offsets {
	if reported == nil {
		return old
	}
	offsets := Offsets{}
	for _, o := range reported[:min(len(reported), maxTasks)] { // a group never has more than maxTasks tasks
		if s := t.byID[o.SubtopologyID]; s != nil {
			offsets[Task{s.SubtopologyID, o.Partition}] = o.Offset
		}
	}
	return offsets
}

// List returns the offsets in the order of their tasks.
func (os Offsets) List() (list []kmsg.TaskOffset) {
	for _, t := range slices.SortedFunc(maps.Keys(os), compareTasks) {
		list = append(list, kmsg.TaskOffset{SubtopologyID: t.Subtopology, Partition: t.Partition, Offset: os[t]})
	}
	return list
}
