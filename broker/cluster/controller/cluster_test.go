package controller_test

import (
	"context"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"millrace/broker/cluster/controller"
	"millrace/broker/meta"
	"millrace/broker/meta/metatest"
	"millrace/replication/election"
	"millrace/replication/isr"
)

// cluster is a controller on node 1 whose brokers are played by the test. Sessions do not expire unless the test sets
// broker.session.timeout.ms.
type cluster struct {
	*bench
	output *logBuffer
}

type logBuffer struct {
	mu   sync.Mutex
	text strings.Builder
}

func (b *logBuffer) Write(p []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.text.Write(p)
}

// take returns what has been logged since the last call.
func (b *logBuffer) take() string {
	b.mu.Lock()
	defer b.mu.Unlock()
	defer b.text.Reset()
	return b.text.String()
}

// openCluster starts brokers 1 to n.
func openCluster(t *testing.T, n int, props map[string]string) *cluster {
	t.Helper()
	return openClusterWith(t, make([]string, n), props, controller.Options{})
}

// openClusterWith starts one broker in each of racks.
func openClusterWith(t *testing.T, racks []string, props map[string]string, o controller.Options) *cluster {
	t.Helper()
	all := map[string]string{"broker.session.timeout.ms": "3600000"}
	maps.Copy(all, props)
	store, log := metatest.Open(t, all)
	c := &cluster{&bench{t: t, store: store, log: log}, &logBuffer{}}
	o.Logger = slog.New(slog.NewTextHandler(c.output, nil))
	c.Controller = controller.New(store, o)
	t.Cleanup(c.Close)
	for i, rack := range racks {
		id := int32(i + 1)
		c.register(c.registration(id), rack)
		c.heartbeat(id)
	}
	return c
}

func (c *cluster) must(err error) {
	c.t.Helper()
	if err != nil {
		c.t.Fatal(err)
	}
}

func (c *cluster) member(id int32) isr.Member {
	if n, ok := c.image().Broker(id); ok {
		return isr.Member{ID: id, Epoch: n.Epoch}
	}
	return isr.Member{ID: id, Epoch: isr.NoBrokerEpoch}
}

// registration returns the request of a broker that has crashed, and has kept its disk.
func (c *cluster) registration(id int32) election.Registration {
	return election.Registration{
		ID: id, Incarnation: meta.NewID(), LogDirs: []election.UUID{metatest.LogDir(id)},
		Replaces: c.member(id).Epoch, CleanShutdownEpoch: isr.NoBrokerEpoch,
	}
}

func (c *cluster) register(r election.Registration, rack string) {
	c.t.Helper()
	info := meta.LocalBrokerInfo(c.image().Config)
	info.Rack = rack
	epoch, err := c.RegisterBroker(r, info)
	c.must(err)
	if want := c.member(r.ID).Epoch; epoch != want {
		c.t.Fatalf("broker %d was given epoch %d, but the image has %d", r.ID, epoch, want)
	}
}

func (c *cluster) start(ids ...int32) {
	c.t.Helper()
	for _, id := range ids {
		c.register(c.registration(id), "")
		c.heartbeat(id)
	}
}

func (c *cluster) send(h election.Heartbeat, stalled ...meta.ID) (election.Status, []election.LogQuery) {
	c.t.Helper()
	h.Epoch, h.NextMetadataOffset = c.member(h.ID).Epoch, c.image().Version+1
	for _, dir := range stalled {
		h.Condition.UnwritableDirs = append(h.Condition.UnwritableDirs, dir)
	}
	status, queries, err := c.BrokerHeartbeat(h)
	c.must(err)
	return status, queries
}

func (c *cluster) heartbeat(id int32) []election.LogQuery {
	c.t.Helper()
	status, queries := c.send(election.Heartbeat{ID: id})
	if status != election.Active {
		c.t.Fatalf("broker %d is %v after a heartbeat", id, status)
	}
	return queries
}

func (c *cluster) kill(ids ...int32) {
	for _, id := range ids {
		c.ConnectionRefused(id, c.member(id).Epoch)
		c.ConnectionRefused(id, c.member(id).Epoch)
		_ = c.AlterPartitions(nil) // any request waits for the fencing; some tests make its commit fail
	}
}

func (c *cluster) status(id int32) election.Status {
	n, _ := c.image().Broker(id)
	return n.Status
}

// createOn creates a topic with one partition on the given brokers.
func (c *cluster) createOn(name string, replicas []int32, cfg ...string) {
	c.t.Helper()
	t := assigned(name, -1, -1, map[int32][]int32{0: replicas})
	t.Configs = topic(name, -1, -1, cfg...).Configs
	c.mustCreate(t)
}

func (c *cluster) partitionID(name string, index int) election.PartitionID {
	return election.PartitionID{Topic: c.image().Topic(name).ID, Index: int32(index)}
}

// proposal returns the request of a partition's leader for an ISR.
func (c *cluster) proposal(name string, index int, members ...int32) election.Proposal {
	s := c.image().Topic(name).PartitionState(int32(index))
	p := election.Proposal{Partition: c.partitionID(name, index), AlterPartition: isr.AlterPartition{
		Leader: c.member(s.Leader), LeaderEpoch: s.LeaderEpoch, PartitionEpoch: s.PartitionEpoch, Reason: "follower caught up",
	}}
	for _, id := range members {
		p.ISR = append(p.ISR, c.member(id))
	}
	return p
}

// expect checks the first partition of a topic.
func (c *cluster) expect(name, want string) {
	c.t.Helper()
	p := c.image().Topic(name).Partitions[0]
	if got := fmt.Sprintf("leader=%d isr=%v elr=%v", p.Leader, p.ISR, slices.Sorted(slices.Values(p.ELR))); got != want {
		c.t.Fatalf("%s-0 has %s, want %s", name, got, want)
	}
}

func (c *cluster) expectLogged(texts ...string) {
	c.t.Helper()
	output := c.output.take()
	for _, text := range texts {
		if !strings.Contains(output, text) {
			c.t.Errorf("%s is not in the log:\n%s", text, output)
		}
	}
}

// await waits for an image that satisfies done. It calls each, if not nil, every few milliseconds meanwhile.
func (c *cluster) await(what string, done func(im *meta.Image) bool, each func()) {
	c.t.Helper()
	for deadline := time.Now().Add(30 * time.Second); ; {
		im := c.image()
		if done(im) {
			return
		}
		if time.Now().After(deadline) {
			c.t.Fatalf("timed out waiting for %s", what)
		}
		if each != nil {
			each()
		}
		ctx, cancel := context.WithTimeout(c.t.Context(), 10*time.Millisecond)
		_ = c.store.AwaitApplied(ctx, im.Version+1) // the loop checks both outcomes
		cancel()
	}
}

func leads(name string, id int32) func(*meta.Image) bool {
	return func(im *meta.Image) bool { return im.Topic(name).Partitions[0].Leader == id }
}

// report answers log queries for a replica that ends at endOffset.
func (c *cluster) report(queries []election.LogQuery, endOffset int64) {
	c.t.Helper()
	var reports []election.LogReport
	for _, q := range queries {
		reports = append(reports, election.LogReport{LogQuery: q, BrokerEpoch: c.member(q.Broker).Epoch, Summary: isr.Summary{EndOffset: endOffset}})
	}
	c.must(c.ReportLogs(reports))
}
