package quorum

import (
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"math"
	"os"
	"path/filepath"
	"slices"
	"sync/atomic"
	"time"

	"millrace/net/wait"
	"millrace/segment"
	"millrace/segment/batch"
	"millrace/segment/dirmeta"
	"millrace/segment/space"
	"millrace/segment/vfs"
)

// This file loads the metadata log at startup, and carries out the writes that the Core, the Raft state machine, asks for.
// Batches go to a segment.Log. Beside the log are the snapshot, the marks file and the state file, which has the term, the
// vote, the commit index and the identity of the current snapshot.
//
// Writes become durable in order. A write that finds the disk full waits for space, with two exceptions:
//   - An optional write is skipped. Those are a new commit index, the marks, and a snapshot that this node has taken itself.
//   - A node without other members may hold writes: it keeps them in memory, and reports them as stored (held.go).

const (
	logTopic = "__cluster_metadata"
	logName  = logTopic + "-0"
	// stateFileName differs from Kafka's quorum-state, which has another format and which Kafka may need again.
	stateFileName = "millrace-quorum-state"
	// marksFileName is the file in which a voter keeps the highest marks that it has seen of the other voters. A mark summarizes
	// a node's term, vote and acknowledged entries. A node that is behind its own earlier mark has had its storage rolled
	// back, for example by the restore of a backup (mark.go).
	marksFileName = "millrace-quorum-marks"
	// retryInterval is the pause before a write is repeated that lacked disk space, memory or file descriptors.
	retryInterval = 100 * time.Millisecond
)

// logTopicID is the fixed topic ID of the metadata log, as in Kafka.
var logTopicID = [16]byte{15: 1}

// logConfig has no retention. The segments are small because they are preallocated, and because a snapshot frees only whole ones.
var logConfig = segment.LogConfig{
	SegmentBytes:         2 * MaxBatchBytes,
	SegmentMs:            (7 * 24 * time.Hour).Milliseconds(),
	SegmentIndexBytes:    1 << 20,
	IndexIntervalBytes:   4096,
	RetentionMs:          -1,
	RetentionBytes:       -1,
	FlushMessages:        math.MaxInt64,
	Durability:           segment.Flush,
	ProducerExpirationMs: math.MaxInt64,
	SpacePriority:        space.Metadata,
}

// storage carries out writes in a log dir. One goroutine uses it at a time.
type storage struct {
	dir     *segment.Dir
	fs      vfs.FS
	path    string // of the log's directory
	log     *segment.Log
	changed chan struct{}   // signals that the durable offset has moved or the log has failed
	stop    <-chan struct{} // ends waits with ErrClosed
	// failOnNoSpace makes a full disk an error instead of a wait. It is set during openStorage and Recover, because nothing
	// could end a wait then.
	failOnNoSpace bool
	// snapshot is the snapshot that the state file names. The Core may have a newer one, which was not written because the
	// disk was full.
	snapshot snapshotMeta
	// noSpaceErr is the error of the write that is waiting for disk space, or nil. Any goroutine may read it.
	noSpaceErr atomic.Pointer[error]
	rolledBack func()      // Options.RolledBack, which is called before a rollback is recorded; may be nil
	held       heldWrites  // the writes that were reported as stored, but are only in memory
	mayHold    func() bool // reports whether the current write may be held if there is no space; set by write
}

// openStorage opens the metadata log and returns its content. Closing stop ends any later wait of the storage.
//
// If Apache Kafka has written the log, openStorage adopts it: the log becomes the first snapshot of a quorum of one. That is
// the only use of sm.
func openStorage(dir *segment.Dir, disk vfs.FS, cfg Config, sm StateMachine, stop <-chan struct{}) (*storage, Stored, error) {
	if disk == nil {
		disk = vfs.OS{}
	}
	s := &storage{
		dir: dir, fs: disk, path: filepath.Join(dir.Path(), logName),
		changed: make(chan struct{}, 1), stop: stop, failOnNoSpace: true,
	}
	defer func() { s.failOnNoSpace = false }()
	if err := s.openLog(dir, cfg); err != nil {
		return nil, Stored{}, err
	}
	content, err := os.ReadFile(s.statePath())
	if errors.Is(err, fs.ErrNotExist) {
		if s.log.LogEndOffset() == 0 { // a new or wiped node
			return s, Stored{}, nil
		}
		stored, err := s.adopt(cfg, sm) // records without a state file are taken to be Apache Kafka's
		return s, stored, err
	}
	if err != nil {
		return nil, Stored{}, err
	}
	st, err := decodeState(content)
	if err != nil {
		return nil, Stored{}, withRemedy(fmt.Errorf("%s is corrupt: %w", s.statePath(), err))
	}
	// The leader epoch of a batch is its Raft term, and Millrace stores a term before any batch of that term. If the log of a
	// quorum of one ends in a later epoch than the stored term, Apache Kafka must have written to it since. Adopt it again.
	quorumOfOne := cfg.isSoleVoter() && st.snapshot.members.isOnlyVoter(st.id)
	if quorumOfOne && Epoch(s.log.LeaderEpoch()) > st.term {
		stored, err := s.adopt(cfg, sm)
		return s, stored, err
	}
	stored, err := s.load(st) // the caller ignores stored if err is set
	stored.peerMarks = s.loadMarks(cfg.Logger)
	return s, stored, err
}

// loadMarks reads the marks that this voter has seen of the other voters. They only help to detect a rollback, so a
// missing or unreadable file does not fail the start.
func (s *storage) loadMarks(log *slog.Logger) (all []voterMarks) {
	path := filepath.Join(s.path, marksFileName)
	content, err := os.ReadFile(path)
	if err == nil {
		all, err = decodeMarks(content)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		log.Warn("ignoring the record of the other voters' progress; it will be written again", "file", path, "err", err)
	}
	return all
}

// HasJoined reports whether a log dir has the state of a quorum's member. A corrupt state file also counts; Open will
// reject it.
func HasJoined(dir string) bool {
	content, err := os.ReadFile(filepath.Join(dir, logName, stateFileName))
	if err != nil {
		return false
	}
	st, err := decodeState(content)
	return err != nil || st.snapshot.quorum != 0 // the ID of the quorum is 0 until the node has joined one
}

// withRemedy adds to an error about damaged storage what the operator can do.
func withRemedy(err error) error {
	return fmt.Errorf("%w; if the other voters are running, move %s away and start again to copy it from them", err, logName)
}

func (s *storage) statePath() string { return filepath.Join(s.path, stateFileName) }

// openLog opens the log, and creates its directory, which a segment.Log would do only at the first append. There are
// three cases:
//   - The directory exists. The last run may have ended between a rename and the sync of the directory. openLog syncs it,
//     because the node is about to act on the state that it finds there.
//   - The directory is missing and the log is empty, as on a new node. openLog creates the directory.
//   - The directory was removed, but the log dir remembers the log's end offset and has opened the log there. The only voter
//     has then lost its metadata, and fails. Any other node begins again at offset 0, to copy the records from the voters.
func (s *storage) openLog(dir *segment.Dir, cfg Config) (err error) {
	signal := func() { wait.Wake(s.changed) }
	options := segment.LogOptions{
		TopicID: logTopicID, Config: logConfig, OnDurable: func(int64) { signal() }, OnFailed: func(error) { signal() },
	}
	if err := s.dropCorruptTopicID(cfg.Logger); err != nil {
		return err
	}
	const partition = 0
	s.log, err = dir.OpenLog(logTopic, partition, options)
	if err != nil {
		return err
	}
	if _, err := os.Lstat(s.path); !errors.Is(err, fs.ErrNotExist) {
		// The directory exists, or Lstat has failed for another reason.
		return errors.Join(err, vfs.SyncDir(s.fs, s.path), vfs.SyncDir(s.fs, dir.Path()))
	}
	if end := s.log.LogEndOffset(); end > 0 { // the directory was removed
		if cfg.isSoleVoter() {
			return fmt.Errorf("the directory is missing, but had records up to offset %d", end)
		}
		if err := s.log.Delete(); err != nil {
			return err
		}
		s.log, err = dir.OpenLog(logTopic, partition, options)
		if err != nil {
			return err
		}
	}
	if err := s.dir.RetryWithReserve(func() error { return s.fs.Mkdir(s.path) }); err != nil {
		return err
	}
	return vfs.SyncDir(s.fs, dir.Path())
}

// dropCorruptTopicID removes the log's partition.metadata file if it is corrupt or has another topic ID than the fixed
// one. Opening the log writes the file again.
func (s *storage) dropCorruptTopicID(log *slog.Logger) error {
	id, err := dirmeta.ReadTopicID(s.path)
	corrupt := errors.Is(err, dirmeta.ErrCorrupt)
	wrongID := err == nil && id != logTopicID
	if !corrupt && !wrongID {
		return nil
	}
	path := filepath.Join(s.path, dirmeta.PartitionFile)
	log.Warn("the topic ID of the metadata log is corrupt; writing it again", "file", path)
	return s.fs.Remove(path)
}

// load reads the snapshot that st names and the batches after it.
func (s *storage) load(st state) (stored Stored, err error) {
	stored.state = st
	s.snapshot = st.snapshot
	// Read and check the snapshot. A snapshot at offset 0 has no file.
	if st.snapshot.offset > 0 {
		path := s.snapshotPath(st.snapshot.position)
		const unknownPosition = -1 // a CorruptionError's byte position in the file
		stored.snapshotData, err = os.ReadFile(path)
		if errors.Is(err, fs.ErrNotExist) {
			return Stored{}, withRemedy(&CorruptionError{path, st.snapshot.offset, unknownPosition, err})
		} else if err != nil {
			return Stored{}, err
		}
		if !(snapshot{st.snapshot, stored.snapshotData}).intact() {
			cause := errors.New("wrong size or checksum")
			return Stored{}, withRemedy(&CorruptionError{path, st.snapshot.offset, unknownPosition, cause})
		}
	}
	if err := s.checkComplete(st.snapshot.offset); err != nil {
		return Stored{}, withRemedy(err)
	}
	// A crash can leave the leader epoch of a lost batch behind, and the log would then refuse batches of earlier epochs.
	// Truncating at the log's end drops that epoch, and no records.
	if err := s.log.Truncate(s.log.LogEndOffset()); err != nil {
		return Stored{}, err
	}
	// A crash may have interrupted the installation of the snapshot. Finish it, so that the log continues the snapshot.
	if err := s.prepareLogAfter(st.snapshot.position); err != nil {
		return Stored{}, err
	}
	// Read the batches after the snapshot. If that fails, next is the offset of the first batch that was not read.
	next, end := st.snapshot.offset, s.log.LogEndOffset()
	err = s.log.Batches(segment.BatchOptions{Offset: next, UpTo: end}, func(b batch.Batch) error {
		stored.batches = append(stored.batches, slices.Clone(b))
		next = b.NextOffset()
		return nil
	})
	if err == nil && next != end {
		err = fmt.Errorf("the records end at offset %d, not at %d", next, end)
	}
	if err != nil {
		return Stored{}, withRemedy(s.corruption(next, err))
	}
	return stored, nil
}

// write makes first the held writes and then the given ones durable, in order. Consecutive batches share a flush.
//
// On a full disk, a write is held in memory like this:
//  1. write sets s.mayHold, and calls writeOne for each write.
//  2. Within writeOne, retry finds no space and calls s.mayHold. On true it returns errHeld, and on false it waits for space.
//  3. On errHeld, write keeps that write and all later ones in s.held, and returns nil. The next call begins with them.
func (s *storage) write(writes []Write) error {
	rest := append(s.held.writes, writes...) // the writes that remain; rest[0] is the current one
	// A call that only repeats held writes must not wait, because that would block later writes that free space, such as a
	// topic's deletion.
	onlyHeldWrites := len(writes) == 0
	s.mayHold = func() bool { return onlyHeldWrites || s.held.allows(rest) } // sees rest as the loop shortens it
	isCommit := func(w Write) bool { return w.kind == writeCommit }
	for ; len(rest) > 0; rest = rest[1:] {
		if isCommit(rest[0]) && slices.ContainsFunc(rest[1:], isCommit) {
			continue // a later write stores a higher commit index
		}
		err := s.writeOne(rest[0])
		if errors.Is(err, errHeld) {
			break
		}
		if err != nil {
			return fmt.Errorf("write metadata log %s: %w", s.path, err)
		}
	}
	if err := s.awaitDurable(); err != nil {
		return fmt.Errorf("flush metadata log %s: %w", s.path, err)
	}
	s.held.set(slices.Clone(rest)) // rest is empty unless the loop has stopped at errHeld
	return nil
}

// writeOne carries out w. A batch is only appended, and becomes durable later. Any other write first waits until the
// earlier batches are durable, which keeps the order.
//
// The state file must name a snapshot that is on disk. The snapshot in w.state may have been skipped for lack of space, so
// a write that stores no snapshot itself names s.snapshot instead.
func (s *storage) writeOne(w Write) error {
	if w.kind == writeBatch {
		return s.retry(func() error { return s.log.AppendAsFollower(w.batch) })
	}
	if err := s.awaitDurable(); err != nil {
		return err
	}
	switch w.kind {
	case writeTruncate:
		return s.retry(func() error { return s.log.Truncate(w.offset) })
	case writeSnapshot:
		return s.replaceSnapshot(w.state, w.snapshotData)
	case writeOwnSnapshot:
		return s.replaceSnapshotIfRoom(w.state, w.snapshotData)
	case writeCommit:
		w.state.snapshot = s.snapshot
		return s.writeFileIfRoom(s.statePath(), w.state.encode())
	case writeMarks:
		return s.writeFileIfRoom(filepath.Join(s.path, marksFileName), encodeMarks(w.peerMarks))
	}
	// writeState and writeRollback remain.
	if w.kind == writeRollback && s.rolledBack != nil {
		s.rolledBack()
	}
	w.state.snapshot = s.snapshot
	return s.writeFile(s.statePath(), w.state.encode())
}

// writeFileIfRoom replaces an optional file atomically. If space or file descriptors are lacking, it keeps the old file
// and returns nil. It neither waits for space nor uses the log dir's space reserve, which the log needs more.
func (s *storage) writeFileIfRoom(path string, content []byte) error {
	err := vfs.WriteAtomic(s.fs, path, content)
	if segment.IsTransient(err) {
		return nil
	}
	return err
}

// writeFile replaces a file atomically and durably. On a full disk it uses the log dir's space reserve, and then waits.
func (s *storage) writeFile(path string, content []byte) error {
	return s.retry(func() error {
		return s.dir.RetryWithReserve(func() error { return vfs.WriteAtomic(s.fs, path, content) })
	})
}

// awaitDurable waits until all appended batches are durable, the log has failed, or the node stops.
func (s *storage) awaitDurable() error {
	for {
		if err := s.log.Err(); err != nil {
			return err
		}
		if s.log.DurableOffset() >= s.log.LogEndOffset() {
			return nil
		}
		select {
		case <-s.changed:
		case <-s.stop:
			return ErrClosed
		}
	}
}

// retry repeats f while it lacks disk space, write buffers or file descriptors. Raft cannot take an entry back, so a full
// disk is a stall and not an error. In two cases retry does not wait for space:
//   - While s.failOnNoSpace is set, it returns the error of f.
//   - If the write may be held in memory, it returns errHeld.
func (s *storage) retry(f func() error) error {
	defer s.noSpaceErr.Store(nil)
	for {
		err := f()
		if err == nil || s.log.Err() != nil { // a log that has failed does not recover
			return err
		}
		retriable := errors.Is(err, segment.ErrBusy) || segment.IsTransient(err)
		if !retriable {
			return err
		}
		if vfs.IsNoSpace(err) { // wrap the file system's error, because callers of Node.NoSpace expect segment.ErrNoSpace
			err = fmt.Errorf("%w: %w", segment.ErrNoSpace, err)
		}
		if errors.Is(err, segment.ErrNoSpace) {
			if s.failOnNoSpace {
				return err
			}
			if s.mayHold != nil && s.mayHold() {
				return errHeld
			}
			s.noSpaceErr.Store(new(err))
		}
		if !wait.Sleep(s.stop, retryInterval) {
			return ErrClosed
		}
	}
}
