package grouplag

import (
	"context"
	"errors"
	"maps"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/broker/api/coordinator"
	"millrace/broker/api/group"
	"millrace/broker/api/share/sharestate"
	"millrace/broker/base/config"
	"millrace/broker/base/extension/counts"
	"millrace/broker/meta"
)

// cluster is seen from broker 1. Partition i of the topic "t" is led by broker i+1, and has the offsets 10 to 100.
type cluster struct {
	image  *meta.Image
	groups []group.Progress
	// answer, if not nil, replaces the responses of broker 2.
	answer  func(done func(kmsg.Response, error))
	state   sharestate.State
	err     *kerr.Error // of the share coordinator
	calls   atomic.Int32
	counted map[counts.Question]int64 // the answers of the leaders
}

func newCluster(t *testing.T, groups ...group.Progress) *cluster {
	broker, _, err := config.NewTable().Load(map[string]string{"node.id": "1", "log.dirs": t.TempDir()})
	if err != nil {
		t.Fatal(err)
	}
	replicas := []int32{1, 2}
	im, err := meta.NewImage(broker, "c").With([]meta.Change{
		&meta.TopicRecord{Name: "t", ID: meta.ID{1}},
		&meta.PartitionRecord{TopicID: meta.ID{1}, Replicas: replicas, ISR: replicas, Leader: 1},
		&meta.PartitionRecord{TopicID: meta.ID{1}, Partition: 1, Replicas: replicas, ISR: replicas, Leader: 2},
		&meta.TopicRecord{Name: meta.ConsumerOffsets, ID: meta.ID{2}},
		&meta.PartitionRecord{TopicID: meta.ID{2}, Replicas: replicas, ISR: replicas, Leader: 1},
	})
	if err != nil {
		t.Fatal(err)
	}
	return &cluster{image: im, groups: groups}
}

func (c *cluster) call(node int32, req kmsg.Request, done func(kmsg.Response, error)) {
	c.calls.Add(1)
	if node == 2 && c.answer != nil {
		c.answer(done)
		return
	}
	asked := req.(*kmsg.ListOffsetsRequest).Topics[0].Partitions[0]
	offset := map[int64]int64{coordinator.EarliestTimestamp: 10, coordinator.LatestTimestamp: 100}[asked.Timestamp]
	done(listed(kmsg.ListOffsetsResponseTopicPartition{Partition: asked.Partition, Offset: offset}), nil)
}

func listed(p ...kmsg.ListOffsetsResponseTopicPartition) kmsg.Response {
	return &kmsg.ListOffsetsResponse{Topics: []kmsg.ListOffsetsResponseTopic{{Topic: "t", Partitions: p}}}
}

// monitor returns a Monitor that has finished its first round and is closed.
func (c *cluster) monitor(t *testing.T) (m *Monitor) {
	synctest.Test(t, func(*testing.T) {
		m = Start(Options{
			Image: func() *meta.Image { return c.image }, Progress: func() []group.Progress { return c.groups }, Call: c.call,
			Count: func(_ context.Context, questions []counts.Question) (answers []counts.Answer) {
				for _, q := range questions {
					a := counts.Answer{Err: kerr.RequestTimedOut}
					if lag, answered := c.counted[q]; answered {
						a = counts.Answer{Count: counts.Count{Ready: lag, OldestOffset: q.Offset, OldestAgeMs: 1000 * lag}}
					}
					answers = append(answers, a)
				}
				return answers
			},
			NowMs: func() int64 { return 60_000 },
			Peek:  func(_ sharestate.Key, done func(sharestate.State, *kerr.Error)) { done(c.state, c.err) },
		})
		for first := m.latestGroups.Load(); m.latestGroups.Load() == first; {
			time.Sleep(time.Second)
		}
		m.Close()
	})
	return m
}

func reading(kind group.Type, offsets ...group.PartitionOffset) group.Progress {
	return group.Progress{ID: "g", Type: kind, Topics: map[string][]group.PartitionOffset{"t": offsets, "deleted": {{}}}}
}

func (c *cluster) want(t *testing.T, total int64, partitions map[int32]int64) {
	t.Helper()
	g := c.monitor(t).Groups()[0]
	if len(g.Topics) != 1 || g.Lag != total || g.Topics[0].Lag != total {
		t.Fatalf("%+v, want a lag of %d in one topic", g, total)
	}
	if got := maps.Collect(g.Topics[0].Partitions); !maps.Equal(got, partitions) {
		t.Errorf("partitions %v, want %v", got, partitions)
	}
}

func TestLagCountsTheRecordsThatCanStillBeRead(t *testing.T) {
	for committed, lag := range map[int64]int64{-1: 90, 3: 90, 10: 90, 40: 60, 100: 0, 500: 0} {
		offsets := []group.PartitionOffset{{Partition: 0, Offset: committed}, {Partition: 7, Offset: 1}}
		newCluster(t, reading(group.ClassicType, offsets...)).want(t, lag+90, map[int32]int64{0: lag, 1: 90})
	}
}

func TestLagOfAShareGroupLeavesOutFinishedRecords(t *testing.T) {
	c := newCluster(t, reading(group.ShareType, group.PartitionOffset{Partition: 1}))
	c.state = sharestate.State{StartOffset: 40, DeliveryCompleteCount: 5}
	c.want(t, 145, map[int32]int64{0: 90, 1: 55})
	c.err = kerr.CoordinatorNotAvailable
	c.want(t, Unknown, map[int32]int64{0: 90})
}

func TestLagIsWhatTheLeadersCount(t *testing.T) {
	c := newCluster(t, reading(group.ClassicType, group.PartitionOffset{Offset: 40}))
	c.counted = map[counts.Question]int64{{Topic: "t", Offset: 40}: 0, {Topic: "t", Partition: 1}: 7}
	c.want(t, 7, map[int32]int64{0: 0, 1: 7})

	c = newCluster(t, reading(group.ShareType, group.PartitionOffset{Partition: 1}))
	c.counted, c.err = map[counts.Question]int64{{Topic: "t", Partition: 1, ShareGroup: "g"}: 3}, kerr.CoordinatorNotAvailable
	c.want(t, 93, map[int32]int64{0: 90, 1: 3})
}

func TestLagIsUnknownWithoutTheAnswerOfALeader(t *testing.T) {
	for name, answer := range map[string]func(done func(kmsg.Response, error)){
		"silent":      func(func(kmsg.Response, error)) {},
		"unreachable": func(done func(kmsg.Response, error)) { done(nil, errors.New("connection refused")) },
		"deposed": func(done func(kmsg.Response, error)) {
			done(listed(kmsg.ListOffsetsResponseTopicPartition{Partition: 1, ErrorCode: kerr.NotLeaderForPartition.Code}), nil)
		},
	} {
		t.Run(name, func(t *testing.T) {
			c := newCluster(t, reading(group.ConsumerType, group.PartitionOffset{Offset: 40}))
			c.answer = answer
			c.want(t, Unknown, map[int32]int64{0: 60})
		})
	}
}

func TestAFormerCoordinatorReportsNothing(t *testing.T) {
	c := newCluster(t, reading(group.ClassicType))
	m := c.monitor(t)
	var err error
	if c.image, err = c.image.With([]meta.Change{&meta.PartitionChangeRecord{TopicID: meta.ID{2}, Leader: 2, LeaderRecoveryState: -1}}); err != nil {
		t.Fatal(err)
	}
	if groups := m.Groups(); len(groups) > 0 {
		t.Errorf("groups %+v", groups)
	}
}

func TestABrokerWithoutGroupsSendsNoRequest(t *testing.T) {
	c := newCluster(t)
	c.monitor(t)
	if n := c.calls.Load(); n > 0 {
		t.Errorf("%d requests", n)
	}
}
