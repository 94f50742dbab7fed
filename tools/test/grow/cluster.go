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

	"millrace/tools/test/rig"
)

var readyBanner = regexp.MustCompile(`, node (\d+), ready in `)

type node struct {
	*rig.Broker
	id       int32
	data     string
	draining bool // the process is expected to exit
}

// cluster is the nodes that have been started and not been drained.
type cluster struct{ nodes []*node }

// add runs a serve command, and waits until it prints that the node is ready.
func (c *cluster) add(ctx context.Context, command string) error {
	data := flagValue(command, "--data-dir")
	n := &node{Broker: rig.NewCommand(command, data+".log", flagValue(command, "--listen")), data: data}
	if err := n.Start(); err != nil {
		return err
	}
	c.nodes = append(c.nodes, n)
	return rig.Eventually(ctx, c, func(context.Context) error {
		output, err := os.ReadFile(n.Log)
		m := readyBanner.FindSubmatch(output)
		if m == nil {
			return errors.Join(errors.New("the node is not ready"), err)
		}
		id, err := strconv.Atoi(string(m[1]))
		n.id = int32(id)
		return err
	})
}

// node returns the node with an ID, or nil.
func (c *cluster) node(id int32) *node {
	if i := slices.IndexFunc(c.nodes, func(n *node) bool { return n.id == id }); i >= 0 {
		return c.nodes[i]
	}
	return nil
}

func (c *cluster) running() []*node {
	return slices.DeleteFunc(slices.Clone(c.nodes), func(n *node) bool { return n.PID() == 0 })
}

// CheckRunning implements rig.Nodes.
func (c *cluster) CheckRunning() error {
	for _, n := range c.running() {
		select {
		case <-n.Ended():
			return n.Explain(fmt.Errorf("node %d has exited by itself", n.id))
		default:
		}
	}
	return nil
}

// awaitExit waits until a drained node has exited with status 0, and forgets it.
func (c *cluster) awaitExit(ctx context.Context, n *node) error {
	ctx, cancel := context.WithTimeout(ctx, rig.Patience)
	defer cancel()
	select {
	case <-ctx.Done():
		return n.Explain(fmt.Errorf("node %d still runs after its drain", n.id))
	case <-n.Ended():
	}
	c.nodes = slices.DeleteFunc(c.nodes, func(other *node) bool { return other == n })
	return n.Stop(ctx) // reports the exit status
}

type partitionID struct {
	topic string
	index int32
}

func (id partitionID) String() string { return fmt.Sprintf("%s-%d", id.topic, id.index) }

// view is one node's answer to a Metadata request.
type view struct {
	brokers    []int32 // those that are live
	partitions map[partitionID]kmsg.MetadataResponseTopicPartition
}

func newView(m *kmsg.MetadataResponse) view {
	v := view{partitions: map[partitionID]kmsg.MetadataResponseTopicPartition{}}
	for _, b := range m.Brokers {
		v.brokers = append(v.brokers, b.NodeID)
	}
	for _, t := range m.Topics {
		for _, p := range t.Partitions {
			v.partitions[partitionID{*t.Topic, p.Partition}] = p
		}
	}
	return v
}

func (n *node) view(ctx context.Context) (view, error) {
	m, err := rig.Ask[*kmsg.MetadataResponse](ctx, n.Addr, kmsg.NewPtrMetadataRequest())
	if err != nil {
		return view{}, err
	}
	return newView(m), nil
}

// sizeOf returns the size of the node's replica of a partition, or 0 if it has none.
func (n *node) sizeOf(ctx context.Context, id partitionID) (size int64, err error) {
	req := kmsg.NewPtrDescribeLogDirsRequest()
	req.Topics = []kmsg.DescribeLogDirsRequestTopic{{Topic: id.topic, Partitions: []int32{id.index}}}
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
type moves map[partitionID]kmsg.ListPartitionReassignmentsResponseTopicPartition

type state struct {
	view
	moves      moves
	controller int32
	voters     []int32
}

// observe asks one running node.
func (c *cluster) observe(ctx context.Context) (s state, err error) {
	n := c.running()[0]
	err = rig.Eventually(ctx, c, func(ctx context.Context) error {
		listed, err := rig.Ask[*kmsg.ListPartitionReassignmentsResponse](ctx, n.Addr, kmsg.NewPtrListPartitionReassignmentsRequest())
		if err != nil {
			return err
		}
		s.moves = moves{}
		for _, t := range listed.Topics {
			for _, p := range t.Partitions {
				s.moves[partitionID{t.Topic, p.Partition}] = p
			}
		}
		var viewErr error
		s.view, viewErr = n.view(ctx)
		s.controller, s.voters, err = rig.Quorum(ctx, n.Addr)
		return errors.Join(kerr.ErrorForCode(listed.ErrorCode), viewErr, err)
	})
	return s, err
}

// checkViews checks that each running node lists just the running nodes, and that accept holds for every partition.
func (c *cluster) checkViews(ctx context.Context, accept func(partitionID, kmsg.MetadataResponseTopicPartition) bool) error {
	running := c.running()
	for _, n := range running {
		v, err := n.view(ctx)
		if err != nil {
			return err
		}
		if len(v.brokers) != len(running) {
			return fmt.Errorf("node %d lists the live brokers %v, but %d are running", n.id, v.brokers, len(running))
		}
		for id, p := range v.partitions {
			if !accept(id, p) {
				return fmt.Errorf("node %d says that %v has leader %d, replicas %v and ISR %v", n.id, id, p.Leader, p.Replicas, p.ISR)
			}
		}
	}
	return nil
}

// awaitInSync waits until every partition has a leader and all replicas in sync, except those that a move is adding.
func (c *cluster) awaitInSync(ctx context.Context) error {
	return rig.Eventually(ctx, c, func(ctx context.Context) error {
		s, err := c.observe(ctx)
		if err != nil {
			return err
		}
		return c.checkViews(ctx, func(id partitionID, p kmsg.MetadataResponseTopicPartition) bool {
			return p.Leader >= 0 && !slices.ContainsFunc(p.Replicas, func(broker int32) bool {
				return !slices.Contains(p.ISR, broker) && !slices.Contains(s.moves[id].AddingReplicas, broker)
			})
		})
	})
}

// stop shuts all nodes down at the same time.
func (c *cluster) stop(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, rig.Patience)
	defer cancel()
	return rig.Together(c.nodes, func(n *node) error { return n.Stop(ctx) })
}

func (c *cluster) close() {
	for _, n := range c.nodes {
		_ = n.Kill() // the run's outcome is already known
	}
}
