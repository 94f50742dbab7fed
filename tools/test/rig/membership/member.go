package membership

import (
	"context"
	"errors"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/tools/test/rig"
	"millrace/tools/test/rig/history"
)

const (
	// pause comes before each round of a heartbeat and a commit.
	pause = 100 * time.Millisecond
	// mostRounds bounds the life of a member.
	mostRounds = 200

	leaveEpoch       = -1
	staticLeaveEpoch = -2
)

// member is one life of a consumer.
type member struct {
	w        *Workload
	client   *kgo.Client
	rng      *rand.Rand
	id       string
	instance *string

	// coordinator is kept until an error. A read and the commit that follows it go to the same node, so that a read from
	// a deposed coordinator leads to no confirmed commit.
	coordinator *kgo.Broker
	epoch       int32
	// owned is what the member commits and reports. It includes partitions that the member is yet to revoke.
	owned []int32
}

func (m *member) run(ctx context.Context) {
	for range m.rng.IntN(mostRounds) {
		time.Sleep(pause)
		if ctx.Err() != nil {
			return
		}
		if err := m.round(ctx); err != nil { // errors are normal during a fault
			m.coordinator = nil
		}
	}
	if m.coordinator == nil || m.epoch == 0 {
		return
	}
	switch m.rng.IntN(4) {
	case 0: // killed
	case 1:
		if rig.Sleep(ctx, 2*sessionTimeout) == nil {
			_ = m.count(ctx) // the history judges a success
		}
	default:
		m.w.owners.Leave(m.id)
		m.epoch = leaveEpoch
		if m.instance != nil {
			m.epoch = staticLeaveEpoch
		}
		_, _ = m.request().RequestWith(ctx, m.coordinator) // a failure is like a kill
	}
}

func (m *member) round(ctx context.Context) error {
	if m.coordinator == nil {
		found := kadm.NewClient(m.client).FindGroupCoordinators(ctx, group)[group]
		if found.Err != nil {
			return found.Err
		}
		m.coordinator = m.client.Broker(int(found.NodeID))
	}
	if err := m.heartbeat(ctx); err != nil || len(m.owned) == 0 {
		return err
	}
	return m.count(ctx)
}

// request returns a full heartbeat, so that the response has the assignment even if an earlier one was lost.
func (m *member) request() *kmsg.ConsumerGroupHeartbeatRequest {
	req := kmsg.NewPtrConsumerGroupHeartbeatRequest()
	req.Group, req.MemberID, req.MemberEpoch, req.InstanceID = group, m.id, m.epoch, m.instance
	req.RebalanceTimeoutMillis, req.SubscribedTopicNames = int32(sessionTimeout.Milliseconds()), []string{rig.WorkloadTopic}
	req.Topics = []kmsg.ConsumerGroupHeartbeatRequestTopic{}
	if len(m.owned) > 0 {
		req.Topics = append(req.Topics, kmsg.ConsumerGroupHeartbeatRequestTopic{TopicID: m.w.topicID, Partitions: m.owned})
	}
	return req
}

func (m *member) heartbeat(ctx context.Context) error {
	resp, err := m.request().RequestWith(ctx, m.coordinator)
	if err != nil {
		return err
	}
	switch err := kerr.ErrorForCode(resp.ErrorCode); {
	case errors.Is(err, kerr.UnreleasedInstanceID):
		m.w.doubles.Add(1)
		return nil
	case errors.Is(err, kerr.UnknownMemberID), errors.Is(err, kerr.FencedMemberEpoch), errors.Is(err, kerr.FencedInstanceID):
		m.epoch, m.owned = 0, nil
		return nil
	case err != nil:
		return err
	}
	m.epoch = resp.MemberEpoch
	if resp.Assignment == nil {
		return nil
	}
	if m.rng.IntN(3) == 0 {
		m.owned = nil // revokes what is not assigned below
	}
	for _, t := range resp.Assignment.Topics {
		for _, p := range t.Partitions {
			m.w.owners.Assign(m.id, m.epoch, p)
			if !slices.Contains(m.owned, p) {
				m.owned = append(m.owned, p)
			}
		}
	}
	return nil
}

// count raises the committed offset of each owned partition by one.
func (m *member) count(ctx context.Context) error {
	var counts [partitions]history.Count
	for _, p := range m.owned {
		counts[p] = m.w.owners.Begin(m.id, m.epoch, p)
	}
	next, err := m.nextOffsets(ctx)
	if err != nil {
		return err
	}
	topic := kmsg.OffsetCommitRequestTopic{Topic: rig.WorkloadTopic, TopicID: m.w.topicID}
	for _, p := range m.owned {
		topic.Partitions = append(topic.Partitions, kmsg.OffsetCommitRequestTopicPartition{Partition: p, Offset: next[p], LeaderEpoch: -1})
	}
	req := kmsg.NewPtrOffsetCommitRequest()
	req.Group, req.MemberID, req.Generation, req.InstanceID, req.Topics = group, m.id, m.epoch, m.instance, []kmsg.OffsetCommitRequestTopic{topic}
	resp, err := req.RequestWith(ctx, m.coordinator)
	if err != nil {
		return err
	}
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			err = errors.Join(err, kerr.ErrorForCode(p.ErrorCode))
			if p.ErrorCode == 0 {
				m.w.owners.Confirm(counts[p.Partition], next[p.Partition])
				m.w.commits.Add(1)
			}
		}
	}
	return err
}

// nextOffsets returns the committed offsets plus one. It does not name the member, so that only the commit can fence it.
func (m *member) nextOffsets(ctx context.Context) (next [partitions]int64, err error) {
	g := kmsg.NewOffsetFetchRequestGroup()
	g.Group, g.Topics = group, []kmsg.OffsetFetchRequestGroupTopic{{Topic: rig.WorkloadTopic, TopicID: m.w.topicID, Partitions: m.owned}}
	req := kmsg.NewPtrOffsetFetchRequest()
	req.Groups = []kmsg.OffsetFetchRequestGroup{g}
	resp, err := req.RequestWith(ctx, m.coordinator)
	if err != nil {
		return next, err
	}
	for _, g := range resp.Groups {
		err = errors.Join(err, kerr.ErrorForCode(g.ErrorCode))
		for _, t := range g.Topics {
			for _, p := range t.Partitions {
				next[p.Partition], err = p.Offset+1, errors.Join(err, kerr.ErrorForCode(p.ErrorCode))
			}
		}
	}
	return next, err
}
