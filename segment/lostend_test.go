package segment_test

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"millrace/segment/endfile"
	"millrace/segment/vfs"
)

// kill is crash for a process that is killed a moment after its last commit, which has ended at the given offset.
func (h *harness) kill(topic string, end int64) {
	h.t.Helper()
	from := filepath.Join(h.path, endsFile)
	for deadline := time.Now().Add(5 * time.Second); time.Now().Before(deadline); time.Sleep(time.Millisecond) {
		f, err := endfile.Load(vfs.OS{}, from)
		if err != nil {
			h.t.Fatal(err)
		}
		if stored, _ := f.Get(topic, 0); stored == end {
			break
		}
	}
	h.crash()
	if err := copyFile(from, filepath.Join(h.path, endsFile)); err != nil {
		h.t.Fatal(err)
	}
}

func TestTheLossOfTheNewestRecordsAfterACrashIsNoticed(t *testing.T) {
	t.Parallel()
	journal := func(h *harness) string { return filepath.Join(h.path, ".journal", "00000001") }
	size := int64(len(build(t, 1, 1300, 0)))
	for name, c := range map[string]struct {
		commit       string
		segmentBytes int32
		lose         func(h *harness) error
	}{
		"journal removed":         {"journal", 1 << 20, func(h *harness) error { return os.RemoveAll(filepath.Dir(journal(h))) }},
		"journal file removed":    {"journal", 1 << 20, func(h *harness) error { return os.Remove(journal(h)) }},
		"journal file emptied":    {"journal", 1 << 20, func(h *harness) error { return os.Truncate(journal(h), 0) }},
		"journal cut at a group":  {"journal", 1 << 20, func(h *harness) error { return os.Truncate(journal(h), 4*4096) }},
		"journaled segment":       {"journal", 1 << 20, func(h *harness) error { return os.Remove(h.logFile("t", 0, ".log")) }},
		"only segment removed":    {"direct", 1 << 20, func(h *harness) error { return os.Remove(h.logFile("t", 0, ".log")) }},
		"last segment removed":    {"direct", 3000, func(h *harness) error { return os.Remove(h.logFile("t", 4, ".log")) }},
		"last segment emptied":    {"direct", 3000, func(h *harness) error { return os.Truncate(h.logFile("t", 4, ".log"), 0) }},
		"segment cut at a batch":  {"direct", 1 << 20, func(h *harness) error { return os.Truncate(h.logFile("t", 0, ".log"), 4*size) }},
		"segment cut in a batch":  {"direct", 1 << 20, func(h *harness) error { return os.Truncate(h.logFile("t", 0, ".log"), 5*size-1) }},
		"whole directory removed": {"direct", 1 << 20, func(h *harness) error { return os.RemoveAll(filepath.Join(h.path, "t-0")) }},
	} {
		t.Run(name, func(t *testing.T) {
			h := inMemory(t)
			h.opts.Commit, h.cfg.SegmentBytes = c.commit, c.segmentBytes
			m, l := &writtenLog{}, h.log(h.open(), "t")
			for range 5 {
				m.append(l, build(t, 1, 1300, h.nowMs()))
			}
			h.kill("t", 5)
			if err := c.lose(h); err != nil {
				t.Fatal(err)
			}
			for start := range 2 {
				d := h.open()
				l := h.log(d, "t")
				unreadable, err := m.check(l)
				whole := unreadable == 0 && l.LogStartOffset() == 0 // if a checkpoint has come first
				if err := errors.Join(err, d.Close()); err != nil || l.LogEndOffset() != 5 || !l.Damaged() && !whole {
					t.Fatalf("start %d: log end offset %d, damaged %v, error %v", start, l.LogEndOffset(), l.Damaged(), err)
				}
			}
		})
	}
}

func TestACorruptListOfDamagedLogsForgetsNoDamage(t *testing.T) {
	t.Parallel()
	h := inMemory(t)
	d := h.open()
	l := h.log(d, "t")
	new(writtenLog).append(l, build(t, 1, 100, h.nowMs()))
	l.MarkDamaged(1)
	name := filepath.Base(d.DamageFile())
	err := d.Close()
	content, readErr := os.ReadFile(d.DamageFile())
	if err := errors.Join(err, readErr); err != nil {
		t.Fatal(err)
	}
	faults := map[string][]byte{}
	for i := range content {
		flipped := []byte(string(content))
		flipped[i] ^= 1 << (i % 8)
		faults[fmt.Sprint("byte ", i, " changed")], faults[fmt.Sprint("cut at ", i)] = flipped, content[:i]
	}
	for fault, content := range faults {
		if err := os.WriteFile(filepath.Join(h.path, name), content, 0o644); err != nil {
			t.Fatal(err)
		}
		for start := range 2 {
			d := h.open()
			if offset, _ := h.log(d, "t").FirstDamagedOffset(); offset != 1 || d.Close() != nil {
				t.Fatalf("%s, start %d: damaged from offset %d", fault, start, offset)
			}
		}
	}
}
