package segment_test

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"golang.org/x/sys/unix"

	"millrace/net/runtest"
	"millrace/segment"
	"millrace/segment/vfs"
)

// linkedPartition writes to partition t-0, stops, moves its directory elsewhere and leaves a symbolic link to it.
func linkedPartition(t *testing.T, h *harness) (link, target string) {
	d := h.open()
	l := h.log(d, "t")
	l.append(build(t, 10, 1000, h.nowMs()))
	l.settle()
	link, target = filepath.Join(h.path, "t-0"), filepath.Join(t.TempDir(), "t-0")
	if err := errors.Join(d.Close(), os.Rename(link, target), os.Symlink(target, link)); err != nil {
		t.Fatal(err)
	}
	return link, target
}

func absent(path string) bool {
	_, err := os.Lstat(path)
	return errors.Is(err, os.ErrNotExist)
}

// awaitDeleter waits until no directory of the log dir is marked as deleted.
func awaitDeleter(t *testing.T, h *harness) {
	t.Helper()
	waitFor(t, func() bool {
		entries, err := os.ReadDir(h.path)
		for _, e := range entries {
			if strings.HasSuffix(e.Name(), "-delete") {
				return false
			}
		}
		return err == nil
	})
}

func orphans(t *testing.T, d *segment.Dir, known, deleted bool) []string {
	t.Helper()
	aside, err := d.Orphans(func(string, int32, [16]byte) bool { return known }, func([16]byte) bool { return deleted })
	if err != nil {
		t.Fatal(err)
	}
	return aside
}

func TestDeletingALinkedPartitionRemovesItsFiles(t *testing.T) {
	t.Parallel()
	for name, del := range map[string]func(*testing.T, *harness, *segment.Dir) error{
		"open log":          func(_ *testing.T, h *harness, d *segment.Dir) error { return h.log(d, "t").Delete() },
		"moved replica":     func(_ *testing.T, _ *harness, d *segment.Dir) error { return d.Discard("t-0") },
		"deleted meanwhile": func(t *testing.T, _ *harness, d *segment.Dir) error { orphans(t, d, false, true); return nil },
		"stopped before the delay": func(t *testing.T, h *harness, d *segment.Dir) error {
			h.cfg.FileDeleteDelayMs = 3_600_000
			err := errors.Join(h.log(d, "t").Delete(), d.Close())
			orphans(t, h.open(), false, false)
			return err
		},
	} {
		t.Run(name, func(t *testing.T) {
			h := onOne(t)
			link, target := linkedPartition(t, h)
			if err := del(t, h, h.open()); err != nil {
				t.Fatal(err)
			}
			awaitDeleter(t, h)
			if !absent(link) || !absent(target) {
				t.Errorf("link removed: %v, its target removed: %v", absent(link), absent(target))
			}
		})
	}
}

// The target may be the root of a disk, or be shared with other data.
func TestDeletingALinkedPartitionSparesOtherFiles(t *testing.T) {
	h := onOne(t)
	h.opts.SideFilePrefixes = []string{"side."}
	_, target := linkedPartition(t, h)
	err := errors.Join(os.Mkdir(filepath.Join(target, "lost+found"), 0o755),
		os.WriteFile(filepath.Join(target, "side.state"), []byte("deleted with the log"), 0o644),
		os.WriteFile(filepath.Join(target, "server.log"), []byte("not a segment"), 0o644),
		h.log(h.open(), "t").Delete())
	if err != nil {
		t.Fatal(err)
	}
	awaitDeleter(t, h)
	left, err := os.ReadDir(target)
	if err != nil || len(left) != 2 || left[0].Name() != "lost+found" || left[1].Name() != "server.log" {
		t.Errorf("left in the target: %v, %v", left, err)
	}
}

// The topic was deleted and created again, and the operator has put the new partition where the old one was.
func TestALeftoverLinkDoesNotDeleteAPartitionThatReusesItsTarget(t *testing.T) {
	h := onOne(t)
	link, target := linkedPartition(t, h)
	if err := os.Symlink(target, link+".0123456789abcdef0123456789abcdef-delete"); err != nil {
		t.Fatal(err)
	}
	d := h.open()
	orphans(t, d, true, false)
	awaitDeleter(t, h)
	if got := h.log(d, "t").contents(); len(got) != 1 {
		t.Errorf("%d batches are left of 1", len(got))
	}
}

func TestALinkedPartitionUnknownToTheMetadataIsSetAside(t *testing.T) {
	h := onOne(t)
	link, _ := linkedPartition(t, h)
	aside := orphans(t, h.open(), false, false)
	if len(aside) != 1 || !absent(link) || absent(filepath.Join(aside[0], "00000000000000000000.log")) {
		t.Errorf("set aside as %q; its name is free: %v", aside, absent(link))
	}
}

// syncfsRecorder records the devices whose file systems were synced.
type syncfsRecorder struct {
	segment.RealDisk
	devices sync.Map
}

func (*syncfsRecorder) SyncfsReportsErrors() bool { return true }

func (d *syncfsRecorder) Syncfs(fd int) error {
	var st unix.Stat_t
	err := unix.Fstat(fd, &st)
	d.devices.Store(st.Dev, true)
	return err
}

// Many logs are made durable by one sync of the file system, which does not reach a partition on another disk.
func TestSyncingManyLogsCoversTheDiskOfALinkedPartition(t *testing.T) {
	runtest.SkipIfShort(t)
	t.Parallel()
	h, disk, target := inMemory(t), &syncfsRecorder{}, t.TempDir()
	var st unix.Stat_t
	if err := errors.Join(unix.Stat(target, &st), os.Symlink(target, filepath.Join(h.path, "t0-0"))); err != nil {
		t.Fatal(err)
	}
	h.opts.Disk, h.opts.Commit = disk, "journal"
	d := h.open()
	h.settledLogs(d, 2*vfs.MaxSingleSyncs)
	if err := d.Close(); err != nil {
		t.Fatal(err)
	}
	if _, synced := disk.devices.Load(st.Dev); !synced {
		t.Error("the file system of the linked partition was not synced")
	}
}

// blockedRename has no space to rename a partition directory for as long as it contains a segment.
type blockedRename struct{ segment.RealDisk }

func (d blockedRename) Rename(from, to string) error {
	if strings.HasSuffix(to, "-delete") && !absent(filepath.Join(from, "00000000000000000000.log")) {
		return unix.ENOSPC
	}
	return d.RealDisk.Rename(from, to)
}

func TestALogIsDeletedFromAFullDiskWhosePathLooksLikeAPattern(t *testing.T) {
	h := newHarness(t, combination{"auto", "auto", "direct"}, filepath.Join(t.TempDir(), "data[1]"))
	h.opts.Disk = blockedRename{}
	if err := h.settledLogs(h.open(), 1)[0].Delete(); err != nil {
		t.Error(err)
	}
}

func TestTheJournalIsKeptWhileTheDiskOfALinkedPartitionIsMissing(t *testing.T) {
	h := newHarness(t, combination{"auto", "auto", "journal"}, t.TempDir())
	l := h.log(h.open(), "t")
	l.append(build(t, 1, 100, h.nowMs()))
	l.settle()
	h.crash()
	link, target := filepath.Join(h.path, "t-0"), filepath.Join(t.TempDir(), "t-0")
	err := errors.Join(os.Truncate(h.logFile("t", 0, ".log"), 0), os.Rename(link, target+".unmounted"), os.Symlink(target, link))
	if err != nil {
		t.Fatal(err)
	}
	if d, err := segment.OpenDir(h.opts); err == nil {
		d.Close()
	} else if !strings.Contains(err.Error(), "mount its disk") {
		t.Errorf("the error names no remedy: %v", err)
	}
	if err := os.Rename(target+".unmounted", target); err != nil {
		t.Fatal(err)
	}
	if got := h.log(h.open(), "t").contents(); len(got) != 1 {
		t.Errorf("%d batches are left of 1", len(got))
	}
}

func TestOnlyDirectoriesThatABrokerHasMarkedAreDeleted(t *testing.T) {
	h := onOne(t)
	kept, marked := filepath.Join(h.path, "t-0.do-not-delete"), filepath.Join(h.path, "u-0.0123456789abcdef0123456789abcdef-delete")
	if err := errors.Join(os.Mkdir(kept, 0o755), os.Mkdir(marked, 0o755)); err != nil {
		t.Fatal(err)
	}
	orphans(t, h.open(), false, false)
	waitFor(t, func() bool { return absent(marked) }) // the directories are deleted in the order of their names
	if absent(kept) {
		t.Error("the operator's directory was deleted")
	}
}
