package load

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
	"golang.org/x/sync/errgroup"

	"millrace/net/wait"
	"millrace/net/wire/rawconn"
)

// settleCheck is the resolution of the time that a group takes to settle.
const settleCheck = 20 * time.Millisecond

// member is a member of a consumer group of KIP-848 that fetches nothing.
type member struct {
	conn *rawconn.Conn
	req  *kmsg.ConsumerGroupHeartbeatRequest
	// reported is the latest assignment that the coordinator knows the member to have.
	reported atomic.Pointer[assignment]
}

type assignment struct {
	epoch      int32
	partitions []int32
}

// settle lets all members join a new group at once. The clock starts when they are connected, and stops when the group
// has settled. The result counts a member as a record.
func (o *Options) settle(ctx context.Context, emit func(Result) error) error {
	ctx, cancel := context.WithTimeout(ctx, o.MaxTime)
	defer cancel()
	conns, err := o.dialCoordinator(ctx)
	if err != nil {
		return err
	}
	group, members := rand.Text(), make([]*member, len(conns))
	for i, conn := range conns {
		req := kmsg.NewPtrConsumerGroupHeartbeatRequest()
		req.Version, req.Group, req.MemberID, req.RebalanceTimeoutMillis = 1, group, rand.Text(), 300_000
		req.SubscribedTopicNames, req.Topics = []string{o.Topic}, []kmsg.ConsumerGroupHeartbeatRequestTopic{}
		members[i] = &member{conn: conn, req: req}
	}
	ph, err := o.begin()
	if err != nil {
		return err
	}
	running, healthy := errgroup.WithContext(ctx)
	stay, leave := context.WithCancel(healthy)
	defer leave()
	for _, m := range members {
		running.Go(func() error { return m.run(stay) })
	}
	for !settled(members, o.Partitions) {
		time.Sleep(settleCheck)
		if healthy.Err() != nil {
			return fmt.Errorf("wait for the group to settle: %w", errors.Join(ctx.Err(), running.Wait()))
		}
	}
	ph.Done.Store(int64(len(members)))
	x, err := o.result(ph, "settle", nil, nil)
	leave()
	if err := errors.Join(err, running.Wait()); err != nil {
		return err
	}
	x.CutShort = false
	return emit(x)
}

// settled reports whether all members have the same epoch and an even share, and each partition has one owner.
func settled(members []*member, partitions int) bool {
	owned, first := map[int32]bool{}, members[0].reported.Load()
	for _, m := range members {
		a := m.reported.Load()
		if a == nil || first == nil || a.epoch != first.epoch || len(a.partitions) < partitions/len(members) {
			return false
		}
		for _, p := range a.partitions {
			if owned[p] {
				return false
			}
			owned[p] = true
		}
	}
	return len(owned) == partitions
}

// run sends heartbeats until stay ends, and then leaves. Like the Java consumer, it sends only the fields that have
// changed, and reports a new assignment without waiting for the interval.
func (m *member) run(stay context.Context) error {
	var owned []int32
	for stay.Err() == nil {
		resp, err := m.heartbeat()
		if err != nil {
			return err
		}
		m.req.MemberEpoch, m.req.RebalanceTimeoutMillis, m.req.SubscribedTopicNames, m.req.Topics = resp.MemberEpoch, -1, nil, nil
		if resp.Assignment != nil {
			var assigned []int32
			report := []kmsg.ConsumerGroupHeartbeatRequestTopic{}
			for _, t := range resp.Assignment.Topics { // at most one
				assigned = slices.Sorted(slices.Values(t.Partitions))
				report = append(report, kmsg.ConsumerGroupHeartbeatRequestTopic{TopicID: t.TopicID, Partitions: assigned})
			}
			if !slices.Equal(assigned, owned) {
				owned, m.req.Topics = assigned, report
				continue
			}
		}
		m.reported.Store(&assignment{resp.MemberEpoch, owned})
		wait.Sleep(stay.Done(), time.Duration(resp.HeartbeatIntervalMillis)*time.Millisecond)
	}
	m.req.MemberEpoch = -1
	_, err := m.heartbeat()
	return err
}

func (m *member) heartbeat() (*kmsg.ConsumerGroupHeartbeatResponse, error) {
	resp := kmsg.NewPtrConsumerGroupHeartbeatResponse()
	if err := m.conn.Do(m.req, resp); err != nil {
		return nil, err
	}
	return resp, kerr.ErrorForCode(resp.ErrorCode)
}
