package logdirs

import (
	"encoding/binary"
	"errors"
	"fmt"
	"slices"

	"millrace/broker/meta"
	"millrace/segment"
)

// A node counts its starts, to recognize a log dir that has been replaced by an older copy of itself. Such a copy lacks
// the records acknowledged since it was made, but would pass for an intact replica and could be elected leader.
//
// Each start writes its number to every log dir. Only then do the witnesses learn it: the log dirs, which list each
// other, and the broker's registration, which lists the log dirs. So a crash at any point cannot make a current dir look
// old. A dir that was offline during the last start is not listed, and a wiped dir has a new ID, so both are accepted.
//
// A snapshot of a running node has the current number until the next start. Only the metadata quorum can recognize it.

// startWitness is evidence that some log dirs took part in a start.
type startWitness struct {
	name  string
	start int64
	dirs  []string // directory IDs
}

// Start is the outcome of CountStart.
type Start struct {
	number int64 // 0 unless every log dir, apart from those in Restored, has it on disk
	// Restored lists the log dirs whose count the operator has removed, so that an older copy is accepted, or all of them
	// after RecordRollback. They get a count only when the controller knows that their replicas may lack records.
	Restored []*segment.Dir
}

// CountStart rejects a log dir that is an older copy, and records this start. The metadata must be up to date.
func (s *Dirs) CountStart(store *meta.Store) (start Start, err error) {
	s.startCounted.Store(true)
	if len(s.Opened) < 2 && store.Alone() {
		return start, nil // a copy of the only dir includes all witnesses
	}
	witnesses := s.startWitnesses(store.Image())
	for _, w := range witnesses {
		start.number = max(start.number, w.start+1)
	}
	rolledBack := s.opts.Files.Exists(rollbackFile)
	var current []*segment.Dir
	for _, d := range s.Opened {
		n, _ := d.Starts()
		i := slices.IndexFunc(witnesses, func(w startWitness) bool { return w.start > n && slices.Contains(w.dirs, d.ID()) })
		switch {
		case i < 0 && !rolledBack:
			current = append(current, d)
		case i >= 0 && n > 0:
			return start, s.olderCopyError(d, n, witnesses[i], store.Alone())
		case store.Alone() || !s.config.Cluster.IsBroker: // no other replica can be preferred
			current = append(current, d)
		default:
			s.log.Warn("log dir may be an older copy; its replicas must catch up before they can lead", "dir", d.Path(), "metadata_log_rolled_back", rolledBack)
			start.Restored = append(start.Restored, d)
		}
	}
	written := s.recordStart(current, start.number, nil)
	if len(s.Opened) > 1 {
		s.recordStart(written, start.number, dirIDs(written))
	}
	if len(written) < len(current) {
		start.number = 0
	}
	return start, nil
}

// RecordRollback is called when the metadata log turns out to be older than it was. The whole machine may have been rolled
// back, so CountStart must treat every log dir as restored, also after a crash.
func (s *Dirs) RecordRollback() {
	if s.startCounted.Load() {
		return
	}
	if err := s.opts.Files.Write(rollbackFile, "\n"); err != nil {
		s.opts.Fail(fmt.Errorf("the log dirs are an older copy; empty them: %w", err))
	}
}

// CountRestored records the start in the restored log dirs. The controller must have accepted the registration.
func (s *Dirs) CountRestored(start Start) { s.recordStart(start.Restored, start.number, nil) }

// FinishStart forgets a rollback and undone metadata. The controller must know of their consequences.
func (s *Dirs) FinishStart() error {
	return errors.Join(s.opts.Files.Remove(rollbackFile), s.opts.Files.Remove(undoneFile))
}

func (s *Dirs) startWitnesses(im *meta.Image) (witnesses []startWitness) {
	for _, d := range s.Opened {
		n, dirs := d.Starts()
		witnesses = append(witnesses, startWitness{d.Path(), n, dirs})
	}
	if self, ok := im.Broker(s.config.NodeID); ok {
		w := startWitness{name: "the cluster's metadata", start: startOf(self.Incarnation)}
		for _, id := range self.LogDirs {
			w.dirs = append(w.dirs, id.String())
		}
		witnesses = append(witnesses, w)
	}
	return witnesses
}

func (s *Dirs) olderCopyError(d *segment.Dir, start int64, w startWitness, alone bool) error {
	remedy := "Empty the log dir, and the node copies its partitions from the other replicas. If this copy has records " +
		"that no other replica has, remove only " + d.StartsFile() + " instead"
	if alone {
		remedy = "Restore all log dirs from the same backup, or remove " + d.StartsFile() + " to continue without those records"
	}
	return fmt.Errorf("log dir %s is an older copy: it was last used at start %d of this node, but %s records it as present "+
		"at start %d, so it may lack acknowledged records. %s", d.Path(), start, w.name, w.start, remedy)
}

// recordStart writes the number of this start to dirs, and returns those that have it on disk.
func (s *Dirs) recordStart(dirs []*segment.Dir, number int64, present []string) (written []*segment.Dir) {
	for _, d := range dirs {
		if err := d.RecordStart(number, present); err != nil {
			s.log.Warn("failed to record the start count in a log dir; restoring an older copy would go unnoticed", "dir", d.Path(), "err", err)
			continue
		}
		written = append(written, d)
	}
	return written
}

func dirIDs(dirs []*segment.Dir) (ids []string) {
	for _, d := range dirs {
		ids = append(ids, d.ID())
	}
	return ids
}

// customUUID is the version of a UUID with a layout of its own (RFC 9562). Kafka's incarnation IDs have version 4.
const customUUID = 8

// Incarnation returns a new incarnation ID whose first four bytes are the number of the start. The registration thus
// carries the number without a field that Kafka would not know.
func (start Start) Incarnation() meta.ID {
	id := meta.NewID()
	binary.BigEndian.PutUint32(id[:], uint32(start.number))
	id[6] = id[6]&0x0f | customUUID<<4
	return id
}

// startOf returns the number of the start in an incarnation ID, or 0 if it has none.
func startOf(incarnation meta.ID) int64 {
	if incarnation[6]>>4 != customUUID {
		return 0
	}
	return int64(binary.BigEndian.Uint32(incarnation[:]))
}
