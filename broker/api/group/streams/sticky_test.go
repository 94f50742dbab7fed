package streams

import (
	"fmt"
	"slices"
	"testing"

	"pgregory.net/rapid"
)

// readyLayout has the given numbers of stateless tasks (subtopology 0) and stateful tasks (subtopology 1).
func readyLayout(stateless, stateful int32) *Layout {
	return NewTopology(0, rekeyAndJoin()).Configure(topicSizes{"clicks": stateless, "users": stateful, "rekeyed": stateful, "store": stateful}.count)
}

// inProcesses returns one member for each letter, which is its process ID.
func inProcesses(letters string) (members []*Member) {
	for _, p := range letters {
		members = append(members, &Member{Instance: Instance{ProcessID: string(p)}})
	}
	return members
}

func holdingTasks(members []*Member, tasks []Tasks) []*Member {
	for i := range tasks {
		members[i].assigned = tasks[i]
	}
	return members
}

func activeOn(targets []Tasks, t Task) int {
	return slices.IndexFunc(targets, func(ts Tasks) bool { return ts.has(t, Active) })
}

func TestAssignmentsAreCompleteBalancedAndStable(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		l := readyLayout(rapid.Int32Range(1, 20).Draw(t, "stateless"), rapid.Int32Range(1, 20).Draw(t, "stateful"))
		all, stateful := l.listTasks()
		var targets []Tasks
		for range 3 {
			letters, replicas := rapid.StringMatching("[a-d]{1,8}").Draw(t, "processes"), rapid.IntRange(0, 3).Draw(t, "replicas")
			members := holdingTasks(inProcesses(letters), targets[:min(len(targets), len(letters))])
			targets = l.Assign(members, replicas)
			processes, actives, runs := map[string]bool{}, make([]int, len(members)), map[Task][NumRoles]int{}
			for i, m := range members {
				processes[m.ProcessID] = true
				for task, g := range targets[i] {
					for j := range i {
						if _, twice := targets[j][task]; twice && members[j].ProcessID == m.ProcessID {
							t.Fatalf("process %s has %v twice", m.ProcessID, task)
						}
					}
					counts := runs[task]
					counts[g.Role]++
					runs[task] = counts
					if g.Role == Active {
						actives[i]++
					}
				}
			}
			if slices.Max(actives)-slices.Min(actives) > 1 {
				t.Fatalf("numbers of active tasks: %v", actives)
			}
			again := l.Assign(holdingTasks(members, targets), replicas)
			for _, task := range all {
				want := [NumRoles]int{Active: 1}
				if slices.Contains(stateful, task) {
					want[Standby] = min(replicas, len(processes)-1)
				}
				if runs[task] != want {
					t.Fatalf("%v has the roles %v, want %v", task, runs[task], want)
				}
				if activeOn(again, task) != activeOn(targets, task) {
					t.Fatalf("%v moved although nothing changed", task)
				}
			}
		}
	})
}

func TestANewMemberTakesOnlyItsShareOfEachSubtopology(t *testing.T) {
	l := readyLayout(6, 6)
	before := l.Assign(inProcesses("ab"), 0)
	after := l.Assign(holdingTasks(inProcesses("abc"), before), 0)
	for i, tasks := range after {
		if list := tasks.List(Active); len(list) != 2 || len(list[0].Partitions) != 2 || len(list[1].Partitions) != 2 {
			t.Errorf("member %d has %v", i, list)
		}
		for task := range tasks {
			if i < 2 && activeOn(before, task) != i {
				t.Errorf("%v moved between the old members", task)
			}
		}
	}
}

func TestStandbyTasksTakeOverFromALostMember(t *testing.T) {
	l := readyLayout(6, 6)
	before := l.Assign(inProcesses("abc"), 1)
	after := l.Assign(holdingTasks(inProcesses("ab"), before[:2]), 1)
	for p := range int32(6) {
		task := Task{"1", p}
		if _, hadState := before[activeOn(after, task)][task]; !hadState {
			t.Errorf("%v went to a member without its state: before %v, after %v", task, before, after)
		}
	}
}

func TestATaskGoesToTheMostRecentStateOnDisk(t *testing.T) {
	members, task := inProcesses("abc"), Task{"1", 0}
	members[1].Offsets, members[2].Offsets = map[Task]int64{task: 10}, map[Task]int64{task: 20}
	if got := activeOn(readyLayout(3, 3).Assign(members, 0), task); got != 2 {
		t.Errorf("the task went to member %d", got)
	}
}

func BenchmarkAssign(b *testing.B) {
	l, members := readyLayout(maxTasks/2, maxTasks/2), make([]*Member, 1000)
	for i := range members {
		members[i] = &Member{Instance: Instance{ProcessID: fmt.Sprint(i / 4)}}
	}
	for b.Loop() {
		holdingTasks(members, l.Assign(members, 2))
	}
}
