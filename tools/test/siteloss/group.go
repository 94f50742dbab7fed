package siteloss

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"millrace/tools/test/rig"
	"millrace/tools/test/rig/mirrored"
)

const groupName = prefix + "reader"

// group is a consumer group with one member at a time.
type group struct {
	topic    string
	received sync.Map // has the values as keys
}

// join starts a member. leave commits its position and leaves the group, unless the site is lost.
func (g *group) join(ctx context.Context, s *site) (leave func(lost bool) error, err error) {
	connected, disconnect := context.WithCancel(ctx)
	client, err := kgo.NewClient(append(rig.ClientOptions(s.Bootstrap()), kgo.WithContext(connected), kgo.ConsumerGroup(groupName),
		kgo.ConsumeTopics(g.topic), kgo.AutoCommitInterval(200*time.Millisecond), kgo.SessionTimeout(6*time.Second),
		kgo.HeartbeatInterval(time.Second), kgo.FetchMaxWait(200*time.Millisecond))...)
	if err != nil {
		disconnect()
		return nil, err
	}
	polling, stop := context.WithCancel(connected)
	var running sync.WaitGroup
	running.Go(func() {
		for polling.Err() == nil {
			for r := range client.PollFetches(polling).RecordsAll() {
				g.received.Store(string(r.Value), true)
			}
		}
	})
	return func(lost bool) error {
		defer disconnect()
		defer client.Close()
		stop()
		running.Wait()
		if lost {
			disconnect()
			return nil
		}
		return client.CommitUncommittedOffsets(ctx)
	}, nil
}

// offsets returns the committed offset of each partition, or 0.
func (g *group) offsets(ctx context.Context, s *site) (offsets [mirrored.Partitions]int64, err error) {
	err = rig.WithAdmin(s.Bootstrap(), func(admin *kadm.Client) error {
		fetched, err := admin.FetchOffsets(ctx, groupName)
		for p, o := range fetched[g.topic] {
			offsets[p] = max(o.At, 0)
		}
		return errors.Join(err, fetched.Error())
	})
	return offsets, err
}
