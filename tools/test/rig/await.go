package rig

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/net/wait"
)

// Nodes are the processes of a cluster under test.
type Nodes interface {
	// CheckRunning returns an error if a process has exited although the test did not expect that.
	CheckRunning() error
}

// Sleep waits for d. If ctx ends first, it returns the cause.
func Sleep(ctx context.Context, d time.Duration) error {
	wait.Sleep(ctx.Done(), d)
	return context.Cause(ctx)
}

// Retry calls f, with a pause between the calls, until it returns nil or ctx ends. It returns the last error of f.
func Retry(ctx context.Context, pause time.Duration, f func() error) error {
	for {
		err := f()
		if err == nil || Sleep(ctx, pause) != nil {
			return err
		}
	}
}

// Together calls f for all values at the same time, and returns the errors of all calls.
func Together[T any](values []T, f func(T) error) error {
	errs := make([]error, len(values))
	var running sync.WaitGroup
	for i, v := range values {
		running.Go(func() { errs[i] = f(v) })
	}
	running.Wait()
	return errors.Join(errs...)
}

// Eventually calls f until it returns nil. It gives up when Patience has run out or a node has exited by itself.
func Eventually(ctx context.Context, nodes Nodes, f func(context.Context) error) error {
	return EventuallyWithin(ctx, nodes, Patience, 20*time.Millisecond, f)
}

// EventuallyWithin is Eventually with another time limit, and another pause between the calls.
func EventuallyWithin(ctx context.Context, nodes Nodes, limit, pause time.Duration, f func(context.Context) error) error {
	var exited error
	err := wait.ForSuccess(ctx, limit, pause, func(ctx context.Context) error {
		err := f(ctx)
		if err != nil {
			exited = nodes.CheckRunning()
		}
		if exited != nil {
			return nil // ends the wait
		}
		return err
	})
	return cmp.Or(exited, err)
}

// AwaitGrowth waits until every counter has grown, twice. The first step may have been under way before the call. The
// key of a counter describes its standstill. AwaitGrowth returns early if failures returns an error.
func AwaitGrowth(ctx context.Context, nodes Nodes, counters func() map[string]int64, failures func() error) error {
	for range 2 {
		before := counters()
		err := Eventually(ctx, nodes, func(context.Context) error {
			for standstill, count := range counters() {
				if count == before[standstill] && failures() == nil {
					return errors.New(standstill)
				}
			}
			return nil
		})
		if err = errors.Join(err, failures()); err != nil {
			return err
		}
	}
	return nil
}

// Ask sends one request to one node, on a new connection.
func Ask[Response kmsg.Response](ctx context.Context, addr string, req kmsg.Request) (none Response, err error) {
	cl, err := kgo.NewClient(ClientOptions(addr)...)
	if err != nil {
		return none, err
	}
	defer cl.Close()
	resp, err := cl.SeedBrokers()[0].Request(ctx, req)
	if err != nil {
		return none, fmt.Errorf("node at %s: %w", addr, err)
	}
	return resp.(Response), nil
}

// Metadata asks one node about the given topics, or about all if none is given.
func Metadata(ctx context.Context, addr string, topics ...string) (*kmsg.MetadataResponse, error) {
	req := kmsg.NewPtrMetadataRequest()
	for _, topic := range topics {
		req.Topics = append(req.Topics, kmsg.MetadataRequestTopic{Topic: &topic})
	}
	return Ask[*kmsg.MetadataResponse](ctx, addr, req)
}

// LiveBrokers returns the IDs of the brokers in a response.
func LiveBrokers(m *kmsg.MetadataResponse) (ids []int32) {
	for _, b := range m.Brokers {
		ids = append(ids, b.NodeID)
	}
	return ids
}

// Quorum returns the leader and the voters of the metadata quorum. It fails if the node at addr knows no leader.
func Quorum(ctx context.Context, addr string) (leader int32, voters []int32, err error) {
	req := kmsg.NewPtrDescribeQuorumRequest()
	req.Topics = []kmsg.DescribeQuorumRequestTopic{{Topic: "__cluster_metadata", Partitions: make([]kmsg.DescribeQuorumRequestTopicPartition, 1)}}
	resp, err := Ask[*kmsg.DescribeQuorumResponse](ctx, addr, req)
	if err != nil {
		return 0, nil, err
	}
	for _, t := range resp.Topics {
		if p := t.Partitions[0]; p.ErrorCode == 0 && p.LeaderID > 0 {
			for _, v := range p.CurrentVoters {
				voters = append(voters, v.ReplicaID)
			}
			return p.LeaderID, voters, nil
		}
	}
	return 0, nil, errors.Join(errors.New("the quorum has no leader"), kerr.ErrorForCode(resp.ErrorCode))
}
