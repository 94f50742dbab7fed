package quorum

import (
	"fmt"
	"os"

	"millrace/segment"
	"millrace/segment/batch"
)

// This file takes over a metadata log that Apache Kafka has written, so that a single Kafka node can be restarted as
// Millrace on the same log dir. Such a log has no Raft indexes or membership that this package could continue. It is
// replayed into the StateMachine instead, and a snapshot of the result begins a new quorum.

// adopt turns a log that Apache Kafka has written into the first snapshot of a new quorum, and returns the stored state and
// snapshot. This node must be configured as the only voter. The old records stay on disk until the next snapshot. The
// quorum's state file is written last, so after a crash the adoption is repeated.
func (s *storage) adopt(cfg Config, sm StateMachine) (Stored, error) {
	// Refuse unless this node is the only voter. The two errors differ only in their advice to the operator.
	if len(cfg.Voters) == 0 {
		return Stored{}, fmt.Errorf("the log has records but no %s; if it is that of a single node, start once with node %d as the only "+
			"entry of controller.quorum.voters; otherwise remove %s and start the node again, and it copies the metadata from the voters",
			stateFileName, cfg.NodeID, s.path)
	}
	if !cfg.isSoleVoter() {
		return Stored{}, fmt.Errorf("the log has records but no %s; to keep them, start once with node %d as the only voter and "+
			"add the other voters afterwards; to join a running cluster instead, remove %s", stateFileName, cfg.NodeID, s.path)
	}

	// Build the state from the log, and let the StateMachine change or refuse it.
	end, err := s.replay(sm)
	if err != nil {
		return Stored{}, fmt.Errorf("adopt the log: %w", err)
	}
	if err := sm.Adopt(); err != nil {
		return Stored{}, err
	}
	data, err := takeSnapshot(sm)
	if err != nil {
		return Stored{}, err
	}

	// Begin a quorum with that snapshot. The term must be at least 1, because the raft library cannot refuse a vote in term 0.
	id := newRaftID(cfg.NodeID)
	voters := []raftID{id}
	first := firstSnapshot(id, voters, end.term, end.offset, data)
	st := state{id: id, term: max(end.term, 1), commit: first.index, snapshot: first.snapshotMeta}
	if err := s.commitSnapshot(st, data); err != nil {
		return Stored{}, err
	}
	cfg.Logger.Info("adopted the metadata log that Apache Kafka has written", "offset", end.offset, "epoch", end.term)
	return Stored{state: st, snapshotData: data}, nil
}

// replay applies the whole log to sm, and returns its end offset and last epoch. If the beginning of the log was
// deleted, it starts from one of Kafka's snapshots. A log that may have lost records, or has a gap, is a
// CorruptionError.
func (s *storage) replay(sm StateMachine) (at position, err error) {
	if s.log.LogStartOffset() > 0 {
		at, err = s.restoreOldest(sm)
		if err != nil {
			return at, err
		}
	}
	// A log that has lost its end still reads as valid, so first check whether the log is marked as damaged.
	if err := s.checkComplete(at.offset); err != nil {
		return at, err
	}
	end := s.log.LogEndOffset()
	err = s.log.Batches(segment.BatchOptions{Offset: at.offset, UpTo: end}, func(b batch.Batch) error {
		if b.BaseOffset() != at.offset {
			return fmt.Errorf("batch has base offset %d", b.BaseOffset())
		}
		if err := sm.Apply(b); err != nil {
			return err
		}
		at.offset = b.NextOffset()
		return nil
	})
	if err != nil {
		return at, s.corruption(at.offset, err)
	}
	if at.offset != end {
		return at, s.corruption(at.offset, fmt.Errorf("the records end at offset %d, not at %d", at.offset, end))
	}
	at.term = max(at.term, Epoch(s.log.LeaderEpoch()))
	return at, sm.Publish()
}

// restoreOldest restores a snapshot into sm, and returns the position at which the replay continues. The snapshot must
// end within the log, so that no record is missing between the two. Of the snapshots that do, restoreOldest takes the
// oldest, so that the replay reads and checks as much of the log as possible.
func (s *storage) restoreOldest(sm StateMachine) (position, error) {
	const unknownPosition = -1     // CorruptionError.Position: no byte position in a file is known
	ends, err := s.snapshotFiles() // the position at which each snapshot ends, oldest first
	if err != nil {
		return position{}, err
	}
	for _, at := range ends {
		if at.offset < s.log.LogStartOffset() || at.offset > s.log.LogEndOffset() {
			continue
		}
		data, err := os.ReadFile(s.snapshotPath(at))
		if err != nil {
			return at, err
		}
		if err := sm.Restore(at.offset, data); err != nil {
			return at, &CorruptionError{Path: s.snapshotPath(at), Offset: at.offset, Position: unknownPosition, Err: err}
		}
		return at, nil
	}
	start := s.log.LogStartOffset()
	return position{}, &CorruptionError{
		Path: s.path, Offset: start, Position: unknownPosition,
		Err: fmt.Errorf("the log starts at offset %d, and no snapshot covers the earlier records", start),
	}
}
