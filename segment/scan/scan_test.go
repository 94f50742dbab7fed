package scan

import (
	"encoding/binary"
	"math"
	"os"
	"path/filepath"
	"testing"

	"millrace/segment/batch"
)

// fileOf makes a file that begins with b and has size bytes, and scans it.
func fileOf(t *testing.T, b []byte, size int64) *Scanner {
	t.Helper()
	f, err := os.Create(filepath.Join(t.TempDir(), "log"))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { f.Close() })
	if _, err := f.Write(b); err != nil {
		t.Fatal(err)
	}
	if err := f.Truncate(size); err != nil {
		t.Fatal(err)
	}
	s, err := New(int(f.Fd()), size)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(s.Close)
	return s
}

// A flipped bit in a length must not allocate hundreds of megabytes, which a small container does not have.
func TestACorruptLengthTakesNoMemory(t *testing.T) {
	b := oneRecord(t, 100)
	binary.BigEndian.PutUint32(b[8:], 60<<20)
	s := fileOf(t, b, 64<<20)
	if got, err := s.BatchAt(0, 0, math.MinInt32, true); got != nil || err != nil {
		t.Errorf("a batch of %d bytes, %v", len(got), err)
	}
	if len(s.window) > WindowBytes {
		t.Errorf("it took %d bytes of memory", len(s.window))
	}
}

func TestABatchLargerThanTheWindowIsRead(t *testing.T) {
	b := oneRecord(t, 3*WindowBytes)
	s := fileOf(t, append(make([]byte, 777), b...), int64(len(b))+5000)
	if got, err := s.BatchAt(777, 0, math.MinInt32, true); err != nil || string(got) != string(b) {
		t.Errorf("%d bytes of %d, %v", len(got), len(b), err)
	}
}

// The search for the batch after a corrupt one passes compressed records, where many positions have a plausible length.
func TestScanSkipsCandidateBatchesWithImpossibleOffsets(t *testing.T) {
	const size = 16 << 20
	content := make([]byte, 1<<20)
	fake := oneRecord(t, 1)
	for at := 0; at+len(fake) < len(content); at += 100 {
		copy(content[at:], fake)
		binary.BigEndian.PutUint64(content[at:], 1<<60)
		binary.BigEndian.PutUint32(content[at+8:], 8<<20)
	}
	s := fileOf(t, content, size)
	read, pread := 0, s.Pread
	s.Pread = func(fd int, b []byte, off int64) (int, error) {
		n, err := pread(fd, b, off)
		read += n
		return n, err
	}
	if at, found, _, err := s.Next(1, 0, math.MinInt32); found || err != nil {
		t.Errorf("found one at %d, %v", at, err)
	}
	if read > 3*size {
		t.Errorf("%d bytes read of a file of %d", read, size)
	}
}

func oneRecord(t *testing.T, size int) batch.Batch {
	w := batch.NewBuilder()
	w.Add(1, nil, make([]byte, size))
	b, err := w.Build(nil)
	if err != nil {
		t.Fatal(err)
	}
	return b
}
