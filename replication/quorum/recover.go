package quorum

import (
	"errors"
	"fmt"
)

// LogEnd says how recent a node's metadata log is. Of two logs, the one with the higher epoch is more recent, or else
// the one with the higher offset.
type LogEnd struct {
	Epoch  Epoch
	Offset int64
}

// Recover makes a stopped node the only voter of a new quorum, whose first snapshot holds the node's whole log. It is the
// last resort when a majority of the voters is lost for good. Entries that this node does not know to be committed are
// included, because the old quorum may have committed them. Committed entries that the node lacks are lost. A node of the
// old quorum stops with ErrSuperseded when it hears from a node of the new quorum.
//
// Recover replays the log into o.StateMachine and then calls amend, which may change the StateMachine's state. amend is
// given the end of the log and the recorded voters, if there are any. If amend fails, nothing is written. After a crash
// the node is in either the old quorum or the new one.
func Recover(o Options, amend func(LogEnd, []Voter) error) error {
	// If this node were the only configured voter, openStorage would take over a log that Apache Kafka has written. Clearing
	// the voters prevents that.
	o.Voters = nil
	cfg, err := o.normalized()
	if err != nil {
		return err
	}
	store, stored, err := openStorage(o.Dir, o.Disk, cfg, o.StateMachine, nil) // no stop channel, because nothing here waits
	if err != nil {
		return err
	}
	store.failOnNoSpace = true // makes a write fail on a full disk, instead of waiting for space
	end, err := stored.replay(o.StateMachine)
	if err != nil {
		return err
	}
	if err := amend(end, stored.recordedVoters()); err != nil {
		return err
	}
	data, err := takeSnapshot(o.StateMachine)
	if err != nil {
		return err
	}
	id := newRaftID(cfg.NodeID)
	// Epochs (terms) are divided into ranges, called generations. The new quorum begins with the first epoch of the next
	// generation. The nodes of the old quorum see from such an epoch that they are superseded. The higher epoch also gives the
	// new snapshot a different file name, so the old snapshot stays valid until commitSnapshot replaces the state file.
	term := (stored.state.term.generation() + 1) * epochsPerGeneration
	if term < stored.state.term { // the int32 has overflowed
		return fmt.Errorf("epoch %d is too high to be raised again", stored.state.term)
	}
	snap := firstSnapshot(id, []raftID{id}, term, end.Offset, data)
	snap.members.listed = []Voter{{ID: cfg.NodeID, Address: cfg.Addresses[cfg.NodeID], Directory: cfg.Directory}}
	return store.commitSnapshot(state{id: id, term: term, commit: snap.index, snapshot: snap.snapshotMeta}, data)
}

// recordedVoters returns every node that is in the snapshot's list of voters or in any later list in the log. The last
// list alone would not do, because it may not be committed.
func (s Stored) recordedVoters() []Voter {
	voters := s.state.snapshot.members.listed
	for _, b := range s.batches {
		membershipChange, _ := changeInBatch(b) // an ordinary batch has no list
		for _, v := range membershipChange.listed {
			voters = withVoter(voters, v)
		}
	}
	return voters
}

// replay gives sm the snapshot and all batches, and returns the end of the log. An empty log is an error.
func (s Stored) replay(sm StateMachine) (LogEnd, error) {
	end := LogEnd{s.state.snapshot.term, s.state.snapshot.offset}
	restore := Task{kind: taskRestore, end: s.state.snapshot.position, data: s.snapshotData}
	if err := restore.Run(sm).err; err != nil {
		return end, err
	}
	apply := Task{kind: taskApply, batches: s.batches}
	if err := apply.Run(sm).err; err != nil {
		return end, fmt.Errorf("replay the metadata log: %w", err)
	}
	if n := len(s.batches); n > 0 {
		end = LogEnd{Epoch(s.batches[n-1].LeaderEpoch()), s.batches[n-1].NextOffset()}
	}
	if end.Offset == 0 {
		return end, errors.New("the metadata log is empty")
	}
	return end, nil
}
