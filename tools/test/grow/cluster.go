package grow

import (
	"context"
	"errors"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strconv"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/broker/meta"
	"millrace/tools/test/rig"
)

var readyBanner = regexp.MustCompile(`, node (\d+), ready in `)

// cluster is the nodes that have been started and not been drained. The tutorial's commands start them.
type cluster struct {
	rig.Cluster
	draining *rig.Broker // the node that is expected to exit, or nil
}

// add runs a serve command, and waits until it prints that the node is ready.
func (c *cluster) add(ctx context.Context, command string) error {
	data := flagValue(command, "--data-dir")
	n := rig.NewCommand(command, data+".log", flagValue(command, "--listen"))
	n.Data = data
	if err := n.Start(); err != nil {
		return err
	}
	c.Nodes = append(c.Nodes, n)
	return rig.Eventually(ctx, c, func(context.Context) error {
		output, err := os.ReadFile(n.Log)
		m := readyBanner.FindSubmatch(output)
		if m == nil {
			return errors.Join(errors.New("the node is not ready"), err)
		}
		id, err := strconv.Atoi(string(m[1]))
		n.ID = int32(id)
		return err
	})
}

// node returns the node with an ID, or nil.
func (c *cluster) node(id int32) *rig.Broker {
	if i := slices.IndexFunc(c.Nodes, func(n *rig.Broker) bool { return n.ID == id }); i >= 0 {
		return c.Nodes[i]
	}
	return nil
}

// awaitExit waits until a drained node has exited with status 0, and forgets it.
func (c *cluster) awaitExit(ctx context.Context, n *rig.Broker) error {
	ctx, cancel := context.WithTimeout(ctx, rig.Patience)
	defer cancel()
	select {
	case <-ctx.Done():
		return n.Explain(fmt.Errorf("node %d still runs after its drain", n.ID))
	case <-n.Ended():
	}
	c.Nodes, c.draining = slices.DeleteFunc(c.Nodes, func(other *rig.Broker) bool { return other == n }), nil
	return n.Stop(ctx) // reports the exit status
}

// partitions are those of one node's answer to a Metadata request.
type partitions map[meta.TopicPartition]kmsg.MetadataResponseTopicPartition

func partitionsOf(m *kmsg.MetadataResponse) partitions {
	all := partitions{}
	for _, t := range m.Topics {
		for _, p := range t.Partitions {
			all[meta.TopicPartition{Topic: *t.Topic, Partition: p.Partition}] = p
		}
	}
	return all
}

// sizeOf returns the size of a node's replica of a partition, or 0 if it has none.
func sizeOf(ctx context.Context, n *rig.Broker, id meta.TopicPartition) (size int64, err error) {
	req := kmsg.NewPtrDescribeLogDirsRequest()
	req.Topics = []kmsg.DescribeLogDirsRequestTopic{{Topic: id.Topic, Partitions: []int32{id.Partition}}}
	resp, err := rig.Ask[*kmsg.DescribeLogDirsResponse](ctx, n.Addr, req)
	if err != nil {
		return 0, err
	}
	for _, dir := range resp.Dirs {
		for _, t := range dir.Topics {
			for _, p := range t.Partitions {
				size += p.Size
			}
		}
	}
	return size, nil
}

// moves are the reassignments in progress.
type moves map[meta.TopicPartition]kmsg.ListPartitionReassignmentsResponseTopicPartition

type state struct {
	partitions partitions
	moves      moves
	controller int32
	voters     []int32
}

// observe asks one running node.
func (c *cluster) observe(ctx context.Context) (s state, err error) {
	n := c.Running()[0]
	err = rig.Eventually(ctx, c, func(ctx context.Context) error {
		listed, err := rig.Ask[*kmsg.ListPartitionReassignmentsResponse](ctx, n.Addr, kmsg.NewPtrListPartitionReassignmentsRequest())
		if err != nil {
			return err
		}
		s.moves = moves{}
		for _, t := range listed.Topics {
			for _, p := range t.Partitions {
				s.moves[meta.TopicPartition{Topic: t.Topic, Partition: p.Partition}] = p
			}
		}
		m, err := rig.Metadata(ctx, n.Addr)
		if err != nil {
			return err
		}
		s.partitions = partitionsOf(m)
		s.controller, s.voters, err = rig.Quorum(ctx, n.Addr)
		return errors.Join(kerr.ErrorForCode(listed.ErrorCode), err)
	})
	return s, err
}

// awaitInSync waits until every partition has a leader and all replicas in sync, except those that a move is adding.
func (c *cluster) awaitInSync(ctx context.Context) error {
	return rig.Eventually(ctx, c, func(ctx context.Context) error {
		s, err := c.observe(ctx)
		if err != nil {
			return err
		}
		return rig.CheckViews(ctx, c.Running(), func(topic string, p kmsg.MetadataResponseTopicPartition) bool {
			return p.Leader >= 0 && !slices.ContainsFunc(p.Replicas, func(broker int32) bool {
				return !slices.Contains(p.ISR, broker) && !slices.Contains(s.moves[meta.TopicPartition{Topic: topic, Partition: p.Partition}].AddingReplicas, broker)
			})
		})
	})
}
