package segment

import (
	"bytes"
	"os"
	"path/filepath"
	"testing"

	"millrace/segment/batch"
	"millrace/segment/journal"
)

// A crash while a journal file is recycled may tear its first group at the offset of a batch, which no CRC covers. The
// segment has all of the group's data by then.
func TestATornGroupDoesNotCorruptTheSegment(t *testing.T) {
	d := openDir(t, DirOptions{})
	dir := filepath.Join(d.opts.Path, "t-0")
	if err := os.Mkdir(dir, 0o755); err != nil {
		t.Fatal(err)
	}
	first, second := oneRecord(t, 100), oneRecord(t, 100)
	second.SetBaseOffset(1)
	good := append(bytes.Clone(first), second...)
	file := filepath.Join(dir, baseName(0)+logSuffix)
	if err := os.WriteFile(file, good, 0o644); err != nil {
		t.Fatal(err)
	}
	torn := bytes.Clone(good)
	clear(torn[:len(first)+8])
	e := journal.Entry{Name: "t-0", Data: torn, End: 2, Suspect: true}
	if !batch.Batch(torn[len(first):]).ValidCRC() {
		t.Fatal("it would not be taken for a batch")
	}
	if err := d.replaySegment(dir, [16]byte{}, 0, []journal.Entry{e}, d.disk.Fsync); err != nil {
		t.Fatal(err)
	}
	if b, err := os.ReadFile(file); err != nil || !bytes.Equal(b, good) {
		t.Errorf("the segment was changed, %v", err)
	}
}
