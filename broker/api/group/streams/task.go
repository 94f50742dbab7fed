package streams

import (
	"cmp"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// Task is the unit of work of an application: one partition number of the source topics of one subtopology.
type Task struct {
	Subtopology string
	Partition   int32
}

func compareTasks(a, b Task) int {
	return cmp.Or(cmp.Compare(a.Subtopology, b.Subtopology), cmp.Compare(a.Partition, b.Partition))
}

// Role is the way in which a member runs a task.
type Role int8

// The roles, in the order in which requests and records list them.
const (
	Active  Role = iota // processes the task's input
	Standby             // keeps a copy of the task's state
	Warmup              // keeps a temporary copy; the protocol defines this role, but the assignor never uses it

	NumRoles // the number of roles
)

// Grant says how a member holds a task.
type Grant struct {
	Role Role
	// Epoch is the member epoch at which the member received an active task. It is 0 for other roles and in a target assignment.
	Epoch int32
}

// Tasks is a set of tasks of one member. It is not modified once it is part of a member's state.
type Tasks map[Task]Grant

// Lists holds the tasks that a member reports in a heartbeat as the ones that it runs, indexed by Role. A heartbeat either
// has all three lists, or leaves all of them nil because they are unchanged.
type Lists [NumRoles][]kmsg.TaskIDs

// SameRoles reports whether both sets have the same tasks in the same roles.
func (ts Tasks) SameRoles(other Tasks) bool {
	return maps.EqualFunc(ts, other, func(a, b Grant) bool { return a.Role == b.Role })
}

// List returns the tasks with the given role, sorted and grouped by subtopology. The result is never nil, which would mean
// "unchanged" to a client.
func (ts Tasks) List(role Role) []kmsg.TaskIDs {
	list := []kmsg.TaskIDs{}
	for _, t := range slices.SortedFunc(maps.Keys(ts), compareTasks) {
		if ts[t].Role != role {
			continue
		}
		if len(list) == 0 || list[len(list)-1].SubtopologyID != t.Subtopology {
			list = append(list, kmsg.TaskIDs{SubtopologyID: t.Subtopology})
		}
		last := &list[len(list)-1]
		last.Partitions = append(last.Partitions, t.Partition)
	}
	return list
}

// Describe returns the tasks as StreamsGroupDescribe shows them.
func (ts Tasks) Describe() kmsg.StreamsAssignment {
	return kmsg.StreamsAssignment{ActiveTasks: ts.List(Active), StandbyTasks: ts.List(Standby), WarmupTasks: ts.List(Warmup)}
}

func (ts Tasks) has(t Task, role Role) bool {
	g, ok := ts[t]
	return ok && g.Role == role
}

// OwnedBy returns the tasks that a member reports in a heartbeat.
func OwnedBy(req *kmsg.StreamsGroupHeartbeatRequest) Lists {
	return Lists{req.ActiveTasks, req.StandbyTasks, req.WarmupTasks}
}

// reported is false if the heartbeat left the lists out because they are unchanged.
func (l Lists) reported() bool { return l[Active] != nil }

// all yields each reported task with its role.
func (l Lists) all(yield func(Task, Role) bool) {
	for role, list := range l {
		for _, ids := range list {
			for _, p := range ids.Partitions {
				if !yield(Task{ids.SubtopologyID, p}, Role(role)) {
					return
				}
			}
		}
	}
}

// Within reports whether every reported task is in ts, in the same role. It is false if the heartbeat left the lists out.
func (l Lists) Within(ts Tasks) bool {
	for t, role := range l.all {
		if !ts.has(t, role) {
			return false
		}
	}
	return l.reported()
}

// Differ reports whether the reported tasks and their roles differ from ts. It is false if the heartbeat left the lists
// out.
func (l Lists) Differ(ts Tasks) bool {
	n := 0
	for range l.all {
		n++
	}
	return l.reported() && (n != len(ts) || !l.Within(ts))
}

// released reports whether the heartbeat shows that the member has given up the tasks in revoked. kept has the tasks that
// stay assigned to the member. released is false if the heartbeat left the lists out.
//
// A revoked task that is also in kept only changes its role, and must be gone from the list of the revoked role. Any other
// revoked task must be gone from every list, because the member may still run it in a role that it had earlier.
func (l Lists) released(revoked, kept Tasks) bool {
	for t, role := range l.all {
		old, isRevoked := revoked[t]
		if !isRevoked {
			continue
		}
		if _, onlyChangesRole := kept[t]; onlyChangesRole && role != old.Role {
			continue
		}
		return false
	}
	return l.reported()
}
