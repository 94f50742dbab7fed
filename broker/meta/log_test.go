package meta_test

import (
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"millrace/broker/meta"
	"millrace/broker/meta/metatest"
	"millrace/net/runtest"
	"millrace/segment"
	"millrace/segment/batch"
)

// onDisk opens a Store in a log dir; close ends both.
func onDisk(t *testing.T, path string) (s *meta.Store, close func(), err error) {
	t.Helper()
	return openWith(t, path, meta.Options{})
}

// openWith completes o and opens a Store in a log dir. The default is node 1 alone.
func openWith(t *testing.T, path string, o meta.Options) (s *meta.Store, close func(), err error) {
	t.Helper()
	return openAfter(t, path, o, func() {})
}

// openAfter is like openWith, and calls dirOpened before it opens the Store.
func openAfter(t *testing.T, path string, o meta.Options, dirOpened func()) (s *meta.Store, close func(), err error) {
	t.Helper()
	if o.Config == nil {
		o.Config = metatest.Config(t, map[string]string{"log.dirs": path})
	}
	o.ClusterID, o.Logger = metatest.ClusterID, slog.New(slog.DiscardHandler)
	o.Dir, err = segment.OpenDir(segment.DirOptions{
		Path: path, NodeID: o.Config.NodeID, ClusterID: o.ClusterID, Engine: "pwritev2", IO: "buffered",
		SlabBytes: 16 << 20, RetentionCheckInterval: -1, Disk: o.Disk, Logger: o.Logger,
	})
	if err != nil {
		t.Fatal(err)
	}
	dirOpened()
	s, err = meta.Open(o)
	opened := s
	close = sync.OnceFunc(func() {
		if opened != nil {
			opened.Close()
		}
		if err := o.Dir.Close(); err != nil {
			t.Error(err)
		}
	})
	t.Cleanup(close)
	return s, close, err
}

func TestTopicsAreThereAfterARestart(t *testing.T) {
	path := t.TempDir()
	for i := range 3 {
		s, close, err := onDisk(t, path)
		if err != nil {
			t.Fatal(err)
		}
		if n := len(s.Image().Topics()); n != i*10 {
			t.Errorf("%d topics after %d starts", n, i)
		}
		for j := range 10 {
			create(t, s, fmt.Sprintf("topic-%d-%d", i, j), 2)
		}
		close()
	}
}

// leaderChange is a control batch such as Apache Kafka's controllers write.
func leaderChange(t *testing.T) batch.Batch {
	t.Helper()
	w := batch.NewBuilder()
	w.Control = true
	w.Add(0, []byte{0, 0, 0, 2}, []byte{0, 0})
	b, err := w.Build(nil)
	if err != nil {
		t.Fatal(err)
	}
	return b
}

// A controller of Apache Kafka begins an epoch each time it is elected.
func TestALogWithALeaderEpochOfKafkaAcceptsCommits(t *testing.T) {
	path := t.TempDir()
	s, close, err := onDisk(t, path)
	if err != nil {
		t.Fatal(err)
	}
	create(t, s, "before", 1)
	close()

	dir, err := segment.OpenDir(segment.DirOptions{Path: path, NodeID: 1, ClusterID: metatest.ClusterID})
	if err != nil {
		t.Fatal(err)
	}
	log, err := dir.OpenLog(meta.ClusterMetadata, 0, segment.LogOptions{
		TopicID: meta.ID{15: 1}, Config: segment.LogConfig{SegmentBytes: 1 << 20, SegmentMs: 1 << 40, SegmentIndexBytes: 1 << 20},
	})
	if err != nil {
		t.Fatal(err)
	}
	b := leaderChange(t)
	if _, err := log.Append(b, 3); err != nil {
		t.Fatal(err)
	}
	if err := dir.Close(); err != nil {
		t.Fatal(err)
	}

	s, close, err = onDisk(t, path)
	defer close()
	if err != nil {
		t.Fatal(err)
	}
	create(t, s, "after", 1)
}

// Apache Kafka deletes the beginning of the metadata log once it has a snapshot of it.
func TestALogWithoutItsBeginningNeedsTheSnapshot(t *testing.T) {
	path := filepath.Join(t.TempDir(), "data[1]") // not a glob pattern
	s, close, err := openWith(t, path, meta.Options{SnapshotBytes: 1})
	if err != nil {
		t.Fatal(err)
	}
	create(t, s, "before", 2)
	end := s.Image().Version + 1
	l, _ := s.Leadership()
	file := func(format string, a ...any) string {
		return filepath.Join(path, "__cluster_metadata-0", fmt.Sprintf(format, a...))
	}
	snapshot := file("%020d-%010d.checkpoint", end, l.Epoch)
	runtest.Until(t, 30*time.Second, "the snapshot is written", func() bool { _, err := os.Stat(snapshot); return err == nil })
	close()
	content, err := os.ReadFile(snapshot)
	if err != nil {
		t.Fatal(err)
	}
	b := leaderChange(t)
	b.SetBaseOffset(end)
	b.SetLeaderEpoch(int32(l.Epoch))
	asKafkaLeftIt := func() {
		t.Helper()
		if err := errors.Join(
			os.RemoveAll(path), os.MkdirAll(file(""), 0o755),
			os.WriteFile(snapshot, content, 0o644),
			os.WriteFile(file("%020d-%010d.checkpoint", end-1, 0), nil, 0o644), // older than the log
			os.WriteFile(file("%020d.log", end), b, 0o644),
		); err != nil {
			t.Fatal(err)
		}
	}
	asKafkaLeftIt()
	for range 2 {
		s, close, err = onDisk(t, path)
		if err != nil {
			t.Fatal(err)
		}
		if s.Image().Topic("before") == nil {
			t.Error("the topic is gone")
		}
		create(t, s, fmt.Sprintf("after-%d", s.Image().Version), 1)
		close()
	}
	asKafkaLeftIt()
	good, err := os.ReadFile(snapshot)
	if err != nil {
		t.Fatal(err)
	}
	for what, at := range map[string]int{"length": 10, "CRC": 18, "records": len(good) - 2} {
		good[at] ^= 1
		if err := os.WriteFile(snapshot, good, 0o644); err != nil {
			t.Fatal(err)
		}
		good[at] ^= 1
		_, close, err = onDisk(t, path)
		close()
		if damaged := new(*meta.CorruptionError); !errors.As(err, damaged) {
			t.Errorf("a bit flipped in the snapshot's %s: %v", what, err)
		}
	}
	if err := os.Remove(snapshot); err != nil {
		t.Fatal(err)
	}
	_, close, err = onDisk(t, path)
	close()
	var damaged *meta.CorruptionError
	if !errors.As(err, &damaged) || damaged.Offset != end {
		t.Errorf("without the snapshot: %v", err)
	}
}

func TestCorruptFileFailsStartupAndIsNamed(t *testing.T) {
	for name, damage := range map[string]func(data []byte) (_ []byte, at int){
		"bit flipped in the middle":     func(data []byte) ([]byte, int) { data[len(data)/2] ^= 1; return data, len(data) / 2 },
		"bit flipped in the last batch": func(data []byte) ([]byte, int) { data[len(data)-2] ^= 1; return data, len(data) - 2 },
		"last batch cut":                func(data []byte) ([]byte, int) { return data[:len(data)-2], len(data) - 2 },
		"last batch zeroed":             func(data []byte) ([]byte, int) { clear(data[len(data)-100:]); return data, len(data) - 100 },
	} {
		t.Run(name, func(t *testing.T) {
			path := filepath.Join(t.TempDir(), "data[1]") // not a glob pattern
			s, close, err := onDisk(t, path)
			if err != nil {
				t.Fatal(err)
			}
			for j := range 20 {
				create(t, s, fmt.Sprintf("topic-%d", j), 2)
			}
			close()
			file := filepath.Join(path, "__cluster_metadata-0", "00000000000000000000.log")
			data, err := os.ReadFile(file)
			if err != nil {
				t.Fatal(err)
			}
			data, at := damage(data)
			if err := os.WriteFile(file, data, 0o644); err != nil {
				t.Fatal(err)
			}
			_, close, err = onDisk(t, path)
			close()
			var damaged *meta.CorruptionError
			if !errors.As(err, &damaged) {
				t.Fatalf("open: %v", err)
			}
			if damaged.Path != file || damaged.Position <= 0 || damaged.Position > int64(at) || !strings.Contains(err.Error(), file) {
				t.Errorf("damage at %d of %s is reported as %v", at, file, err)
			}
		})
	}
}

func TestLostLogStopsTheStart(t *testing.T) {
	const log = "__cluster_metadata-0"
	for name, lose := range map[string]func(path string) error{
		"directory removed": func(path string) error { return os.RemoveAll(filepath.Join(path, log)) },
		"file removed":      func(path string) error { return os.Remove(filepath.Join(path, log, "00000000000000000000.log")) },
		"file emptied":      func(path string) error { return os.Truncate(filepath.Join(path, log, "00000000000000000000.log"), 0) },
		"file zeroed": func(path string) error {
			return os.WriteFile(filepath.Join(path, log, "00000000000000000000.log"), make([]byte, 8192), 0o644)
		},
	} {
		t.Run(name, func(t *testing.T) {
			path := t.TempDir()
			s, close, err := onDisk(t, path)
			if err != nil {
				t.Fatal(err)
			}
			create(t, s, "orders", 1)
			close()
			if err := os.Mkdir(filepath.Join(path, "orders-0"), 0o755); err != nil {
				t.Fatal(err)
			}
			if err := lose(path); err != nil {
				t.Fatal(err)
			}
			_, close, err = onDisk(t, path)
			close()
			if err == nil || !strings.Contains(err.Error(), log) {
				t.Errorf("open: %v", err)
			}
		})
	}
}

// A log that has lost whole batches at its end is valid in itself. After a snapshot, so is one that has lost its files.
func TestALostEndOfTheLogStopsEveryStartUntilABackupIsRestored(t *testing.T) {
	for name, lose := range map[string]func(file string, oldSize int64) error{
		"cut between batches": os.Truncate,
		"file emptied":        func(file string, _ int64) error { return os.Truncate(file, 0) },
		"file removed":        func(file string, _ int64) error { return os.Remove(file) },
	} {
		t.Run(name, func(t *testing.T) {
			path, backup := logWithoutQuorum(t, topicChanges("old", 1)...), t.TempDir()
			log := filepath.Join(path, "__cluster_metadata-0")
			file := filepath.Join(log, "00000000000000000000.log")
			run := func(topics ...string) (n int, err error) {
				s, close, err := onDisk(t, path)
				defer close()
				if err != nil {
					return 0, err
				}
				for _, name := range topics {
					create(t, s, name, 1)
				}
				return len(s.Image().Topics()), nil
			}
			_, err := run() // adoption takes a snapshot
			info, statErr := os.Stat(file)
			if err := errors.Join(err, statErr, os.CopyFS(backup, os.DirFS(log))); err != nil {
				t.Fatal(err)
			}
			_, err = run("new")
			if err := errors.Join(err, lose(file, info.Size())); err != nil {
				t.Fatal(err)
			}
			for range 2 {
				if n, err := run(); !errors.As(err, new(*meta.CorruptionError)) {
					t.Fatalf("started with %d topics, error %v", n, err)
				}
			}
			// These are the steps in OPERATIONS.md.
			err = errors.Join(os.RemoveAll(log), os.CopyFS(log, os.DirFS(backup)))
			for _, name := range []string{"recovery-point-offset-checkpoint", ".millrace_damaged"} {
				err = errors.Join(err, os.RemoveAll(filepath.Join(path, name)))
			}
			if n, runErr := run(); n != 1 || errors.Join(err, runErr) != nil {
				t.Errorf("after the restore: %d topics, error %v", n, errors.Join(err, runErr))
			}
		})
	}
}
