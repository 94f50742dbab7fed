package segment_test

import (
	"bytes"
	"os"
	"path/filepath"
	"testing"

	"millrace/net/runtest"
	"millrace/segment/journal"
)

// replaceIn replaces text in a file, which has it once.
func replaceIn(t *testing.T, path, old, new string) {
	t.Helper()
	b, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	if n := bytes.Count(b, []byte(old)); n != 1 {
		t.Fatalf("%d times %q in %q", n, old, b)
	}
	if err := os.WriteFile(path, bytes.Replace(b, []byte(old), []byte(new), 1), 0o644); err != nil {
		t.Fatal(err)
	}
}

// onlyInTheJournal is a log that was killed with offsets 3 to 12 in no segment yet, and a recovery point of 3.
func onlyInTheJournal(t *testing.T) *harness {
	h := onJournal(t)
	d := h.open()
	l := h.log(d, "t")
	l.append(build(t, 3, 100, h.nowMs()))
	if err := d.Close(); err != nil {
		t.Fatal(err)
	}
	l = h.log(h.open(), "t")
	for range 10 {
		l.append(build(t, 1, 100, h.nowMs()))
		l.settle()
	}
	h.crash()
	return h
}

// A wrong digit makes a recovery point too high. Records that are only in the journal must still be replayed, and offsets
// that never existed must not be reported as lost.
func TestCorruptRecoveryPointIsNotTrusted(t *testing.T) {
	runtest.SkipIfShort(t)
	t.Parallel()
	for _, wrong := range []string{"t 0 9\n", "t 0 13\n", "t 0 93\n"} {
		h := onlyInTheJournal(t)
		replaceIn(t, filepath.Join(h.path, "recovery-point-offset-checkpoint"), "t 0 3\n", wrong)
		l := h.log(h.open(), "t")
		if n, err := readable(l, 0, 13); n != 11 || err != nil || l.LogEndOffset() != 13 {
			t.Errorf("%q: %d batches, %v, end offset %d", wrong, n, err, l.LogEndOffset())
		}
	}
}

// File systems leave a file of zeros where a power cut came between its size and its bytes.
func TestATopicIDOfZeroBytesIsWrittenAgain(t *testing.T) {
	h := inMemory(t)
	d := h.open()
	l := h.log(d, "t")
	l.append(build(t, 1, 100, h.nowMs()))
	l.settle()
	h.crash()
	d.Close()
	path := filepath.Join(h.path, "t-0", "partition.metadata")
	before, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(path, make([]byte, len(before)), 0o644); err != nil {
		t.Fatal(err)
	}
	if n := len(h.log(h.open(), "t").contents()); n != 1 {
		t.Errorf("%d batches", n)
	}
	if after, err := os.ReadFile(path); err != nil || string(after) != string(before) {
		t.Errorf("%q, %v; was %q", after, err, before)
	}
}

// A wrong character in partition.metadata keeps the log from opening. After the file is repaired, no record is missing.
func TestCorruptTopicIDLosesNoRecords(t *testing.T) {
	t.Parallel()
	h := onlyInTheJournal(t)
	meta := filepath.Join(h.path, "t-0", "partition.metadata")
	replaceIn(t, meta, "topic_id: A", "topic_id: B")
	d := h.open()
	if _, err := h.tryLog(d, "t"); err == nil {
		t.Error("opened")
	}
	replaceIn(t, meta, "topic_id: B", "topic_id: A")
	if l := h.log(d, "t"); len(l.contents()) != 11 {
		t.Errorf("%d batches", len(l.contents()))
	}
}

// A group of the journal is corrupt, and the recovery that finds it is killed before it finishes. The next start must still
// serve the records that were acknowledged after the corrupt group.
func TestCrashWhileRecoveringACorruptJournalKeepsLaterRecords(t *testing.T) {
	t.Parallel()
	for name, reach := range map[string]func(h *harness){
		"before the log is opened":        func(h *harness) { h.open() },
		"before what it found is settled": func(h *harness) { h.log(h.open(), "t") },
	} {
		t.Run(name, func(t *testing.T) {
			h := onlyInTheJournal(t)
			corruptAt(t, filepath.Join(h.path, ".journal", "00000001"), 4*journal.Block, 4*journal.Block+8)
			for range 2 {
				reach(h)
				h.crash()
			}
			l := h.log(h.open(), "t")
			if n, err := readable(l, 8, 13); n != 5 || err != nil || l.LogEndOffset() != 13 {
				t.Errorf("behind the damage: %d batches, %v; end offset %d", n, err, l.LogEndOffset())
			}
		})
	}
}

// The end offset that a log must reach after journal damage is deleted with the log. It does not apply to a recreated log.
func TestARecreatedLogIgnoresJournalDamageOfTheDeletedOne(t *testing.T) {
	t.Parallel()
	h := onlyInTheJournal(t)
	corruptAt(t, filepath.Join(h.path, ".journal", "00000001"), 4*journal.Block, 4*journal.Block+8)
	d := h.open()
	l := h.log(d, "t")
	if err := d.SyncRecovered(); err != nil {
		t.Fatal(err)
	}
	if l := afterSuccessor(t, h, d, l); l.LogEndOffset() != 1 {
		t.Errorf("end offset %d", l.LogEndOffset())
	}
	if _, err := os.Stat(filepath.Join(h.path, ".millrace_replayed")); err == nil {
		t.Error("the file is left")
	}
}
