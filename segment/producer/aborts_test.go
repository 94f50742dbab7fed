package producer

import (
	"testing"

	"millrace/segment/batch"
)

func TestASnapshotOfAnOlderVersionMayFollowAborts(t *testing.T) {
	commit := batch.Marker{ProducerID: 7, Commit: true}.Batch(0)
	s := New(1000)
	s.Update(commit, 10, 0)
	b := s.AppendSnapshot(nil)
	if err := s.DecodeSnapshot(b); err != nil || s.AbortsEnd() != 0 {
		t.Fatalf("aborts end at %d: %v", s.AbortsEnd(), err)
	}
	b = b[:len(b)-sectionAbortsEndBytes]
	fixCRC(b)
	if err := s.DecodeSnapshot(b); err != nil || s.AbortsEnd() < 11 {
		t.Fatalf("aborts end at %d: %v", s.AbortsEnd(), err)
	}
	s.Update(commit, 11, 0)
	if s.AbortsEnd() != 11 {
		t.Errorf("after the next batch, aborts end at %d", s.AbortsEnd())
	}
}
