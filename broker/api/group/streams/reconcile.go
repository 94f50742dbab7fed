package streams

import "slices"

// Progress is the result of one step of a member towards its target assignment.
type Progress int8

const (
	StillRevoking Progress = iota // the member has yet to confirm the last revocation; nothing has changed
	Revoking                      // the member has to give up tasks before it gets the target's epoch
	Waiting                       // the member has the target's epoch, and waits for tasks that others hold
	Reached                       // the member has its target
)

// Holders records which members of a group may be running each task.
type Holders map[Task][]holding

type holding struct {
	member *Member
	role   Role
}

// Set replaces the current assignment of a member. Setting it to nil releases the member's tasks.
func (hs Holders) Set(m *Member, assigned, revoking Tasks) {
	for _, tasks := range []Tasks{m.assigned, m.revoking} {
		for t := range tasks {
			if hs[t] = slices.DeleteFunc(hs[t], func(h holding) bool { return h.member == m }); len(hs[t]) == 0 {
				delete(hs, t)
			}
		}
	}
	m.assigned, m.revoking = assigned, revoking
	for _, tasks := range []Tasks{assigned, revoking} {
		for t, g := range tasks {
			hs[t] = append(hs[t], holding{m, g.Role})
		}
	}
}

// prevent reports whether another member has to give up a task before m can run it in a role. A task has one active
// member, and runs only once in a process.
func (hs Holders) prevent(m *Member, t Task, role Role) bool {
	return slices.ContainsFunc(hs[t], func(h holding) bool {
		return h.member != m && (h.member.ProcessID == m.ProcessID || role == Active && h.role == Active)
	})
}

// Reconcile takes a member one step towards its target, which has the given epoch. The member first gives up tasks, and
// then gets each new task as soon as it is free.
//
// A member whose role for a task changes always has the task in one of the roles, so that it keeps the state open.
func (hs Holders) Reconcile(m *Member, epoch int32, owned Lists) Progress {
	if len(m.revoking) > 0 && !owned.released(m.revoking, m.assigned) {
		return StillRevoking
	}
	assigned, revoking := m.assigned.split(m.Target)
	if len(revoking) > 0 && !owned.released(revoking, assigned) {
		hs.Set(m, assigned, revoking)
		return Revoking
	}
	progress := Reached
	for t, want := range m.Target {
		switch {
		case assigned.has(t, want.Role):
		case hs.prevent(m, t, want.Role):
			progress = Waiting
		case want.Role == Active:
			assigned[t] = Grant{Active, epoch}
		default:
			assigned[t] = want
		}
	}
	hs.Set(m, assigned, nil)
	return progress
}

// split divides a member's tasks into those that it keeps on the way to target and those that it has to give up. A
// demoted active task is in both.
func (ts Tasks) split(target Tasks) (kept, revoked Tasks) {
	kept, revoked = Tasks{}, Tasks{}
	for t, held := range ts {
		want, ok := target[t]
		switch {
		case !ok:
			revoked[t] = held
		case want.Role == Active:
			kept[t] = held
		default:
			kept[t] = want
			if held.Role == Active {
				revoked[t] = held
			}
		}
	}
	return kept, revoked
}

// Suspend prepares a static member for its restart. It keeps its tasks, and has stopped those that it was revoking. The
// tasks get epoch 0, because the member starts again from that epoch.
func (hs Holders) Suspend(m *Member) {
	assigned := Tasks{}
	for t, g := range m.assigned {
		assigned[t] = Grant{Role: g.Role}
	}
	hs.Set(m, assigned, nil)
}
