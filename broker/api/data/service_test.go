package data

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync/atomic"
	"testing"
	"time"

	"millrace/broker/base/config"
	"millrace/broker/base/metrics/status"
	"millrace/broker/meta"
	"millrace/broker/meta/metatest"
	"millrace/broker/node/replica"
	"millrace/net/peer"
	"millrace/net/server"
	"millrace/replication"
	"millrace/replication/election"
	"millrace/replication/isr"
	"millrace/segment"
	"millrace/segment/producer"
)

// fixture is the Service of broker 1, over one log dir, with metadata that the test sets. Brokers 2 and 3 are registered,
// but cannot be reached.
type fixture struct {
	*Service
	dir   *segment.Dir
	image atomic.Pointer[meta.Image]

	unconfirmed atomic.Bool // the standing
}

func (f *fixture) Image() *meta.Image { return f.image.Load() }

func (*fixture) AssignDirectories(ctx context.Context, _ []election.Assignment) error {
	<-ctx.Done()
	return ctx.Err()
}

func (f *fixture) Standing() isr.Standing {
	if f.unconfirmed.Load() {
		return isr.Unconfirmed
	}
	return isr.Current
}

func (*fixture) InSession() bool { return true }

func (*fixture) Malformed(*server.Request, error) {}

func (*fixture) BatchRejected(*server.Request, string, int32, int16, string) {}

// newFixture returns a Service without topics. disk may be nil.
func newFixture(t testing.TB, disk segment.Disk) *fixture {
	t.Helper()
	broker, _, err := config.NewTable(metatest.FeatureConfigs()).Load(map[string]string{"node.id": "1", "broker.rack": "rack1",
		"log.dirs": t.TempDir()})
	if err != nil {
		t.Fatal(err)
	}
	return openFixture(t, meta.NewImage(broker, "c"), disk)
}

// restart closes the log dir and returns a new Service with the same topics.
func (f *fixture) restart(t *testing.T) *fixture {
	t.Helper()
	f.opts.Replicas.Close()
	if err := f.dir.Close(); err != nil {
		t.Fatal(err)
	}
	return openFixture(t, f.Image(), nil)
}

func openFixture(t testing.TB, im *meta.Image, disk segment.Disk) *fixture {
	t.Helper()
	log := slog.New(slog.DiscardHandler)
	dir, err := segment.OpenDir(segment.DirOptions{
		Path: im.Config.LogDirs[0], NodeID: 1, ClusterID: "c", RetentionCheckInterval: -1, Disk: disk, Logger: log,
		ProducerBudget: producer.NewBudget(64 << 10),
	})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { dir.Close() })
	f := &fixture{dir: dir}
	f.image.Store(im)
	replicas := replica.New(replica.Options{
		Dirs: []*segment.Dir{dir}, Metadata: f, Controller: f, Logger: log,
		Node: replication.NodeOptions{
			ID: 1, Logger: log, Propose: func(election.Proposal) {},
			Dial: func(context.Context, int32, peer.Purpose) (*peer.Conn, error) { return nil, errors.New("unreachable") },
		},
	})
	t.Cleanup(replicas.Close)
	if err := replicas.Load(im, nil); err != nil {
		t.Fatal(err)
	}
	checker := &BatchChecker{Now: time.Now}
	f.Service = New(Options{
		Checker: checker, ClusterTime: time.Now,
		Filter: shardFilter{}, Replicas: replicas, Metadata: f, BadRequests: f, Traffic: new(status.Traffic), LogDirs: 1, Now: time.Now,
	})
	t.Cleanup(f.Close)

	epoch := isr.BrokerEpoch(im.Version + 2)
	replicas.Activate(epoch)
	for id := int32(1); id <= 3; id++ {
		b := election.Broker{ID: id, Epoch: epoch, Incarnation: meta.NewID(), Status: election.Active}
		info := &meta.BrokerInfo{Rack: fmt.Sprint("rack", id), EndPoints: []meta.BrokerEndPoint{{Name: "CLIENT", Host: fmt.Sprint("host", id), Port: 9092}}}
		f.commit(t, meta.DecisionChanges(election.Decision{Records: []election.Record{election.RegisterBroker{Broker: b}}}, info)...)()
	}
	replicas.FinishStartup()
	return f
}

// commit publishes an image with the changes, and returns the function that applies it.
func (f *fixture) commit(t testing.TB, changes ...meta.Change) (apply func()) {
	t.Helper()
	next, err := f.Image().With(changes)
	if err != nil {
		t.Fatal(err)
	}
	prev := f.image.Swap(next)
	return func() {
		f.opts.Replicas.Apply(prev, next)
		f.opts.Replicas.AwaitLogs(t.Context())
	}
}

// topicID is the ID of the one topic of a fixture.
var topicID = meta.ID{1}

// publish creates the topic or adds partitions to it, and returns the function that applies the image. The first of the
// replicas leads; the default is this broker alone.
func (f *fixture) publish(t testing.TB, name string, partitions int, replicas ...int32) (apply func()) {
	t.Helper()
	if len(replicas) == 0 {
		replicas = []int32{1}
	}
	changes, first := []meta.Change{&meta.TopicRecord{Name: name, ID: topicID}}, 0
	if existing := f.Image().Topic(name); existing != nil {
		changes, first = nil, len(existing.Partitions)
	}
	for i := first; i < partitions; i++ {
		changes = append(changes, &meta.PartitionRecord{TopicID: topicID, Partition: int32(i), Replicas: replicas, ISR: replicas, Leader: replicas[0]})
	}
	return f.commit(t, changes...)
}

// elect changes the leader and the ISR of partition 0, and returns the function that applies the image.
func (f *fixture) elect(t *testing.T, leader int32, members ...int32) (apply func()) {
	t.Helper()
	return f.commit(t, &meta.PartitionChangeRecord{TopicID: topicID, Leader: leader, ISR: members, LeaderRecoveryState: -1})
}

func (*fixture) ReportFaults(context.Context, []election.ReplicaFault) error { return nil }
