// Package metatest provides a meta.Store on a quorum of one in a temporary directory, with fault injection. It is for
// the tests of packages that read or change the cluster's state.
package metatest

import (
	"fmt"
	"log/slog"
	"maps"
	"testing"

	"millrace/broker/base/config"
	"millrace/broker/base/naming"
	"millrace/broker/meta"
	"millrace/replication/election"
	"millrace/replication/isr"
	"millrace/replication/quorum"
	"millrace/segment"
	"millrace/segment/segmenttest"
)

// ClusterID is the cluster ID of the Stores that this package returns.
const ClusterID = "AAAAAAAAAAAAAAAAAAAAAQ"

// Log is the metadata log of a Store. Its exported fields may be set only between commits.
type Log struct {
	AppendError  error // refuses every batch once AppendsLeft is 0
	AppendsLeft  int
	DurableError error // makes the outcome of every commit unknown; the commit is lost

	path  string
	dir   *segment.Dir
	store *meta.Store
}

// Open returns the Store of node 1, configured by props. The node is the active controller and the only broker. The
// Store is closed when the test ends.
func Open(t testing.TB, props map[string]string, with ...config.Extension) (*meta.Store, *Log) {
	t.Helper()
	return OpenCluster(t, 1, props, with...)
}

// OpenCluster is like Open, with the active brokers 1 to n. Each has the one log dir LogDir(id), and an epoch equal to
// its ID. Broker 1 has the configured listeners and rack; the others have the same listeners on the following ports.
func OpenCluster(t testing.TB, n int, props map[string]string, with ...config.Extension) (*meta.Store, *Log) {
	t.Helper()
	s, l := OpenEmpty(t, props, with...)
	changes := []meta.Change{&meta.FeatureLevelRecord{Name: meta.MetadataVersion, Level: meta.MetadataLevel}}
	if n > 1 {
		changes = append(changes, &meta.FeatureLevelRecord{Name: meta.LevelFeature, Level: meta.HighestLevel})
	}
	for id := int32(1); int(id) <= n; id++ {
		info := meta.LocalBrokerInfo(s.Image().Config)
		for i := range info.EndPoints {
			info.EndPoints[i].Port += uint16(id - 1)
		}
		if id > 1 {
			info.Rack = ""
		}
		b := election.Broker{
			ID: id, Epoch: isr.BrokerEpoch(id), Incarnation: meta.NewID(), Status: election.Active, LogDirs: []election.UUID{LogDir(id)},
		}
		changes = append(changes, meta.DecisionChanges(election.Decision{Records: []election.Record{election.RegisterBroker{Broker: b}}}, &info)...)
	}
	if err := s.Commit(func(*meta.Image) ([]meta.Change, error) { return changes, nil }); err != nil {
		t.Fatalf("register brokers: %v", err)
	}
	return s, l
}

// OpenEmpty is like Open, for a new cluster that has no metadata version and no broker yet.
func OpenEmpty(t testing.TB, props map[string]string, with ...config.Extension) (*meta.Store, *Log) {
	t.Helper()
	l := &Log{path: t.TempDir()}
	t.Cleanup(func() { l.close(t) })
	return Reopen(t, l, props, with...), l
}

// LogDir returns the ID of the log dir of a broker that OpenCluster has registered.
func LogDir(broker int32) meta.ID {
	return meta.ID{0: 0xd1, 14: byte(broker >> 8), 15: byte(broker)}
}

// Reopen closes the Store of l and returns a new one that has replayed the log, as after a restart.
func Reopen(t testing.TB, l *Log, props map[string]string, with ...config.Extension) *meta.Store {
	t.Helper()
	l.close(t)
	quiet := slog.New(slog.DiscardHandler)
	disk := &segmenttest.Volatile{} // syncs would take most of a test's time
	var err error
	l.dir, err = segment.OpenDir(segment.DirOptions{
		Path: l.path, NodeID: 1, ClusterID: ClusterID, Engine: "pwritev2", IO: "buffered", SlabBytes: 16 << 20,
		RetentionCheckInterval: -1, Disk: disk, Logger: quiet,
	})
	if err != nil {
		t.Fatalf("open log dir: %v", err)
	}
	l.store, err = meta.Open(meta.Options{
		Dir: l.dir, Disk: disk, Config: Config(t, props, with...), ClusterID: ClusterID, Logger: quiet,
		BeforePropose: l.injectFault,
	})
	if err != nil {
		t.Fatalf("open store: %v", err)
	}
	return l.store
}

// Config returns the configuration of node 1 with props applied.
func Config(t testing.TB, props map[string]string, with ...config.Extension) *config.Broker {
	t.Helper()
	all := map[string]string{"node.id": "1", "log.dirs": t.TempDir(), "listeners": "PLAINTEXT://127.0.0.1:9092"}
	maps.Copy(all, props)
	b, _, err := config.NewTable(with...).Load(all)
	if err != nil {
		t.Fatalf("load config: %v", err)
	}
	return b
}

// Dir returns the path of the log dir.
func (l *Log) Dir() string { return l.path }

// EndOffset returns the offset after the last record in the log.
func (l *Log) EndOffset() int64 { return l.store.Quorum().Status().LogEndOffset }

func (l *Log) injectFault() error {
	switch {
	case l.DurableError != nil:
		return fmt.Errorf("%w: %w", quorum.ErrUnknownOutcome, l.DurableError)
	case l.AppendError == nil || l.AppendsLeft == 0:
		return l.AppendError
	}
	l.AppendsLeft--
	return nil
}

func (l *Log) close(t testing.TB) {
	if l.store != nil {
		l.store.Close()
	}
	if l.dir != nil {
		if err := l.dir.Close(); err != nil {
			t.Errorf("close log dir: %v", err)
		}
	}
	l.store, l.dir = nil, nil
}

// SupportLevel makes this program support the feature levels up to highest until the test ends. The test must not be
// parallel.
func SupportLevel(t testing.TB, highest int16) {
	before := meta.HighestLevel
	meta.HighestLevel, naming.HighestLevel = highest, highest
	t.Cleanup(func() { meta.HighestLevel, naming.HighestLevel = before, before })
}
