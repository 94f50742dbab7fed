package quorum

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"millrace/segment"
	"millrace/segment/vfs"
)

// This file stores snapshots. The order of the steps makes a crash harmless: first the snapshot's file is written, then
// the state file that names it, and only then are the log before it and the older snapshots removed. storage.writeFile and
// storage.retry wait while the disk is full. A snapshot at offset 0 has only the members of a new quorum, and no file.

// snapshotPath returns the name that Kafka gives to a snapshot (KIP-630).
func (s *storage) snapshotPath(at position) string {
	return filepath.Join(s.path, fmt.Sprintf("%020d-%010d.checkpoint", at.offset, at.term))
}

// snapshotFiles returns the offsets and epochs of the snapshot files, oldest first.
func (s *storage) snapshotFiles() (found []position, err error) {
	entries, err := os.ReadDir(s.path) // an error is returned at the end, with the files that were listed before it
	for _, e := range entries {
		var at position
		if _, err := fmt.Sscanf(strings.TrimSuffix(e.Name(), ".checkpoint"), "%d-%d", &at.offset, &at.term); err != nil {
			continue
		}
		// Sscanf also accepts names with other padding or suffixes, so build the name again and compare it.
		if filepath.Base(s.snapshotPath(at)) == e.Name() {
			found = append(found, at)
		}
	}
	return found, err
}

// commitSnapshot writes the snapshot's file and then the state file. A snapshot counts only once the state file names it.
func (s *storage) commitSnapshot(st state, data []byte) error {
	if st.snapshot.offset > 0 {
		if err := s.writeFile(s.snapshotPath(st.snapshot.position), data); err != nil {
			return err
		}
	}
	return s.makeSnapshotCurrent(st)
}

// makeSnapshotCurrent writes the state file, which makes st.snapshot the current snapshot.
func (s *storage) makeSnapshotCurrent(st state) error {
	s.snapshot = st.snapshot
	return s.writeFile(s.statePath(), st.encode())
}

// replaceSnapshot stores a snapshot, and removes the log and the snapshots before it.
func (s *storage) replaceSnapshot(st state, data []byte) error {
	if err := s.commitSnapshot(st, data); err != nil {
		return err
	}
	if st.snapshot.offset == 0 {
		return nil // there is nothing before it to remove
	}
	return s.removeBefore(st.snapshot.position)
}

// replaceSnapshotIfRoom is like replaceSnapshot, but keeps the old snapshot and the log if the disk is full. It is for
// the snapshots that the node takes itself, which only save space and replay time. Such a snapshot can be larger than the
// log dir's space reserve, and waiting for space would hold up the commits that free space by deleting topics.
func (s *storage) replaceSnapshotIfRoom(st state, data []byte) error {
	// Write the snapshot's file only if the log dir can spare the space. Otherwise proceed as if the write had found none.
	err := segment.ErrNoSpace
	if s.dir.CanSpare(int64(len(data))) {
		err = vfs.WriteAtomic(s.fs, s.snapshotPath(st.snapshot.position), data)
	}
	if segment.IsTransient(err) {
		// Space or file descriptors are lacking. Store the rest of the state, with the snapshot that is already on disk.
		st.snapshot = s.snapshot
		return s.makeSnapshotCurrent(st)
	}
	if err != nil {
		return err
	}
	if err := s.makeSnapshotCurrent(st); err != nil {
		return err
	}
	return s.removeBefore(st.snapshot.position)
}

// removeBefore removes the log and the snapshots that precede the snapshot at the given position.
func (s *storage) removeBefore(at position) error {
	if err := s.prepareLogAfter(at); err != nil {
		return err
	}
	if err := s.retry(func() error { return s.log.AdvanceStartOffset(at.offset) }); err != nil {
		return err
	}
	files, err := s.snapshotFiles()
	for _, f := range files {
		if f.offset < at.offset {
			err = errors.Join(err, s.fs.Remove(s.snapshotPath(f)))
		}
	}
	return err
}

// prepareLogAfter makes the log ready for the batch that follows a snapshot. If the snapshot came from another node, the
// log may end before the snapshot's offset, or at that offset but in a later epoch that was never committed. In both
// cases the log is emptied and restarted at the snapshot's offset.
func (s *storage) prepareLogAfter(at position) error {
	end := s.log.LogEndOffset()
	endsAtSnapshot := end == at.offset && Epoch(s.log.LeaderEpoch()) <= at.term
	if end > at.offset || endsAtSnapshot {
		return nil // the log already continues the snapshot
	}
	return s.retry(func() error { return s.log.Restart(at.offset) })
}
