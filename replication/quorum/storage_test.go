package quorum

import (
	"bytes"
	"errors"
	"flag"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"millrace/net/runtest"
	"millrace/segment"
	"millrace/segment/batch"
	"millrace/segment/dirmeta"
	"millrace/segment/segmenttest"
	"millrace/segment/vfs"
)

var allImages = flag.Bool("quorum.images", false, "recover every image of every power loss instead of a sample")

var discard = slog.New(slog.DiscardHandler)

func openDir(t *testing.T, path string, node NodeID, disk vfs.FS) *segment.Dir {
	t.Helper()
	dir, err := segment.OpenDir(segment.DirOptions{
		Path: path, NodeID: int32(node), ClusterID: "MkU3OEVBNTcwNTJENDM2Qg", Logger: discard, Disk: disk,
		SlabBytes: 16 << 20, JournalBytes: 1 << 20,
	})
	if err != nil {
		t.Fatal(err)
	}
	return dir
}

func mustOpenStorage(t *testing.T, dir *segment.Dir, disk vfs.FS) (*storage, Stored) {
	t.Helper()
	s, stored, err := openStorage(dir, disk, Config{Voters: firstNodes(3), Logger: discard}, nil, nil)
	if err != nil {
		t.Fatal(err)
	}
	return s, stored
}

func sameStored(a, b Stored) bool {
	return bytes.Equal(a.state.encode(), b.state.encode()) && bytes.Equal(a.snapshotData, b.snapshotData) &&
		slices.EqualFunc(a.batches, b.batches, func(x, y batch.Batch) bool { return bytes.Equal(x, y) })
}

// everyKindOfWrite returns writes that append, truncate, take a snapshot, and install snapshots beyond the end of the
// log, inside a batch, and at the end of a log that has a later epoch.
func everyKindOfWrite() (writes []Write) {
	id := raftID(1)
	st := state{id: id, term: 9}
	add := func(offset int64, epoch int32) { // three records
		b := entryBatch(0, 2)
		b.SetBaseOffset(offset)
		b.SetLeaderEpoch(epoch)
		writes = append(writes, Write{kind: writeBatch, batch: b})
	}
	truncate := func(offset int64) { writes = append(writes, Write{kind: writeTruncate, offset: offset}) }
	snap := func(offset int64, epoch Epoch) {
		data := bytes.Repeat([]byte{1}, int(offset))
		st.snapshot = newSnapshot(position{uint64(offset) + 1, epoch, offset}, 1, membership{voters: []raftID{id}}, data).snapshotMeta
		writes = append(writes, Write{kind: writeSnapshot, state: st, snapshotData: data})
	}
	install := func(offset int64, epoch Epoch) { truncate(offset); snap(offset, epoch) }

	writes = append(writes, Write{kind: writeState, state: st})
	install(0, 0)
	install(10, 1)
	add(10, 1)
	add(13, 3)
	truncate(13)
	add(13, 2)
	snap(13, 1)
	writes[len(writes)-1].kind = writeOwnSnapshot
	add(16, 7)
	add(19, 7)
	install(20, 3)
	add(20, 8)
	add(23, 8)
	install(23, 4)
	add(23, 4)
	return writes
}

func TestStorageHoldsWhatTheSimulatedDiskHolds(t *testing.T) {
	path := t.TempDir()
	var want Stored
	for i, w := range append(everyKindOfWrite(), Write{kind: writeTruncate, offset: 100}) {
		dir := openDir(t, path, 0, vfs.OS{})
		s, got := mustOpenStorage(t, dir, vfs.OS{})
		if !sameStored(got, want) {
			t.Fatalf("before write %d, storage holds %+v, want %+v", i, got, want)
		}
		if start := s.log.LogStartOffset(); start != want.state.snapshot.offset {
			t.Errorf("before write %d, the log starts at %d and the snapshot ends at %d", i, start, want.state.snapshot.offset)
		}
		want.Apply(w)
		if err := errors.Join(s.write([]Write{w}), dir.Close()); err != nil {
			t.Fatalf("write %d: %v", i, err)
		}
	}
	if files, _ := filepath.Glob(filepath.Join(path, logName, "*.checkpoint")); len(files) != 1 ||
		filepath.Base(files[0]) != "00000000000000000023-0000000004.checkpoint" {
		t.Errorf("snapshot files are %v", files)
	}
}

func TestAPowerLossLeavesEveryCompletedWriteAndAtMostOneMore(t *testing.T) {
	runtest.SkipIfShort(t)
	root := t.TempDir()
	recorder, err := segmenttest.NewRecorder(root)
	if err != nil {
		t.Fatal(err)
	}
	dir := openDir(t, root, 0, recorder)
	s, _ := mustOpenStorage(t, dir, recorder)
	writes := everyKindOfWrite()
	states, ends := []Stored{{}}, []int{recorder.Position()}
	for _, w := range writes {
		if err := s.write([]Write{w}); err != nil {
			t.Fatal(err)
		}
		next := states[len(states)-1]
		next.Apply(w)
		states, ends = append(states, next), append(ends, recorder.Position())
	}
	if err := dir.Close(); err != nil {
		t.Fatal(err)
	}
	recording := recorder.Recording()
	for i := range writes {
		t.Run(fmt.Sprint("write=", i), func(t *testing.T) {
			for at := ends[i] + 1; at < ends[i+1]; at++ {
				if *allImages || at%5 == 4 {
					recoverImages(t, recording.Crash(at), states[i:i+2], writes[i:])
				}
			}
			recoverImages(t, recording.Crash(ends[i+1]), states[i+1:i+2], writes[i+1:])
		})
	}
}

func recoverImages(t *testing.T, crash *segmenttest.Crash, states []Stored, writes []Write) {
	choices := crash.Choices(1, false)
	if !*allImages {
		choices = choices[crash.At%len(choices):][:1]
	}
	for _, choice := range choices {
		path := t.TempDir()
		err := crash.Image(choice).WriteTo(path)
		if err == nil {
			err = recoverImage(t, path, states, writes)
		}
		if err = errors.Join(err, os.RemoveAll(path)); err != nil {
			t.Fatalf("crash at event %d, image %+v: %v", crash.At, choice, err)
		}
	}
}

// recoverImage checks that a log dir holds one of states, and that it accepts the next writes.
func recoverImage(t *testing.T, path string, states []Stored, writes []Write) error {
	disk := &segmenttest.Volatile{}
	dir := openDir(t, path, 0, disk)
	defer dir.Close()
	defer disk.Kill()
	s, got, err := openStorage(dir, disk, Config{Voters: firstNodes(3), Logger: discard}, nil, nil)
	if err != nil {
		return err
	}
	i := slices.IndexFunc(states, func(want Stored) bool { return sameStored(got, want) })
	if i < 0 {
		return fmt.Errorf("storage holds %+v, want one of %+v", got, states)
	}
	return s.write(writes[i:min(i+2, len(writes))])
}

func TestTheEpochOfALostBatchDoesNotBlockEarlierEpochs(t *testing.T) {
	path, writes := t.TempDir(), everyKindOfWrite()
	dir := openDir(t, path, 0, vfs.OS{})
	s, _ := mustOpenStorage(t, dir, vfs.OS{})
	if err := errors.Join(s.write(writes[:6]), s.log.AssignLeaderEpoch(8), dir.Close()); err != nil {
		t.Fatal(err)
	}
	dir = openDir(t, path, 0, vfs.OS{})
	s, _ = mustOpenStorage(t, dir, vfs.OS{})
	if err := errors.Join(s.write(writes[6:7]), dir.Close()); err != nil {
		t.Fatal(err)
	}
}

// oldLog writes batches in epochs 0 and 4 as a broker without a quorum does, and returns the resulting state.
func oldLog(t *testing.T, path string, trim bool) ledgerState {
	dir := openDir(t, path, 0, vfs.OS{})
	log, err := dir.OpenLog(logTopic, 0, segment.LogOptions{TopicID: logTopicID, Config: logConfig})
	if err != nil {
		t.Fatal(err)
	}
	l := &ledger{history: newHistory()}
	var snapshotAt int64
	for i := range uint64(6) {
		b := entryBatch(i, i+1)
		b.SetBaseOffset(l.state.End)
		b.SetLeaderEpoch(int32(i / 3 * 4))
		if err := errors.Join(log.AppendAsFollower(b), l.Apply(b)); err != nil {
			t.Fatal(err)
		}
		if i == 1 && trim {
			snapshotAt = l.state.End
			data, _ := l.Snapshot()
			err = os.WriteFile(filepath.Join(path, logName, fmt.Sprintf("%020d-%010d.checkpoint", snapshotAt, 0)), data, 0o644)
		}
	}
	if err := errors.Join(err, log.AdvanceStartOffset(snapshotAt), dir.Close()); err != nil {
		t.Fatal(err)
	}
	return l.state
}

func TestAnExistingLogIsAdoptedAsTheFirstSnapshot(t *testing.T) {
	for _, trimmed := range []bool{false, true} {
		r := newRig(t, 1)
		before := oldLog(t, r.members[0].path, trimmed)
		r.start(0)
		if offset := r.commit(); offset != before.End+1 {
			t.Errorf("the first commit has offset %d, the old log ended at %d", offset, before.End)
		}
		r.stop(0)
		r.start(0)
		r.commit()
		if got := r.members[0].ledger.current(); got.Entries != before.Entries+2 || got.Epoch != before.Epoch+2 {
			t.Errorf("state is %+v, and was %+v", got, before)
		}
	}
}

func TestDamageIsReportedAtOpen(t *testing.T) {
	flip := func(name string) func(string) error {
		return func(dir string) error {
			files, _ := filepath.Glob(filepath.Join(dir, name))
			content, err := os.ReadFile(files[0])
			content[5] ^= 1
			return errors.Join(err, os.WriteFile(files[0], content, 0o644))
		}
	}
	for _, c := range []struct {
		damage func(dir string) error
		voters int
		want   string
	}{
		{flip(stateFileName), 1, stateFileName + " is corrupt"},
		{flip("*.checkpoint"), 1, ".checkpoint is corrupt"},
		{os.RemoveAll, 1, "directory is missing"},
		{func(dir string) error { return os.Remove(filepath.Join(dir, stateFileName)) }, 3, "start once with node 0 as the only voter"},
	} {
		r := newRig(t, 1)
		path := r.members[0].path
		oldLog(t, path, false)
		r.start(0)
		r.stop(0)
		if err := c.damage(filepath.Join(path, logName)); err != nil {
			t.Fatal(err)
		}
		dir := openDir(t, path, 0, vfs.OS{})
		_, err := Open(Options{Config: Config{Voters: firstNodes(c.voters), Logger: discard}, Dir: dir, StateMachine: &ledger{}})
		if err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("Open returned %v, want %q", err, c.want)
		}
		_ = dir.Close()
	}
}

func TestNoFlippedBitInTheTopicIDKeepsTheLogFromOpening(t *testing.T) {
	r := newRig(t, 1)
	oldLog(t, r.members[0].path, false)
	r.start(0)
	r.stop(0)
	path := filepath.Join(r.members[0].path, logName, dirmeta.PartitionFile)
	intact, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	for _, at := range []int{0, 12, 22, len(intact) - 2, len(intact) - 1} {
		for _, bit := range []byte{2, 0x80} {
			content := slices.Clone(intact)
			content[at] ^= bit
			if err := os.WriteFile(path, content, 0o644); err != nil {
				t.Fatal(err)
			}
			r.start(0)
			r.stop(0)
		}
	}
}
