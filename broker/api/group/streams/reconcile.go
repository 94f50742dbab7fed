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

// Holders records which members of a group may be running each task: those that are assigned the task, and those that are
// still giving it up. Reconcile consults it so that a task is never active on two members, and never runs twice in one
// process.
type Holders map[Task][]holding

// holding says that a member may be running a task, and in which role.
type holding struct {
	member *Member
	role   Role
}

// Set replaces the tasks that m is assigned and those that it is giving up. Passing nil for both releases all its tasks.
func (hs Holders) Set(m *Member, assigned, revoking Tasks) {
	for _, tasks := range []Tasks{m.assigned, m.revoking} {
		for t := range tasks {
			hs[t] = slices.DeleteFunc(hs[t], func(h holding) bool { return h.member == m })
			if len(hs[t]) == 0 {
				delete(hs, t)
			}
		}
	}
	m.assigned, m.revoking = assigned, revoking
	for _, tasks := range []Tasks{assigned, revoking} {
		for t, grant := range tasks {
			hs[t] = append(hs[t], holding{m, grant.Role})
		}
	}
}

// mustWait reports whether another member has to give up the task before m can run it in the given role. That is so if:
//   - another member of the same process holds the task in any role, or
//   - role is Active, and another member holds the task as an active task.
func (hs Holders) mustWait(m *Member, t Task, role Role) bool {
	return slices.ContainsFunc(hs[t], func(h holding) bool {
		if h.member == m {
			return false
		}
		sameProcess := h.member.ProcessID == m.ProcessID
		bothActive := role == Active && h.role == Active
		return sameProcess || bothActive
	})
}

// Reconcile takes a member one step towards its target, which has the given epoch. owned holds the tasks that the member
// reports in its heartbeat. The member first gives up tasks, and then gets each new task as soon as it is free.
//
// If only the member's role for a task changes, the task is never taken away in between, so its state store stays open.
func (hs Holders) Reconcile(m *Member, epoch int32, owned Lists) Progress {
	// An earlier revocation must be confirmed first. released reports whether the heartbeat shows that the tasks are gone.
	if len(m.revoking) > 0 && !owned.released(m.revoking, m.assigned) {
		return StillRevoking
	}
	// Revoke what the target does not include, unless the heartbeat shows that the member does not run it anyway.
	assigned, revoking := m.assigned.split(m.Target)
	if len(revoking) > 0 && !owned.released(revoking, assigned) {
		hs.Set(m, assigned, revoking)
		return Revoking
	}
	// Nothing is left to give up. Add the tasks of the target that no other member blocks.
	progress := Reached
	for t, want := range m.Target {
		switch {
		case assigned.has(t, want.Role): // the member has it already
		case hs.mustWait(m, t, want.Role):
			progress = Waiting
		case want.Role == Active:
			assigned[t] = Grant{Role: Active, Epoch: epoch}
		default:
			assigned[t] = want
		}
	}
	hs.Set(m, assigned, nil)
	return progress
}

// split divides a member's tasks into those that it keeps on the way to target and those that it has to give up. An active
// task that becomes a standby task is in both: it is revoked as active, and kept as standby.
func (ts Tasks) split(target Tasks) (kept, revoked Tasks) {
	kept, revoked = Tasks{}, Tasks{}
	for t, held := range ts {
		want, ok := target[t]
		switch {
		case !ok:
			revoked[t] = held
		case want.Role == Active:
			kept[t] = held // the member keeps its present role until Reconcile finds the active role free
		default: // the member takes a role other than Active at once
			kept[t] = want
			if held.Role == Active {
				revoked[t] = held
			}
		}
	}
	return kept, revoked
}

// Suspend is called when a static member leaves in order to restart. The member keeps its assigned tasks. It has stopped,
// so the tasks that it was giving up are released. The kept tasks get epoch 0, because the member rejoins with that epoch.
func (hs Holders) Suspend(m *Member) {
	assigned := Tasks{}
	for t, grant := range m.assigned {
		assigned[t] = Grant{Role: grant.Role}
	}
	hs.Set(m, assigned, nil)
}
