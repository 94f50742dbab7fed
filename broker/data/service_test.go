package data

import (
	"log/slog"
	"sync/atomic"
	"testing"
	"time"

	"millrace/broker/config"
	"millrace/broker/meta"
	"millrace/broker/replica"
	"millrace/net/server"
	"millrace/segment"
)

// fixture is a Service over one log dir, with metadata that the test sets.
type fixture struct {
	*Service
	broker *config.Broker
	dir    *segment.Dir
	image  atomic.Pointer[meta.Image]
}

func (f *fixture) Image() *meta.Image { return f.image.Load() }

func (*fixture) Commit(func(*meta.Image) ([]meta.Change, error)) error { return nil }

func (*fixture) Malformed(*server.Request, error) {}

func (*fixture) BatchRejected(*server.Request, string, int32, int16, string) {}

// newFixture returns a Service without topics. disk may be nil.
func newFixture(t *testing.T, disk segment.Disk) *fixture {
	t.Helper()
	broker, _, err := config.Load(map[string]string{"log.dirs": t.TempDir()})
	if err != nil {
		t.Fatal(err)
	}
	return openFixture(t, broker, disk)
}

// restart closes the log dir and returns a new Service with the same topics.
func (f *fixture) restart(t *testing.T) *fixture {
	t.Helper()
	if err := f.dir.Close(); err != nil {
		t.Fatal(err)
	}
	next := openFixture(t, f.broker, nil)
	next.image.Store(f.Image())
	next.replicas.Load(f.Image(), nil)
	return next
}

func openFixture(t *testing.T, broker *config.Broker, disk segment.Disk) *fixture {
	t.Helper()
	log := slog.New(slog.DiscardHandler)
	dir, err := segment.OpenDir(segment.DirOptions{Path: broker.LogDirs[0], NodeID: 1, ClusterID: "c", RetentionCheckInterval: -1, Disk: disk, Logger: log})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { dir.Close() })
	f := &fixture{broker: broker, dir: dir}
	f.image.Store(meta.NewImage(broker, "c"))
	replicas := replica.New(replica.Options{Dirs: []*segment.Dir{dir}, Metadata: f, Logger: log})
	t.Cleanup(replicas.Close)
	f.Service = New(Options{Replicas: replicas, Metadata: f, BadRequests: f, LogDirs: 1, Now: time.Now})
	t.Cleanup(f.Close)
	return f
}

// publish makes an image with one topic the current one, and returns the function that applies it.
func (f *fixture) publish(t *testing.T, name string, partitions int) (apply func()) {
	t.Helper()
	cfg, err := f.broker.ResolveTopic(nil)
	if err != nil {
		t.Fatal(err)
	}
	next := meta.NewImage(f.broker, "c", &meta.Topic{Name: name, ID: meta.ID{1}, Config: cfg, Partitions: make([]meta.Partition, partitions)})
	prev := f.image.Swap(next)
	return func() { f.replicas.Apply(prev, next) }
}
