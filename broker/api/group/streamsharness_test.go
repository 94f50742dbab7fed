package group

import (
	"fmt"
	"strings"
	"testing"

	"millrace/broker/api/group/streams"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// streamsBench is a bench for the streams group "g". Its application reads t1, which has 4 partitions, and keeps its
// state in the changelog topic "store". Assignments are not delayed.
type streamsBench struct{ *bench }

func newStreamsBench(t *testing.T) *streamsBench {
	b := &streamsBench{newImageBench(t, nil)}
	b.setGroupConfig("g", "streams.initial.rebalance.delay.ms", "0")
	b.setGroupConfig("g", "streams.assignment.interval.ms", "0")
	b.createTopic("store", [16]byte{3}, 4)
	return b
}

// failOver has a new coordinator load the group.
func (b *streamsBench) failOver() {
	b.elect(false)
	b.settle()
	b.elect(true)
	b.settle()
}

func (b *streamsBench) described() kmsg.StreamsGroupDescribeResponseGroup {
	return b.s.StreamsGroupDescribe(b.client(), &kmsg.StreamsGroupDescribeRequest{Version: 1, Groups: []string{"g"}}).Groups[0]
}

func (b *streamsBench) wantState(want string) {
	b.t.Helper()
	if g := b.described(); g.State != want {
		b.t.Fatalf("the group has state %q and error code %d, want %s", g.State, g.ErrorCode, want)
	}
}

// streamThread is a client. It runs the tasks that it is given at once, and reports them in every heartbeat.
type streamThread struct {
	b         *streamsBench
	next      *kmsg.StreamsGroupHeartbeatRequest
	last      *kmsg.StreamsGroupHeartbeatResponse
	endpoints []streams.EndpointPartitions
}

// thread returns a client that has not joined yet. It has a process of its own.
func (b *streamsBench) thread(id string) *streamThread {
	r := kmsg.NewPtrStreamsGroupHeartbeatRequest()
	r.Version, r.Group, r.MemberID, r.RebalanceTimeoutMillis, r.ProcessID = 1, "g", id, 20_000, &id
	r.ActiveTasks, r.StandbyTasks, r.WarmupTasks = []kmsg.TaskIDs{}, []kmsg.TaskIDs{}, []kmsg.TaskIDs{}
	r.UserEndpoint = &kmsg.StreamsGroupHeartbeatRequestUserEndpoint{Host: id, Port: 80}
	r.Topology = &kmsg.StreamsGroupHeartbeatRequestTopology{Subtopologies: []streams.Subtopology{
		{SubtopologyID: "0", SourceTopics: []string{"t1"}, StateChangelogTopics: []kmsg.TopicInfo{{Topic: "store"}}},
	}}
	return &streamThread{b: b, next: r}
}

// send sends the next heartbeat, and does not act on the response.
func (c *streamThread) send() *kmsg.StreamsGroupHeartbeatResponse {
	f := &future[*kmsg.StreamsGroupHeartbeatResponse]{t: c.b.t, what: "StreamsGroupHeartbeat"}
	c.b.s.StreamsGroupHeartbeat(c.b.client(), c.next, f.set)
	c.b.settle()
	return f.get()
}

func (c *streamThread) beat() *streamThread {
	c.b.t.Helper()
	c.last = c.send()
	wantCode(c.b.t, "heartbeat of "+c.next.MemberID, c.last.ErrorCode, 0)
	c.next.Topology, c.next.MemberEpoch, c.next.EndpointInformationEpoch = nil, c.last.MemberEpoch, c.last.EndpointInformationEpoch
	if c.last.ActiveTasks != nil {
		c.next.ActiveTasks, c.next.StandbyTasks, c.next.WarmupTasks = c.last.ActiveTasks, c.last.StandbyTasks, c.last.WarmupTasks
	}
	if c.last.PartitionsByUserEndpoint != nil {
		c.endpoints = c.last.PartitionsByUserEndpoint
	}
	return c
}

func (c *streamThread) leave(epoch int32) {
	c.b.t.Helper()
	c.next.MemberEpoch = epoch
	c.beat()
}

// converge has the threads send heartbeats until the group is stable and each has the endpoints of the others.
func (b *streamsBench) converge(threads ...*streamThread) {
	b.t.Helper()
	for range 4 {
		for _, c := range threads {
			c.beat()
		}
	}
	b.wantState("Stable")
}

// want compares the thread's tasks and statuses with a text like "active [0 1] standby [2] status 4".
func (c *streamThread) want(want string) *streamThread {
	c.b.t.Helper()
	var got []string
	for _, ids := range c.next.ActiveTasks {
		got = append(got, fmt.Sprint("active ", ids.Partitions))
	}
	for _, ids := range c.next.StandbyTasks {
		got = append(got, fmt.Sprint("standby ", ids.Partitions))
	}
	for _, s := range c.last.Status {
		got = append(got, fmt.Sprint("status ", s.StatusCode))
	}
	if strings.Join(got, " ") != want {
		c.b.t.Fatalf("member %s has %q, want %q; statuses: %v", c.next.MemberID, got, want, c.last.Status)
	}
	return c
}

// wantEndpoints compares the active partitions at each endpoint with a text like "a[0 1] b[2 3]".
func (c *streamThread) wantEndpoints(want string) {
	c.b.t.Helper()
	var got []string
	for _, e := range c.endpoints {
		for _, tp := range e.ActivePartitions {
			got = append(got, fmt.Sprintf("%s%v", e.UserEndpoint.Host, tp.Partitions))
		}
	}
	if strings.Join(got, " ") != want {
		c.b.t.Fatalf("member %s knows the endpoints %q, want %q", c.next.MemberID, got, want)
	}
}
