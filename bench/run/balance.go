package main

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"math/rand/v2"
	"os"
	"runtime"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/bench/load/launch"
	"millrace/broker/controller/balance"
	"millrace/broker/controller/balance/balancetest"
)

// addBalance adds the lines for the result of a balance.
func (s *clusterSuite) addBalance(what string, before, after *balance.Cluster, copied float64) {
	spread := balancetest.SpreadOf(after)
	s.limits = append(s.limits,
		limit(what+", bytes per broker, % from the mean", 100*spread.Bytes, 100*balancetest.Goal),
		limit(what+", leaders per broker, % from the mean", 100*spread.Leaders, 100*balancetest.Goal),
		limit(what+", bytes moved / the least possible", copied/balancetest.LeastBytes(before), 1.2))
}

// measurePlanner needs no nodes. It plans for a cluster that has grown from 80 to 100 brokers, in four racks.
func (s *clusterSuite) measurePlanner(context.Context, *nodes) error {
	const partitions, factor = 100_000, 4
	shape := balancetest.Shape{Brokers: 100, Empty: 20, Racks: 4, Disks: 2, Replicas: 3, SizeSpread: 1.5}
	measure := func(n int) (c *balance.Cluster, plan balance.Plan, seconds, allocatedGB float64) {
		var times []float64
		for range 3 {
			var before, after runtime.MemStats
			runtime.ReadMemStats(&before)
			shape.Partitions = n
			c = shape.New(rand.New(rand.NewPCG(1, 1)))
			start := time.Now()
			plan = balance.Balance(c, balance.Requested)
			times = append(times, time.Since(start).Seconds())
			runtime.ReadMemStats(&after)
			allocatedGB = float64(after.TotalAlloc-before.TotalAlloc) / 1e9
		}
		slices.Sort(times)
		return c, plan, times[len(times)/2], allocatedGB
	}
	_, _, shorter, _ := measure(partitions / factor)
	c, plan, seconds, allocatedGB := measure(partitions)
	what := "planning " + withCommas(partitions) + " partitions"
	s.limits = append(s.limits,
		limit(what+", s", seconds, 5),
		limit(what+", GB allocated in all", allocatedGB, 1),
		limit(what+", time per partition / that of "+withCommas(partitions/factor), seconds/factor/shorter, 1.5))
	s.addBalance(what, c, c.After(plan), float64(plan.Bytes()))
	return nil
}

// measureBalance fills two nodes with partitions of different sizes, and runs millrace cluster balance. The bytes moved
// are those that the nodes have received from each other.
func (s *clusterSuite) measureBalance(ctx context.Context, n *nodes) error {
	const partitions = 120
	topic := n.newTopic()
	if err := n.createOn(ctx, topic, partitions, 1, 2); err != nil {
		return err
	}
	if err := fillUnevenly(ctx, n, topic, partitions, s.balanceGB); err != nil {
		return err
	}
	before, receivedBefore, err := n.observeBalance(ctx)
	if err != nil {
		return err
	}
	if err := command(ctx, cmp.Or(os.Getenv("MILLRACE_BIN"), "bin/millrace"), "cluster", "balance", "-b", n.addr); err != nil {
		return err
	}
	after, received, err := n.observeBalance(ctx)
	if err != nil {
		return err
	}
	s.addBalance("balance from 2 to 3 nodes", before, after, received-receivedBefore)
	return n.o.remove(ctx, n.peer, work{partitions: partitions}, topic)
}

// fillUnevenly writes about gb to a topic. The sizes of its partitions have a log-normal distribution.
func fillUnevenly(ctx context.Context, n *nodes, topic string, partitions int32, gb float64) error {
	cl, err := kgo.NewClient(kgo.SeedBrokers(n.addrsWithout(0)...), kgo.RecordPartitioner(kgo.ManualPartitioner()),
		kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.UnknownTopicRetries(-1))
	if err != nil {
		return err
	}
	defer cl.Close()
	r, value := rand.New(rand.NewPCG(1, 1)), make([]byte, recordBytes)
	median := float64(recordsOf(gb, recordBytes)) / float64(partitions) / math.Exp(0.5)
	for p := range partitions {
		records := make([]*kgo.Record, 1+int(median*math.Exp(r.NormFloat64())))
		for i := range records {
			records[i] = &kgo.Record{Topic: topic, Partition: p, Value: value}
		}
		if err := cl.ProduceSync(ctx, records...).FirstErr(); err != nil {
			return err
		}
	}
	return nil
}

// observeBalance returns the placement, with the actual leaders in place of the preferred ones, and the bytes that all
// nodes have received by replication.
func (n *nodes) observeBalance(ctx context.Context) (c *balance.Cluster, received float64, err error) {
	m, err := ask[*kmsg.MetadataResponse](ctx, n.addrOf(1, 0), kmsg.NewPtrMetadataRequest())
	if err != nil {
		return nil, 0, err
	}
	c = &balance.Cluster{}
	for _, t := range m.Topics {
		for _, p := range t.Partitions {
			followers := slices.DeleteFunc(p.Replicas, func(id int32) bool { return id == p.Leader })
			id := balance.PartitionID{Topic: *t.Topic, Index: p.Partition}
			c.Partitions = append(c.Partitions, balance.NewPartition(id, p.Leader, append([]int32{p.Leader}, followers...), p.ISR, nil, nil))
		}
	}
	dirs := map[int32]*kmsg.DescribeLogDirsResponse{}
	for id := int32(1); id <= nodeCount; id++ {
		c.Brokers = append(c.Brokers, balance.Broker{ID: id})
		if dirs[id], err = ask[*kmsg.DescribeLogDirsResponse](ctx, n.addrOf(id, 0), kmsg.NewPtrDescribeLogDirsRequest()); err != nil {
			return nil, 0, err
		}
		bytes, err := n.metric(ctx, id, "millrace_replication_received_bytes_total")
		if err != nil {
			return nil, 0, err
		}
		received += bytes
	}
	c.SetLogDirs(dirs)
	return c, received, nil
}

// metric returns the value of a node's metric that has no labels.
func (n *nodes) metric(ctx context.Context, id int32, name string) (value float64, err error) {
	text, err := get(ctx, "http://"+n.addrOf(id, launch.HTTPOffset)+"/metrics")
	if err != nil {
		return 0, err
	}
	_, rest, _ := strings.Cut(string(text), "\n"+name+" ")
	if _, err := fmt.Sscan(rest, &value); err != nil {
		return 0, fmt.Errorf("read metric %s of node %d: %w", name, id, err)
	}
	return value, nil
}
