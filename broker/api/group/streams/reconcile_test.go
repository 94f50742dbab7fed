package streams

import (
	"testing"

	"pgregory.net/rapid"
)

func listsOf(ts Tasks) Lists { return Lists{ts.List(Active), ts.List(Standby), ts.List(Warmup)} }

// A simulatedMember is the coordinator's state of a member, and the tasks that the client runs.
type simulatedMember struct {
	Member
	running Tasks
}

// Members join, leave, send heartbeats and apply their assignments in any order.
func TestNoTaskRunsTwiceAndEveryMemberReachesItsTarget(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		l, holders, epoch := readyLayout(3, 4), Holders{}, int32(1)
		var members []*simulatedMember
		assign := func() {
			var candidates []*Member
			for _, m := range members {
				candidates = append(candidates, &m.Member)
			}
			epoch++
			for i, target := range l.Assign(candidates, rapid.IntRange(0, 2).Draw(t, "replicas")) {
				members[i].Target = target
			}
		}
		heartbeat := func(m *simulatedMember, owned Lists) Progress { return holders.Reconcile(&m.Member, epoch, owned) }
		pick := func(t *rapid.T) int { return rapid.IntRange(0, len(members)-1).Draw(t, "member") }
		join := func(t *rapid.T) {
			m := &simulatedMember{}
			m.ProcessID, members = rapid.StringMatching("[a-c]").Draw(t, "process"), append(members, m)
			assign()
		}
		join(t)
		t.Repeat(map[string]func(*rapid.T){
			"join": join,
			"leave": func(t *rapid.T) {
				i := pick(t)
				if len(members) > 1 {
					holders.Set(&members[i].Member, nil, nil)
					members = append(members[:i], members[i+1:]...)
					assign()
				}
			},
			"heartbeat": func(t *rapid.T) { heartbeat(members[pick(t)], Lists{}) },
			"report":    func(t *rapid.T) { m := members[pick(t)]; heartbeat(m, listsOf(m.running)) },
			"apply":     func(t *rapid.T) { m := members[pick(t)]; m.running = m.assigned },
			"":          func(t *rapid.T) { checkExclusive(t, members) },
		})
		for range 4 {
			for _, m := range members {
				heartbeat(m, listsOf(m.running))
				m.running = m.assigned
				checkExclusive(t, members)
			}
		}
		for _, m := range members {
			if heartbeat(m, Lists{}) != Reached || !m.running.SameRoles(m.Target) {
				t.Fatalf("member %+v has not reached its target", m)
			}
		}
	})
}

func checkExclusive(t *rapid.T, members []*simulatedMember) {
	for i, a := range members {
		for _, b := range members[:i] {
			for task, g := range a.running {
				if other, ok := b.running[task]; ok && (a.ProcessID == b.ProcessID || g.Role == Active && other.Role == Active) {
					t.Fatalf("%v runs on %+v and on %+v", task, a, b)
				}
			}
		}
	}
}
