package group

import (
	"fmt"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// newConsumerBench returns a bench whose consumer groups compute each assignment at once. props holds pairs of keys
// and values of further broker configs.
func newConsumerBench(t testing.TB, props ...string) *bench {
	all := map[string]string{"group.consumer.assignment.interval.ms": "0"}
	for i := 0; i < len(props); i += 2 {
		all[props[i]] = props[i+1]
	}
	return newImageBench(t, all, func(c *Config) { c.OffsetsTopicPartitions = 1 })
}

// consumer is a client of the consumer protocol. It takes on each assignment at once, and reports it in its next
// heartbeat.
type consumer struct {
	b     *bench
	join  kmsg.ConsumerGroupHeartbeatRequest
	epoch int32
	owned claim
}

// consumer returns a client of the group "g" that has not joined yet.
func (b *bench) consumer(id string, topics ...string) *consumer {
	c := &consumer{b: b, join: kmsg.NewConsumerGroupHeartbeatRequest(), owned: claim{}}
	c.join.Version, c.join.Group, c.join.MemberID, c.join.RebalanceTimeoutMillis = 1, "g", id, 20_000
	c.join.SubscribedTopicNames, c.join.ServerAssignor = topics, kmsg.StringPtr("range")
	return c
}

func (c *consumer) request() *kmsg.ConsumerGroupHeartbeatRequest {
	r := c.join
	r.MemberEpoch, r.Topics = c.epoch, c.owned
	return &r
}

func (b *bench) consumerBeatAsync(r *kmsg.ConsumerGroupHeartbeatRequest) *future[*kmsg.ConsumerGroupHeartbeatResponse] {
	f := &future[*kmsg.ConsumerGroupHeartbeatResponse]{t: b.t, what: "ConsumerGroupHeartbeat"}
	b.s.ConsumerGroupHeartbeat(b.client(), r, f.set)
	return f
}

func (b *bench) consumerBeat(r *kmsg.ConsumerGroupHeartbeatRequest) *kmsg.ConsumerGroupHeartbeatResponse {
	b.t.Helper()
	f := b.consumerBeatAsync(r)
	b.settle()
	return f.get()
}

func (c *consumer) accept(r *kmsg.ConsumerGroupHeartbeatResponse) {
	if r.ErrorCode != 0 {
		return
	}
	c.epoch = r.MemberEpoch
	if r.Assignment != nil {
		c.owned = claim{}
		for _, t := range r.Assignment.Topics {
			c.owned = append(c.owned, kmsg.ConsumerGroupHeartbeatRequestTopic{TopicID: t.TopicID, Partitions: t.Partitions})
		}
	}
}

// beat sends a heartbeat and returns its error code.
func (c *consumer) beat() int16 {
	c.b.t.Helper()
	r := c.b.consumerBeat(c.request())
	c.accept(r)
	return r.ErrorCode
}

// expect sends a heartbeat and checks the state that follows, such as "epoch 2 t1[0 1]".
func (c *consumer) expect(want string) {
	c.b.t.Helper()
	wantCode(c.b.t, "heartbeat of "+c.join.MemberID, c.beat(), 0)
	got := fmt.Sprint("epoch ", c.epoch)
	for _, t := range c.owned {
		name, _ := c.b.disk.TopicName(t.TopicID)
		got += fmt.Sprint(" ", name, t.Partitions)
	}
	if got != want {
		c.b.t.Fatalf("%s has %s, want %s", c.join.MemberID, got, want)
	}
}

func (c *consumer) leave(epoch int32) {
	c.b.t.Helper()
	c.epoch = epoch
	wantCode(c.b.t, "leave", c.beat(), 0)
}

// twoConsumers returns the members of a stable group at epoch 3. a has held t1[0 1] since epoch 2, and b has t1[2 3].
func (b *bench) twoConsumers() (first, second *consumer) {
	b.t.Helper()
	first, second = b.consumer("a", "t1"), b.consumer("b", "t1")
	first.expect("epoch 2 t1[0 1 2 3]")
	second.expect("epoch 3")
	first.expect("epoch 2 t1[0 1]")
	second.expect("epoch 3") // a has not confirmed that it has stopped
	first.expect("epoch 3 t1[0 1]")
	second.expect("epoch 3 t1[2 3]")
	return first, second
}

func (b *bench) describeConsumers(group string) kmsg.ConsumerGroupDescribeResponseGroup {
	return b.s.ConsumerGroupDescribe(b.client(), &kmsg.ConsumerGroupDescribeRequest{Version: 1, Groups: []string{group}}).Groups[0]
}

// wantListed checks the type and state of the only group, such as "consumer Stable".
func (b *bench) wantListed(want string) {
	b.t.Helper()
	got := ""
	for _, g := range b.s.ListGroups(b.client(), &kmsg.ListGroupsRequest{Version: 5}).Groups {
		got += g.GroupType + " " + g.GroupState
	}
	if got != want {
		b.t.Fatalf("the group is listed as %q, want %q", got, want)
	}
}
