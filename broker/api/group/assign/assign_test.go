package assign

import (
	"fmt"
	"slices"
	"testing"

	"pgregory.net/rapid"
)

var rackNames = []string{"", "a", "b", "c"}

// scenario is a group that changes at random.
type scenario struct {
	members            []Member
	topics             []Topic
	sameTopics, racked bool
	joined             int
}

// forEachChange runs an assignor after each change of a random group, and checks what all assignors promise.
func forEachChange(t *testing.T, assignor Func, check func(*rapid.T, *scenario, []Assignment)) {
	rapid.Check(t, func(t *rapid.T) {
		s := &scenario{sameTopics: rapid.Bool().Draw(t, "same topics"), racked: rapid.Bool().Draw(t, "racks")}
		for range 6 {
			s.change(t)
			got := assignor(s.members, s.topics)
			s.checkCoverage(t, got)
			check(t, s, got)

			members, topics := slices.Clone(s.members), slices.Clone(s.topics)
			slices.Reverse(members)
			slices.Reverse(topics)
			reversed := assignor(members, topics)
			slices.Reverse(reversed)
			if !slices.EqualFunc(got, reversed, Assignment.Equal) {
				t.Fatalf("the order of the input changes %v to %v", got, reversed)
			}
			for i := range s.members {
				s.members[i].Current = got[i]
			}
			if again := assignor(s.members, s.topics); !slices.EqualFunc(got, again, Assignment.Equal) {
				t.Fatalf("a second run changes %v to %v", got, again)
			}
		}
	})
}

func (s *scenario) change(t *rapid.T) {
	sometimes := func(what string) bool { return rapid.IntRange(0, 4).Draw(t, what) == 4 }
	rack := rapid.SampledFrom(rackNames)
	s.topics = slices.DeleteFunc(s.topics, func(topic Topic) bool { return sometimes("delete topic") })
	for id := range byte(4) {
		if slices.ContainsFunc(s.topics, func(topic Topic) bool { return topic.ID[0] == id }) || sometimes("no topic") {
			continue
		}
		topic := Topic{ID: TopicID{id}, Partitions: rapid.Int32Range(1, 12).Draw(t, "partitions")}
		if s.racked {
			topic.Racks = rapid.SliceOfN(rapid.SliceOfN(rack, 1, 2), int(topic.Partitions), int(topic.Partitions)).Draw(t, "replicas")
		}
		s.topics = append(s.topics, topic)
	}
	s.members = slices.DeleteFunc(s.members, func(Member) bool { return sometimes("leave") })
	for range rapid.IntRange(0, 8).Draw(t, "joins") {
		s.joined++
		s.members = append(s.members, Member{ID: fmt.Sprint("m", s.joined), Rack: rack.Draw(t, "rack"), Topics: []TopicID{{0}, {1}, {2}, {3}}})
	}
	for i := range s.members {
		if !s.sameTopics && rapid.Bool().Draw(t, "subscribe") {
			s.members[i].Topics = rapid.SliceOfN(rapid.SampledFrom([]TopicID{{0}, {1}, {2}, {3}}), 0, 4).Draw(t, "topics")
		}
	}
}

// eachPartition calls f with the members to which a partition is assigned.
func (s *scenario) eachPartition(got []Assignment, f func(topic Topic, number int32, owners []int)) {
	for _, topic := range s.topics {
		for number := range topic.Partitions {
			var owners []int
			for i, a := range got {
				if slices.Contains(a[topic.ID], number) {
					owners = append(owners, i)
				}
			}
			f(topic, number, owners)
		}
	}
}

func (s *scenario) subscribers(topic TopicID) (members []int) {
	for i, m := range s.members {
		if slices.Contains(m.Topics, topic) {
			members = append(members, i)
		}
	}
	return members
}

func (s *scenario) checkCoverage(t *rapid.T, got []Assignment) {
	unexplained := size(got...)
	s.eachPartition(got, func(topic Topic, number int32, owners []int) {
		unexplained -= len(owners)
		subscribers := s.subscribers(topic.ID)
		if len(owners) == 0 && len(subscribers) > 0 || slices.ContainsFunc(owners, func(i int) bool { return !slices.Contains(subscribers, i) }) {
			t.Fatalf("partition %d-%d has the owners %v and the subscribers %v", topic.ID[0], number, owners, subscribers)
		}
	})
	if unexplained != 0 {
		t.Fatalf("%v has repeated or unknown partitions", got)
	}
	for _, a := range got {
		for _, numbers := range a {
			if len(numbers) == 0 || !slices.IsSorted(numbers) {
				t.Fatalf("an assignment has the list %v", numbers)
			}
		}
	}
}

func size(assignments ...Assignment) (n int) {
	for _, a := range assignments {
		for _, numbers := range a {
			n += len(numbers)
		}
	}
	return n
}

func TestUniformIsBalancedLocalAndSticky(t *testing.T) {
	forEachChange(t, Uniform, func(t *rapid.T, s *scenario, got []Assignment) {
		type placed struct {
			rack     string
			replicas []string
		}
		var all []placed
		s.eachPartition(got, func(topic Topic, number int32, owners []int) {
			for _, i := range s.subscribers(topic.ID) {
				if len(owners) != 1 || size(got[owners[0]]) > size(got[i])+1 {
					t.Fatalf("partition %d-%d should move from %v to %d: %v", topic.ID[0], number, owners, i, got)
				}
			}
			if s.racked && s.sameTopics && len(owners) > 0 {
				all = append(all, placed{s.members[owners[0]].Rack, topic.Racks[number]})
			}
		})
		local := func(owner, partition placed) int {
			if owner.rack != "" && slices.Contains(partition.replicas, owner.rack) {
				return 1
			}
			return 0
		}
		for _, a := range all {
			for _, b := range all {
				if local(a, b)+local(b, a) > local(a, a)+local(b, b) {
					t.Fatalf("%v and %v should be exchanged", a, b)
				}
			}
		}
		if s.sameTopics && !s.racked {
			s.checkFewestMoves(t, got)
		}
	})
}

// checkFewestMoves checks that members with one subscription keep as many partitions as the balance allows.
func (s *scenario) checkFewestMoves(t *rapid.T, got []Assignment) {
	if len(s.members) == 0 {
		return
	}
	had, kept := make([]int, len(s.members)), 0
	s.eachPartition(got, func(topic Topic, number int32, owners []int) {
		for i, m := range s.members {
			if slices.Contains(m.Current[topic.ID], number) {
				had[i]++
				if owners[0] == i {
					kept++
				}
			}
		}
	})
	quota, extra, want := size(got...)/len(got), size(got...)%len(got), 0
	for _, n := range had {
		want += min(n, quota)
		if n > quota && extra > 0 {
			want, extra = want+1, extra-1
		}
	}
	if kept != want {
		t.Fatalf("members keep %d partitions, want %d", kept, want)
	}
}

func TestUniformReadsEveryPartitionFromTheMembersRack(t *testing.T) {
	members, topics := evenGroup(6, 1, 600, true)
	for i, a := range Uniform(members[:2], topics) { // an earlier assignment, which cannot be local
		members[i].Current = a
	}
	for i, a := range Uniform(members, topics) {
		for _, number := range a[topics[0].ID] {
			if rack := topics[0].Racks[number][0]; rack != members[i].Rack {
				t.Fatalf("a member in rack %s has partition %d of rack %s", members[i].Rack, number, rack)
			}
		}
	}
}

func TestRangeDividesEqualTopicsAlike(t *testing.T) {
	forEachChange(t, Range, func(t *rapid.T, s *scenario, got []Assignment) {
		for _, a := range s.topics {
			subscribers := s.subscribers(a.ID)
			for _, i := range subscribers {
				numbers, quota := got[i][a.ID], int(a.Partitions)/len(subscribers)
				if n := len(numbers); n < quota || n > quota+1 || n > 0 && int(numbers[n-1]-numbers[0]) != n-1 {
					t.Fatalf("one of %d members has %v of %d partitions", len(subscribers), numbers, a.Partitions)
				}
				for _, b := range s.topics {
					if a.Partitions == b.Partitions && slices.Equal(subscribers, s.subscribers(b.ID)) && !slices.Equal(numbers, got[i][b.ID]) {
						t.Fatalf("a member has %v of one topic and %v of an equal one", numbers, got[i][b.ID])
					}
				}
			}
		}
	})
}

func TestRangeFollowsStaticMembersAcrossRestarts(t *testing.T) {
	topics, subscription := []Topic{{Partitions: 5}}, []TopicID{{}}
	want := []Assignment{{{}: {4}}, {{}: {2, 3}}, {{}: {0, 1}}}
	for _, ids := range [][]string{{"a", "b", "c"}, {"z", "y", "x"}} {
		got := Range([]Member{
			{ID: ids[0], Topics: subscription}, {ID: ids[1], InstanceID: "two", Topics: subscription}, {ID: ids[2], InstanceID: "one", Topics: subscription},
		}, topics)
		if !slices.EqualFunc(got, want, Assignment.Equal) {
			t.Errorf("with the member IDs %v: got %v, want %v", ids, got, want)
		}
	}
}

func TestShareLeavesNoMemberIdleAndSharesEvenly(t *testing.T) {
	forEachChange(t, Share, func(t *rapid.T, s *scenario, got []Assignment) {
		partitions := 0
		s.eachPartition(got, func(topic Topic, _ int32, _ []int) {
			partitions++
			for _, i := range s.subscribers(topic.ID) {
				if len(got[i]) == 0 {
					t.Fatalf("member %d is idle: %v", i, got)
				}
			}
		})
		if !s.sameTopics || len(got) == 0 {
			return
		}
		s.eachPartition(got, func(topic Topic, number int32, owners []int) {
			if want := (len(got) + partitions - 1) / partitions; len(owners) != want {
				t.Fatalf("partition %d-%d has %d members, want %d", topic.ID[0], number, len(owners), want)
			}
		})
		for _, a := range got {
			if quota := size(got...) / len(got); size(a) < quota || size(a) > quota+1 {
				t.Fatalf("not balanced: %v", got)
			}
		}
	})
}

// evenGroup returns members that subscribe to all topics. Members and partitions take turns among three racks.
func evenGroup(memberCount, topicCount, partitions int, racked bool) (members []Member, topics []Topic) {
	var ids []TopicID
	for i := range topicCount {
		topic := Topic{ID: TopicID{byte(i)}, Partitions: int32(partitions)}
		for number := range partitions {
			topic.Racks = append(topic.Racks, rackNames[1+number%3:][:1])
		}
		topics, ids = append(topics, topic), append(ids, topic.ID)
	}
	for i := range memberCount {
		members = append(members, Member{ID: fmt.Sprint("member-", i), Topics: ids})
		if racked {
			members[i].Rack = rackNames[1+i%3]
		}
	}
	return members, topics
}

// BenchmarkJoin assigns 1,000 partitions after one member, or all but one, have joined a group of 1,000.
func BenchmarkJoin(b *testing.B) {
	for _, c := range []struct {
		name          string
		assignor      Func
		racked, mixed bool
	}{
		{"uniform", Uniform, false, false}, {"uniform-racks", Uniform, true, false}, {"uniform-mixed", Uniform, false, true},
		{"range", Range, false, false}, {"share", Share, false, false},
	} {
		for _, before := range []int{999, 1} {
			b.Run(fmt.Sprintf("%s/from=%d", c.name, before), func(b *testing.B) {
				members, topics := evenGroup(1000, 10, 100, c.racked)
				for i := 1; c.mixed && i < len(members); i++ {
					members[i].Topics = members[i].Topics[i%8:][:3]
				}
				for i, a := range c.assignor(members[:before], topics) {
					members[i].Current = a
				}
				b.ReportAllocs()
				for b.Loop() {
					c.assignor(members, topics)
				}
			})
		}
	}
}
