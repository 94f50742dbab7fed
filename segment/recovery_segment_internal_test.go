package segment

import (
	"math"
	"os"
	"path/filepath"
	"testing"

	"golang.org/x/sys/unix"
)

// An unreadable sector must not keep the partition from opening if it is read only for a timestamp.
func TestAStartNeedsNothingBelowTheRecoveryPoint(t *testing.T) {
	t.Parallel()
	l := openLog(t, openDir(t, DirOptions{}), "t", unlimited)
	for range 200 {
		appendDurably(t, l, 0)
		if _, err := l.Append(oneRecord(t, 5000), 0); err != nil {
			t.Fatal(err)
		}
	}
	spilled(t, l, 100)
	seg := l.segments.active()
	until(t, func() bool { return seg.indexes.Load() != nil })
	scan, err := l.dir.scanFile(seg)
	if err != nil {
		t.Fatal(err)
	}
	defer scan.Close()
	_, at := seg.indexes.Load().offsets.Lookup(math.MaxInt64)
	read := 0
	scan.Pread = func(fd int, b []byte, off int64) (int, error) {
		if off+int64(len(b)) <= int64(at)-int64(at)%blockSize {
			read++
			return 0, unix.EIO
		}
		return unix.Pread(fd, b, off)
	}
	r := &segmentRecovery{logRecovery: newRecovery(l.files, l.Config()), seg: newSegment(l.path, 0), recoveryPoint: l.LogEndOffset(), nextSegmentBase: -1, scanner: scan}
	if pos, _, ok := r.lastTrustedEntry(seg.indexes.Load()); !ok || pos != int64(at) {
		t.Errorf("it begins at %d, want %d: %v", pos, at, ok)
	}
	if read == 0 {
		t.Error("nothing could not be read")
	}
}

func TestALogWithAnUnreadableSectorOpens(t *testing.T) {
	for _, sector := range []int64{0, 50 * blockSize} {
		d := openDir(t, DirOptions{})
		path := d.opts.Path
		l := openLog(t, d, "t", unlimited)
		for range 100 {
			if _, err := l.Append(oneRecord(t, 5000), 0); err != nil {
				t.Fatal(err)
			}
		}
		if err := d.Close(); err != nil {
			t.Fatal(err)
		}
		for _, name := range []string{cleanShutdownFile, manifestFile, "t-0/*" + snapshotSuffix} { // as if it had been killed
			files, _ := filepath.Glob(filepath.Join(path, name))
			for _, f := range files {
				if err := os.Remove(f); err != nil {
					t.Fatal(err)
				}
			}
		}
		preadFile = func(fd int, b []byte, off int64) (int, error) {
			if off <= sector && sector < off+int64(len(b)) {
				return 0, unix.EIO
			}
			return unix.Pread(fd, b, off)
		}
		l = openLog(t, openDir(t, DirOptions{Path: path}), "t", unlimited)
		preadFile = unix.Pread
		if l.LogEndOffset() != 100 {
			t.Errorf("sector at %d: the log ends at %d", sector, l.LogEndOffset())
		}
	}
}
