package streams

import (
	"cmp"
	"container/heap"
	"slices"
)

// AssignorName is the name of the only assignor.
const AssignorName = "sticky"

// Assign returns the target assignment of each member. In order of priority:
//
//  1. Every task is active on one member, and the members' numbers of active tasks differ by at most one.
//  2. A stateful task has standbyReplicas standby tasks if there are enough processes. No process has a task twice,
//     because the members of a process share a state directory.
//  3. A task stays with its member, or else goes to a process that has a copy of its state.
//
// Ties go to the member that comes first in members. If Layout.Problem is set, for example because an internal topic is
// missing, no member gets a task.
func (l *Layout) Assign(members []*Member, standbyReplicas int) []Tasks {
	a := newAssignor(members)
	if len(members) > 0 {
		all, stateful := l.listTasks()
		a.assignActive(all)
		// A process has a task only once, and one process has the active task. So a task can have at most one standby on
		// each of the other processes.
		a.assignStandby(stateful, min(standbyReplicas, len(a.processes)-1), len(all))
	}
	targets := make([]Tasks, len(members))
	for i, m := range a.members {
		targets[i] = m.target
	}
	return targets
}

// CountTasks returns how many tasks Assign gives out if each stateful task gets standbyReplicas standby tasks.
func (l *Layout) CountTasks(standbyReplicas int) (total int64) {
	for id, n := range l.taskCounts {
		total += int64(n)
		if len(l.Topology.byID[id].StateChangelogTopics) > 0 {
			total += int64(n) * int64(standbyReplicas)
		}
	}
	return total
}

// listTasks returns all tasks and the stateful ones, which are those with a changelog topic. Both lists are ordered by
// partition and then by subtopology, so that the subtopologies alternate. A member that has too many tasks keeps the first
// ones in this order, and so keeps tasks of several subtopologies instead of all tasks of one.
func (l *Layout) listTasks() (all, stateful []Task) {
	for id, n := range l.taskCounts {
		for p := range n {
			all = append(all, Task{id, p})
		}
	}
	slices.SortFunc(all, func(a, b Task) int { return cmp.Or(cmp.Compare(a.Partition, b.Partition), compareTasks(a, b)) })
	for _, t := range all {
		if len(l.Topology.byID[t.Subtopology].StateChangelogTopics) > 0 {
			stateful = append(stateful, t)
		}
	}
	return all, stateful
}

// assignor is the state of one call of Assign.
type assignor struct {
	members   []*assignee
	processes []*process
	copies    map[Task][]stateCopy // the most up-to-date first: by role, and then by highest offset
	quota     quota
}

// assignee is a member together with the target that it has been given so far.
type assignee struct {
	index   int // in process.members
	process *process
	target  Tasks
}

// process is an instance of the application. Its members are its stream threads.
type process struct {
	index       int // in assignor.processes
	members     []*assignee
	leastLoaded *assignee     // the first member with the fewest tasks
	tasks       map[Task]bool // in the targets of all its members
}

// stateCopy is a member that runs a task, or that has the task's state on disk.
type stateCopy struct {
	member *assignee
	role   Role  // how the member runs the task; NumRoles, which sorts last, if it only has the state
	offset int64 // the task offset from Member.Offsets; a higher offset means more recent state
}

// quota keeps the members balanced. For example, with 11 tasks and 4 members, tasksPerMember is 2 and extraTasks starts at 3.
type quota struct {
	tasksPerMember int // the number of tasks that every member may have
	extraTasks     int // the number of members that may still get one task more than tasksPerMember
}

// newAssignor groups the members by process, and finds the copies of each task's state.
func newAssignor(members []*Member) *assignor {
	a := &assignor{copies: map[Task][]stateCopy{}}
	byID := map[string]*process{}
	for _, member := range members {
		m := &assignee{process: byID[member.ProcessID], target: Tasks{}}
		if m.process == nil {
			m.process = &process{index: len(a.processes), leastLoaded: m, tasks: map[Task]bool{}}
			byID[member.ProcessID] = m.process
			a.processes = append(a.processes, m.process)
		}
		m.index = len(m.process.members)
		m.process.members = append(m.process.members, m)
		a.members = append(a.members, m)
		// The member has the state of the tasks that it runs, and of any other task for which it reports an offset.
		for t, g := range member.assigned {
			a.copies[t] = append(a.copies[t], stateCopy{member: m, role: g.Role, offset: member.Offsets[t]})
		}
		for t, offset := range member.Offsets {
			if _, runs := member.assigned[t]; !runs {
				a.copies[t] = append(a.copies[t], stateCopy{member: m, role: NumRoles, offset: offset})
			}
		}
	}
	for _, copies := range a.copies {
		slices.SortStableFunc(copies, func(a, b stateCopy) int {
			return cmp.Or(cmp.Compare(a.role, b.role), cmp.Compare(b.offset, a.offset))
		})
	}
	return a
}

// assignActive gives out the active tasks in three passes, as far as the quota allows. First, a task stays with its active
// member. Second, it goes to a process with a copy of its state. The rest goes to the least loaded members.
func (a *assignor) assignActive(tasks []Task) {
	a.setQuota(len(tasks))
	var leftAfterFirstPass, leftAfterSecondPass []Task
	for _, t := range tasks {
		if !a.offerToActiveMember(t) {
			leftAfterFirstPass = append(leftAfterFirstPass, t)
		}
	}
	for _, t := range leftAfterFirstPass {
		if !a.offerToCopies(t, Active) {
			leftAfterSecondPass = append(leftAfterSecondPass, t)
		}
	}
	a.spread(leftAfterSecondPass, Active)
}

// assignStandby gives out the standby tasks of the stateful tasks, preferably to processes with a copy of the state. The quota
// counts active and standby tasks together, so it includes the numActive active tasks that were already given out.
func (a *assignor) assignStandby(stateful []Task, standbysPerTask, numActive int) {
	a.setQuota(numActive + len(stateful)*standbysPerTask)
	var unassigned []Task
	for range standbysPerTask {
		for _, t := range stateful {
			if !a.offerToCopies(t, Standby) {
				unassigned = append(unassigned, t)
			}
		}
	}
	a.spread(unassigned, Standby)
}

// setQuota sets the quota for a total number of tasks, which includes the tasks that the members have already been given.
func (a *assignor) setQuota(total int) {
	a.quota = quota{tasksPerMember: total / len(a.members), extraTasks: total % len(a.members)}
	for _, m := range a.members {
		if len(m.target) > a.quota.tasksPerMember {
			a.quota.extraTasks--
		}
	}
}

// offer gives a task to a member if the quota allows it and the member's process does not have the task. It reports
// whether the member got the task.
func (a *assignor) offer(m *assignee, t Task, role Role) bool {
	n := len(m.target)
	atLimit := n > a.quota.tasksPerMember || n == a.quota.tasksPerMember && a.quota.extraTasks <= 0
	if m.process.tasks[t] || atLimit {
		return false
	}
	if n == a.quota.tasksPerMember { // the member gets one task more than tasksPerMember
		a.quota.extraTasks--
	}
	m.add(t, role)
	return true
}

// offerToActiveMember offers a task to the member on which it is active now, if any. It reports whether that member got it.
func (a *assignor) offerToActiveMember(t Task) bool {
	copies := a.copies[t] // the copy of an active member sorts first
	if len(copies) == 0 || copies[0].role != Active {
		return false
	}
	return a.offer(copies[0].member, t, Active)
}

// offerToCopies offers a task to each member that has its state, and after each to the least loaded member of the same
// process, which shares the state directory. It stops at the first member that takes the task, and reports whether one did.
func (a *assignor) offerToCopies(t Task, role Role) bool {
	for _, c := range a.copies[t] {
		if a.offer(c.member, t, role) || a.offer(c.member.process.leastLoaded, t, role) {
			return true
		}
	}
	return false
}

// spread gives each task to the member with the fewest tasks whose process does not have it. It handles the tasks in
// the order of their subtopologies, so that the tasks of each subtopology are divided evenly.
func (a *assignor) spread(tasks []Task, role Role) {
	slices.SortFunc(tasks, compareTasks)
	queue := byLoad(slices.Clone(a.processes))
	heap.Init(&queue)
	for _, t := range tasks {
		// Set aside the processes that have the task. One process always remains, because Assign bounds the standby tasks.
		var skipped []any
		for queue[0].tasks[t] {
			skipped = append(skipped, heap.Pop(&queue))
		}
		queue[0].leastLoaded.add(t, role)
		heap.Fix(&queue, 0)
		for _, p := range skipped {
			heap.Push(&queue, p)
		}
	}
}

// add puts a task into the target of m, and keeps process.leastLoaded up to date.
func (m *assignee) add(t Task, role Role) {
	p := m.process
	m.target[t] = Grant{Role: role}
	p.tasks[t] = true
	if m != p.leastLoaded {
		return
	}
	// Before this task, m was the first member with the fewest tasks. Only a later member can still have that few. If
	// none has, the minimum has risen, and all members are searched.
	for _, next := range p.members[m.index+1:] {
		if len(next.target) < len(m.target) {
			p.leastLoaded = next
			return
		}
	}
	p.leastLoaded = slices.MinFunc(p.members, func(a, b *assignee) int { return len(a.target) - len(b.target) })
}

// byLoad is a heap of processes, ordered by the number of tasks of their least loaded member and then by tasks per member.
type byLoad []*process

func (h byLoad) Len() int      { return len(h) }
func (h byLoad) Swap(i, j int) { h[i], h[j] = h[j], h[i] }
func (h *byLoad) Push(p any)   { *h = append(*h, p.(*process)) }

func (h byLoad) Less(i, j int) bool {
	a, b := h[i], h[j]
	byLeastLoaded := len(a.leastLoaded.target) - len(b.leastLoaded.target)
	byTasksPerMember := len(a.tasks)*len(b.members) - len(b.tasks)*len(a.members) // multiplied out to avoid a division
	return cmp.Or(byLeastLoaded, byTasksPerMember, a.index-b.index) < 0
}

func (h *byLoad) Pop() any {
	last := (*h)[len(*h)-1]
	*h = (*h)[:len(*h)-1]
	return last
}
