package replica

import (
	"errors"
	"io"
	"log/slog"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"millrace/segment"
	"millrace/segment/batch"
)

// fullDir is a disk on which no log gets another name while full says so.
type fullDir struct {
	segment.RealDisk
	full *bool
}

func (d fullDir) Rename(from, to string) error {
	if *d.full && strings.HasSuffix(from, "-future") {
		return unix.ENOSPC
	}
	return d.RealDisk.Rename(from, to)
}

// A replica whose move was decided is a copy under another name until a last step. Where that failed at first, an empty log
// took its place, and the next start deleted both that had the records.
func TestAMovedReplicaIsNotMadeAnewWhenItsLastStepFails(t *testing.T) {
	full := true
	config := segment.LogConfig{SegmentBytes: 1 << 20, SegmentMs: 1 << 40, SegmentIndexBytes: 1 << 16, IndexIntervalBytes: 4096, RetentionMs: -1, RetentionBytes: -1}
	open := func(disk segment.Disk) *segment.Dir {
		d, err := segment.OpenDir(segment.DirOptions{
			Path: t.TempDir(), NodeID: 1, ClusterID: "c", Disk: disk, RetentionCheckInterval: -1, Logger: slog.New(slog.NewTextHandler(io.Discard, nil)),
		})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { d.Close() })
		return d
	}
	from, to := open(nil), open(fullDir{full: &full})
	id := [16]byte{1}
	log, err := from.OpenLog("t", 0, segment.LogOptions{TopicID: id, Config: config})
	if err != nil {
		t.Fatal(err)
	}
	future, err := to.CreateFuture("t", 0, segment.LogOptions{TopicID: id, Config: config})
	if err != nil {
		t.Fatal(err)
	}
	w := batch.NewBuilder()
	w.Add(1, nil, []byte("record"))
	b, err := w.Build(nil)
	if err == nil {
		_, err = log.Append(b, 0)
	}
	if err == nil {
		err = future.AppendAsFollower(b)
	}
	if err == nil {
		err = future.Seal(log)
	}
	if err != nil {
		t.Fatal(err)
	}
	m := New(Options{Dirs: []*segment.Dir{from, to}, Logger: slog.Default()})
	r := &localReplica{topic: &Topic{name: "t", id: id}, location: location{to, future.Topic()}}
	if err := m.openAndLead(r, config); !errors.Is(err, unix.ENOSPC) || !segment.IsTransient(err) {
		t.Fatalf("with a full disk: %v", err)
	}
	full = false
	if err := m.openAndLead(r, config); err != nil {
		t.Fatal(err)
	}
	if end := r.partition.LogEndOffset(); end != 1 {
		t.Errorf("the partition ends at %d", end)
	}
}
