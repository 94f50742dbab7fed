package replica

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"millrace/broker/base/config"
	"millrace/broker/meta"
	"millrace/net/peer"
	"millrace/net/runtest"
	"millrace/replication"
	"millrace/replication/election"
	"millrace/replication/isr"
	"millrace/segment"
	"millrace/segment/batch"
)

// testCluster is a set of Managers that replicate over loopback. The test plays the controller: it changes leaders and
// ISRs by hand, and each change is applied to all running brokers before commit returns.
type testCluster struct {
	t       *testing.T
	brokers map[int32]*testBroker
	mu      sync.Mutex // serializes commits, starts and stops
	epoch   isr.BrokerEpoch
}

type testBroker struct {
	*Manager
	cluster  *testCluster
	id       int32
	paths    []string
	lost     []string
	disk     segment.Disk
	dirs     []*segment.Dir
	listener net.Listener
	reports  chan faultReport
	image    atomic.Pointer[meta.Image]
	running  atomic.Pointer[Manager] // nil unless the broker has registered
	// beforeAssign and afterAssign, if set, can delay or fail a request before or after it has taken effect.
	beforeAssign, afterAssign atomic.Pointer[func(context.Context) error]
}

var quiet = slog.New(slog.DiscardHandler)

// newCluster starts the brokers 1 to n, each with the given number of log dirs.
func newCluster(t *testing.T, n int32, dirs int) *testCluster {
	c := &testCluster{t: t, brokers: map[int32]*testBroker{}}
	for id := int32(1); id <= n; id++ {
		b := &testBroker{cluster: c, id: id, reports: make(chan faultReport)}
		for range dirs {
			b.paths = append(b.paths, t.TempDir())
		}
		cfg, _, err := config.NewTable().Load(map[string]string{"node.id": fmt.Sprint(id), "log.dirs": b.paths[0]})
		c.check(err)
		b.image.Store(meta.NewImage(cfg, "c"))
		b.listener, err = net.Listen("tcp", "127.0.0.1:0")
		c.check(err)
		c.brokers[id] = b
		go b.accept()
		t.Cleanup(func() {
			b.listener.Close()
			b.stop()
		})
	}
	for _, b := range c.brokers {
		b.start()
	}
	return c
}

func (c *testCluster) check(err error) {
	c.t.Helper()
	if err != nil {
		c.t.Fatal(err)
	}
}

func (c *testCluster) commit(changes ...meta.Change) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.commitLocked(changes...)
}

func (c *testCluster) commitLocked(changes ...meta.Change) {
	for _, b := range c.brokers {
		prev := b.Image()
		next, err := prev.With(changes)
		if err != nil {
			c.t.Errorf("commit: %v", err)
			return
		}
		b.image.Store(next)
		if m := b.running.Load(); m != nil {
			m.Apply(prev, next)
		}
	}
}

// topicRecords creates a topic with one partition, which the first replica leads.
func topicRecords(name string, id meta.ID, replicas ...int32) []meta.Change {
	return []meta.Change{
		&meta.TopicRecord{Name: name, ID: id},
		&meta.PartitionRecord{TopicID: id, Replicas: replicas, ISR: replicas, Leader: replicas[0]},
	}
}

// topicT is the ID of the topic "t".
var topicT = meta.ID{1}

// createT creates the topic "t" and waits until its replicas are open and their log dirs are recorded.
func (c *testCluster) createT(replicas ...int32) {
	c.commit(topicRecords("t", topicT, replicas...)...)
	for _, id := range replicas {
		c.brokers[id].awaitRecorded()
	}
}

// elect changes the leader and the ISR of t-0.
func (c *testCluster) elect(leader int32, members ...int32) {
	c.commit(&meta.PartitionChangeRecord{TopicID: topicT, Leader: leader, ISR: append([]int32{}, members...), LeaderRecoveryState: -1})
}

func (c *testCluster) await(what string, done func() bool) {
	c.t.Helper()
	runtest.Until(c.t, time.Minute, what, done)
}

func (b *testBroker) Image() *meta.Image { return b.image.Load() }

func (*testBroker) Standing() isr.Standing { return isr.Current }
func (*testBroker) InSession() bool        { return true }

func (b *testBroker) AssignDirectories(ctx context.Context, list []election.Assignment) error {
	if f := b.beforeAssign.Load(); f != nil {
		if err := (*f)(ctx); err != nil {
			return err
		}
	}
	b.cluster.mu.Lock()
	for _, a := range list {
		if p := listedPartition(b.Image(), a.Partition); p != nil {
			dirs := make([]meta.ID, len(p.Replicas))
			copy(dirs, p.Directories)
			dirs[slices.Index(p.Replicas, b.id)] = a.Dir
			b.cluster.commitLocked(&meta.PartitionChangeRecord{
				TopicID: a.Partition.Topic, Partition: a.Partition.Index, Leader: meta.LeaderUnchanged, LeaderRecoveryState: -1, Directories: dirs,
			})
		}
	}
	b.cluster.mu.Unlock()
	if f := b.afterAssign.Load(); f != nil {
		return (*f)(ctx)
	}
	return nil
}

// ReportFaults passes the report to the test, and waits for its answer.
func (b *testBroker) ReportFaults(ctx context.Context, list []election.ReplicaFault) error {
	report := faultReport{list, make(chan error)}
	select {
	case b.reports <- report:
	case <-ctx.Done():
	}
	select {
	case err := <-report.answer:
		return err
	case <-ctx.Done():
		return ctx.Err()
	}
}

type faultReport struct {
	faults []election.ReplicaFault
	answer chan error
}

func (b *testBroker) accept() {
	for {
		raw, err := b.listener.Accept()
		if err != nil {
			return
		}
		conn, err := (peer.Acceptor{}).Accept(raw, peer.Identity{ClusterID: "c", NodeID: b.id})
		if m := b.running.Load(); err == nil && m != nil {
			m.Node().Accept(conn)
		} else {
			raw.Close()
		}
	}
}

func (b *testBroker) dial(ctx context.Context, id int32, purpose peer.Purpose) (*peer.Conn, error) {
	return peer.Dialer(nil).Dial(ctx, b.cluster.brokers[id].listener.Addr().String(), peer.Identity{ClusterID: "c", NodeID: b.id}, id, purpose)
}

// load runs the part of a start that precedes the registration.
func (b *testBroker) load() {
	b.dirs = nil
	for _, path := range b.paths {
		d, err := segment.OpenDir(segment.DirOptions{
			Path: path, NodeID: b.id, ClusterID: "c", Disk: b.disk, SlabBytes: 16 << 20, RetentionCheckInterval: -1, Logger: quiet,
		})
		b.cluster.check(err)
		b.dirs = append(b.dirs, d)
	}
	b.Manager = New(Options{
		Dirs: b.dirs, LostDirs: b.lost, Metadata: b, Controller: b, Logger: quiet,
		Node: replication.NodeOptions{ID: b.id, Propose: func(election.Proposal) {}, Dial: b.dial, Logger: quiet},
	})
	b.cluster.check(b.Load(b.Image(), nil))
}

// register completes a start.
func (b *testBroker) register() {
	c := b.cluster
	c.mu.Lock()
	c.epoch++
	registration := election.Broker{ID: b.id, Epoch: c.epoch, Incarnation: meta.NewID(), Status: election.Active}
	for _, d := range b.dirs {
		registration.LogDirs = append(registration.LogDirs, dirID(d))
	}
	b.Activate(c.epoch)
	b.Apply(b.Applied(), b.Image())
	b.running.Store(b.Manager)
	c.mu.Unlock()
	decision := election.Decision{Records: []election.Record{election.RegisterBroker{Broker: registration}}}
	c.commit(meta.DecisionChanges(decision, &meta.BrokerInfo{})...)
	b.FinishStartup()
}

func (b *testBroker) start() {
	b.load()
	b.register()
}

func (b *testBroker) stop() {
	if b.Manager == nil {
		return
	}
	b.cluster.mu.Lock()
	b.running.Store(nil)
	b.cluster.mu.Unlock()
	b.Close()
	for _, d := range b.dirs {
		d.Close()
	}
	b.Manager = nil
}

// partition returns t-0 once it is open.
func (b *testBroker) partition() *replication.Partition {
	b.cluster.t.Helper()
	b.AwaitLogs(b.cluster.t.Context())
	p, err := b.Lookup("t", 0)
	b.cluster.check(err)
	return p
}

// recordedDir returns the log dir of t-0 according to the metadata.
func (b *testBroker) recordedDir() meta.ID {
	return b.Image().Topic("t").Partitions[0].Directory(b.id)
}

func (b *testBroker) awaitRecorded() {
	b.cluster.t.Helper()
	p := b.partition()
	b.cluster.await("the log dir to be recorded", func() bool { return b.recordedDir() == dirID(p.Log().Dir()) })
}

// otherDir returns the one of two log dirs that t-0 is not in.
func (b *testBroker) otherDir() *segment.Dir {
	return b.dirs[1-slices.Index(b.dirs, b.partition().Log().Dir())]
}

type outcome chan error

func (o outcome) Appended(_ int, err error) { o <- err }

// produce appends one batch to t-0 for each value, and waits for the acknowledgements.
func (b *testBroker) produce(acks isr.Acks, values ...string) {
	b.cluster.t.Helper()
	p, done := b.partition(), make(outcome, 1)
	for _, v := range values {
		record := oneRecord(b.cluster.t, v)
		_, err := p.AppendAsLeader(record, segment.TxnRules{}, acks, done, 0)
		for errors.Is(err, segment.ErrWouldBlock) && p.Await(err, time.Minute) {
			_, err = p.AppendAsLeader(record, segment.TxnRules{}, acks, done, 0)
		}
		b.cluster.check(err)
		b.cluster.check(<-done)
	}
}

// awaitValues waits until the log of t-0 consists of the given records.
func (b *testBroker) awaitValues(want ...string) {
	b.cluster.t.Helper()
	b.cluster.await(fmt.Sprintf("broker %d to have %q", b.id, want), func() bool {
		return slices.Equal(valuesOf(b.partition().Log()), want)
	})
}

func valuesOf(l *segment.Log) (values []string) {
	_ = l.Batches(segment.BatchOptions{Offset: l.LogStartOffset(), UpTo: l.LogEndOffset()}, func(b batch.Batch) error {
		return batch.ForEach(b, 1<<20, func(r *batch.Record) error {
			values = append(values, string(r.Value))
			return nil
		})
	})
	return values
}
