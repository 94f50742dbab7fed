package group

import (
	"fmt"
	"reflect"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"pgregory.net/rapid"

	"millrace/replication/election"
)

// Whatever is lost or fails, no two consumers have the same partition, and the group ends with all of them assigned.
func TestConsumerGroupProperties(t *testing.T) {
	image := newConsumerBench(t, "group.consumer.assignment.interval.ms", "1000").image
	rapid.Check(t, func(rt *rapid.T) {
		b := newBench(t, func(c *Config) { c.OffsetsTopicPartitions = 1 })
		b.image = image
		var all []*consumer
		for i := range 4 {
			all = append(all, b.consumer(fmt.Sprint(i), "t1"))
			all[i].join.ServerAssignor = nil
		}
		pick := func(rt *rapid.T) *consumer { return all[rapid.IntRange(0, len(all)-1).Draw(rt, "consumer")] }
		beat := func(c *consumer) {
			if code := c.beat(); code == kerr.FencedMemberEpoch.Code || code == kerr.UnknownMemberID.Code {
				c.epoch, c.owned = joinEpoch, claim{}
			}
		}
		owned := func() int {
			seen := map[election.PartitionID]bool{}
			for _, c := range all {
				c.owned.mayInclude(func(id election.PartitionID) bool {
					if seen[id] {
						rt.Fatalf("two consumers have partition %v", id)
					}
					seen[id] = true
					return false
				})
			}
			return len(seen)
		}
		elapsed := 0
		rt.Repeat(map[string]func(*rapid.T){
			"":              func(*rapid.T) { owned() },
			"heartbeat":     func(rt *rapid.T) { beat(pick(rt)) },
			"two":           func(rt *rapid.T) { beat(pick(rt)); beat(pick(rt)) },
			"lost response": func(rt *rapid.T) { b.consumerBeat(pick(rt).request()) },
			"leave": func(rt *rapid.T) {
				c := pick(rt)
				c.epoch, c.owned = leaveEpoch, claim{}
				c.beat()
				c.epoch = joinEpoch
			},
			"subscribe": func(rt *rapid.T) {
				pick(rt).join.SubscribedTopicNames = rapid.SampledFrom([][]string{{"t1"}, {"t2"}, {"t1", "t2"}}).Draw(rt, "topics")
			},
			"disk": func(rt *rapid.T) {
				b.disk.fail = rapid.SampledFrom([]error{nil, nil, kerr.NotEnoughReplicas}).Draw(rt, "error")
			},
			"restart": func(*rapid.T) { b.restart() },
			"second": func(*rapid.T) {
				if elapsed++; elapsed < 20 { // a consumer that has timed out does not know it
					b.advance(time.Second)
				}
			},
		})
		b.disk.fail = nil
		all[0].join.SubscribedTopicNames = []string{"t1", "t2"}
		for range 8 {
			for _, c := range all {
				beat(c)
				owned()
			}
			b.advance(time.Second)
		}
		before := b.describeConsumers("g")
		b.restart()
		if after := b.describeConsumers("g"); owned() != 8 || before.State != "Stable" || !reflect.DeepEqual(before, after) {
			rt.Fatalf("%d partitions are assigned; the group is %+v, and after a restart %+v", owned(), before, after)
		}
	})
}
