package cli

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/broker/config"
	"millrace/broker/controller/balance"
	"millrace/tools/client/health"

	"millrace/tools/client/admin"
)

// placementInterval is how often a verb that waits for moves looks at the cluster.
const placementInterval = 300 * time.Millisecond

// placement is where a cluster's replicas are, and which goals its controller pursues. A goal counts as long as any broker
// shows it, so that a broker whose metadata lags cannot end a wait early.
type placement struct {
	*balance.Cluster
	health.Goals
}

// placement asks the controller and every running broker.
func (s *session) placement() (*placement, error) {
	describe := kmsg.NewPtrDescribeClusterRequest()
	describe.IncludeFencedBrokers = true
	brokers, err := describe.RequestWith(s.ctx, s.client)
	if err == nil {
		err = admin.ResponseError(brokers.ErrorCode, brokers.ErrorMessage)
	}
	if err != nil {
		return nil, fmt.Errorf("list the brokers: %w", err)
	}
	p := &placement{Cluster: &balance.Cluster{}}
	for _, b := range brokers.Brokers {
		broker := balance.Broker{ID: b.NodeID}
		if b.Rack != nil {
			broker.Rack = *b.Rack
		}
		if b.IsFenced {
			broker.Status = balance.Down
		}
		p.Brokers = append(p.Brokers, broker)
	}
	slices.SortFunc(p.Brokers, func(a, b balance.Broker) int { return cmp.Compare(a.ID, b.ID) })
	if p.Partitions, err = s.partitionPlacement(); err != nil {
		return nil, err
	}
	return p, s.askBrokers(p)
}

func (s *session) partitionPlacement() (partitions []balance.Partition, err error) {
	list := kmsg.NewPtrListPartitionReassignmentsRequest()
	listed, err := list.RequestWith(s.ctx, s.client)
	if err == nil {
		err = admin.ResponseError(listed.ErrorCode, listed.ErrorMessage)
	}
	if err != nil {
		return nil, fmt.Errorf("list the reassignments: %w", err)
	}
	moving := map[balance.PartitionID]kmsg.ListPartitionReassignmentsResponseTopicPartition{}
	for _, t := range listed.Topics {
		for _, p := range t.Partitions {
			moving[balance.PartitionID{Topic: t.Topic, Index: p.Partition}] = p
		}
	}
	metadata, err := kmsg.NewPtrMetadataRequest().RequestWith(s.ctx, s.client)
	if err != nil {
		return nil, fmt.Errorf("list the partitions: %w", err)
	}
	for _, t := range metadata.Topics {
		for _, p := range t.Partitions {
			id := balance.PartitionID{Topic: *t.Topic, Index: p.Partition}
			move, ok := moving[id]
			if !ok {
				move.Replicas = p.Replicas
			}
			partitions = append(partitions, balance.NewPartition(id, p.Leader, move.Replicas, p.ISR, move.AddingReplicas, move.RemovingReplicas))
		}
	}
	slices.SortFunc(partitions, func(a, b balance.Partition) int {
		return cmp.Or(strings.Compare(a.Topic, b.Topic), cmp.Compare(a.Index, b.Index))
	})
	return partitions, nil
}

// askBrokers adds the log dirs and the goals. A broker that does not answer counts as down.
func (s *session) askBrokers(p *placement) error {
	ctx, cancel := context.WithTimeout(s.ctx, connectTimeout)
	defer cancel()
	var (
		asking  sync.WaitGroup
		mu      sync.Mutex
		logDirs = map[int32]*kmsg.DescribeLogDirsResponse{}
		configs []kmsg.DescribeConfigsResponseResource
		failure error = kerr.BrokerNotAvailable
	)
	for _, b := range p.Brokers {
		if b.Status != balance.Up {
			continue
		}
		asking.Go(func() {
			broker := s.client.Broker(int(b.ID))
			var dirs kmsg.Response
			goals, err := broker.RetriableRequest(ctx, health.GoalsRequest(b.ID))
			if err == nil {
				dirs, err = broker.RetriableRequest(ctx, kmsg.NewPtrDescribeLogDirsRequest())
			}
			mu.Lock()
			defer mu.Unlock()
			if err != nil {
				failure = err
				return
			}
			logDirs[b.ID], configs = dirs.(*kmsg.DescribeLogDirsResponse), append(configs, goals.(*kmsg.DescribeConfigsResponse).Resources...)
		})
	}
	asking.Wait()
	if len(logDirs) == 0 {
		return fmt.Errorf("describe the log dirs: %w", failure)
	}
	s.dropViews(p, logDirs)
	p.SetLogDirs(logDirs)
	p.Goals = health.ReadGoals(p.Cluster, configs)
	return nil
}

// alterGoal changes a cluster-wide config.
func (s *session) alterGoal(op kadm.IncrementalOp, key, value string) error {
	responses, err := s.admin.AlterBrokerConfigs(s.ctx, []kadm.AlterConfig{{Op: op, Name: key, Value: &value}})
	for _, r := range responses {
		err = cmp.Or(err, admin.WithMessage(r.Err, r.ErrMessage))
	}
	return err
}

// brokerNamed returns the broker that an argument names. A broker that is no longer registered counts as long as it has
// replicas.
func (p *placement) brokerNamed(arg string) (*balance.Broker, error) {
	if ids := config.BrokerIDs(arg); len(ids) == 1 && !strings.Contains(arg, ",") {
		if p.Broker(ids[0]) == nil && p.replicasOn(ids[0]) > 0 {
			p.SetMode(balance.Serving, ids[0])
		}
		if b := p.Broker(ids[0]); b != nil {
			return b, nil
		}
	}
	var ids []int32
	for _, b := range p.Brokers {
		ids = append(ids, b.ID)
	}
	return nil, fmt.Errorf("unknown broker %q; use one of the IDs %s", arg, joinIDs(ids))
}

func (p *placement) replicasOn(broker int32) (n int) {
	for i := range p.Partitions {
		if p.Partitions[i].IsOn(broker) {
			n++
		}
	}
	return n
}

// awaitPlacement looks at the cluster until done returns true, and returns what it saw last. Brokers may fail and
// restart meanwhile, so an error ends the wait only when it has lasted for the session's timeout.
func (s *session) awaitPlacement(done func(*placement) bool) (last *placement, err error) {
	seen := time.Now()
	err = s.poll(placementInterval, func() (bool, error) {
		p, err := s.placement()
		if err != nil {
			if time.Since(seen) < s.timeout {
				return false, nil
			}
			return false, err
		}
		last, seen = p, time.Now()
		return done(p), nil
	})
	return last, err
}

// dropViews removes the partitions of views, which move with those of their sources.
func (s *session) dropViews(p *placement, logDirs map[int32]*kmsg.DescribeLogDirsResponse) {
	var dirs []kmsg.DescribeLogDirsResponseDir
	for _, resp := range logDirs {
		dirs = append(dirs, resp.Dirs...)
	}
	topics := map[string]bool{}
	for _, partition := range p.Partitions {
		topics[partition.Topic] = true
	}
	views := health.Views(s.ctx, s.client, topics, dirs)
	p.Partitions = slices.DeleteFunc(p.Partitions, func(partition balance.Partition) bool { return views[partition.Topic] })
}
