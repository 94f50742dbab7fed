package assign

import (
	"fmt"
	"slices"
	"testing"
)

func TestUniformAssignsEveryPartitionWhenItsStepsRunOut(t *testing.T) {
	var topics []Topic
	var members []Member
	var ids []TopicID
	for i := range 20 {
		ids = append(ids, TopicID{byte(i)})
		topics = append(topics, Topic{ID: ids[i], Partitions: 50})
		members = append(members, Member{ID: fmt.Sprint(i), Topics: slices.Clone(ids)})
	}
	members[19].Current = Uniform(members[19:], topics)[0]
	if got := uniformWithin(0, members, topics); !got[19].Equal(members[19].Current) {
		t.Fatal("partitions were moved without any steps")
	}
	for _, current := range []Assignment{members[19].Current, nil} {
		members[19].Current = current
		for steps := 0; steps < 5000; steps += 250 {
			owned, total := map[string]bool{}, 0
			for i, a := range uniformWithin(steps, members, topics) {
				for id, partitions := range a {
					for _, p := range partitions {
						owned[fmt.Sprint(id, p)], total = slices.Contains(members[i].Topics, id), total+1
						if !owned[fmt.Sprint(id, p)] {
							t.Fatalf("%d steps: member %d got a topic to which it does not subscribe", steps, i)
						}
					}
				}
			}
			if total != 1000 || len(owned) != 1000 {
				t.Fatalf("%d steps: %d assignments of %d partitions", steps, total, len(owned))
			}
		}
	}
}
