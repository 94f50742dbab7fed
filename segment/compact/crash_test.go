package compact

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"golang.org/x/sys/unix"

	"millrace/net/runtest"
	"millrace/segment"
)

// tracingDisk calls before with the number of each operation that changes names or makes something durable.
type tracingDisk struct {
	segment.RealDisk
	mu     sync.Mutex
	n      int
	before func(n int)
	err    func(op, path string) error // nil: none fails
}

// trace sets before; nil: nothing is called.
func (d *tracingDisk) trace(before func(n int)) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.before = before
}

func (d *tracingDisk) step(op, path string) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.n++
	if d.before != nil {
		d.before(d.n)
	}
	if d.err != nil {
		return d.err(op, path)
	}
	return nil
}

func (d *tracingDisk) Rename(from, to string) error {
	if err := d.step("rename", from); err != nil {
		return err
	}
	return d.RealDisk.Rename(from, to)
}

func (d *tracingDisk) Remove(path string) error {
	if err := d.step("remove", path); err != nil {
		return err
	}
	return d.RealDisk.Remove(path)
}

func (d *tracingDisk) Fsync(fd int) error {
	if err := d.step("fsync", ""); err != nil {
		return err
	}
	return d.RealDisk.Fsync(fd)
}

func (d *tracingDisk) Fallocate(fd int, off, size int64) error {
	if err := d.step("allocate", ""); err != nil {
		return err
	}
	return d.RealDisk.Fallocate(fd, off, size)
}

// A process that is killed between any two steps of a pass, and again between any two steps of the recovery after it,
// leaves a log with nothing missing and nothing brought back.
func TestKilledAtEachStepOfASwap(t *testing.T) {
	runtest.SkipIfShort(t)
	killDuringSwap(t, 3, 29)
}

func TestKilledAtEachStepOfASwap_Long(t *testing.T) {
	runtest.SkipUnlessLong(t)
	killDuringSwap(t, 1, 1)
}

// killDuringSwap kills at one in passStride steps of the pass, and at one in recoveryStride steps of the recoveries.
func killDuringSwap(t *testing.T, passStride, recoveryStride int) {
	root := runtest.MemoryDir(t)
	h := newHarness(t, "auto", filepath.Join(root, "log"))
	disk := &tracingDisk{}
	h.opts.Disk = disk
	h.cfg.SegmentBytes = 400
	h.open()
	for i, v := range []string{"1", "2", "3"} {
		h.say("a="+v+" b="+v, "k"+v+"=1")
		h.append(h.parse("a=lost", as(int64(1), int32(i), true)))
		h.append(h.marker(1, false))
		h.roll(h.parse("c="+v, as(2, int32(i), false)))
	}
	h.say("e=1")
	h.roll(h.parse("z=1"))
	want := survivors(t, h)
	images := 0
	disk.trace(func(int) {
		images++
		image(t, h.opts.Path, filepath.Join(root, fmt.Sprint(images)))
	})
	h.compact()
	disk.trace(nil)
	if got := survivors(t, h); fmt.Sprint(got) != fmt.Sprint(want) {
		t.Fatalf("without a kill:\ngot  %v\nwant %v", got, want)
	}
	if images < 30 {
		t.Fatalf("%d steps", images)
	}
	recoverySteps := 0
	killAgain := func() bool {
		recoverySteps++
		return recoverySteps%recoveryStride == 0
	}
	for i := 0; i < images; i += passStride {
		reopenAtEachStep(t, filepath.Join(root, fmt.Sprint(i+1)), want, killAgain)
	}
}

// reopenAtEachStep opens an image, and images of each step of that for which killAgain returns true.
func reopenAtEachStep(t *testing.T, path string, want []string, killAgain func() bool) {
	t.Helper()
	again := 0
	check := func(path string, before func(n int)) {
		h := newHarness(t, "auto", path)
		h.cfg.SegmentBytes = 400
		disk := &tracingDisk{before: before}
		h.opts.Disk = disk
		h.open()
		disk.trace(nil)
		if got := survivors(t, h); fmt.Sprint(got) != fmt.Sprint(want) {
			t.Fatalf("%s:\ngot  %v\nwant %v", path, got, want)
		}
		for _, suffix := range []string{cleaned, swapped} {
			if left := h.files(suffix); len(left) > 0 {
				t.Errorf("%s: %v is left", path, left)
			}
		}
		h.compact()
		if got := survivors(t, h); fmt.Sprint(got) != fmt.Sprint(want) {
			t.Fatalf("%s, compacted again:\ngot  %v\nwant %v", path, got, want)
		}
		h.close()
		os.RemoveAll(path)
	}
	swaps, err := filepath.Glob(filepath.Join(path, "t-0", "*"+swapped))
	if err != nil {
		t.Fatal(err)
	}
	check(path, func(int) {
		if len(swaps) > 0 && killAgain() { // without a swap, recovery is what it always is
			again++
			image(t, path, fmt.Sprintf("%s.%d", path, again))
		}
	})
	for i := range again {
		check(fmt.Sprintf("%s.%d", path, i+1), nil)
	}
}

const (
	cleaned = ".cleaned"
	swapped = ".swap"
)

// survivors are the records a reader of committed data ends up with, by key, in order of their offsets.
func survivors(t *testing.T, h *harness) (out []string) {
	t.Helper()
	last := map[string]int{}
	for _, r := range committed(t, h.batches()) {
		if i, ok := last[r.key]; ok {
			out[i] = ""
		}
		last[r.key] = len(out)
		out = append(out, fmt.Sprintf("%d:%s=%s", r.offset, r.key, r.value))
	}
	kept := out[:0]
	for _, s := range out {
		if s != "" {
			kept = append(kept, s)
		}
	}
	return append(kept, fmt.Sprintf("end %d", h.log.LogEndOffset()))
}

// The journal still has the data that segments had before they were compacted. Replay must not overwrite the compacted
// segments, even if no checkpoint says what they contain.
func TestNothingIsReplayedOverACompactedSegment(t *testing.T) {
	h := newHarness(t, "auto", filepath.Join(t.TempDir(), "log"))
	h.opts.Commit = "journal"
	h.open()
	for _, v := range []string{"1", "2", "3"} {
		h.say("a="+v, "b="+v, "c="+v)
		h.settle()
	}
	h.roll(h.parse("z=1"))
	h.compact()
	want := h.listing()
	killed := filepath.Join(t.TempDir(), "log")
	image(t, h.opts.Path, killed)
	if err := os.WriteFile(filepath.Join(killed, "recovery-point-offset-checkpoint"), []byte("0\n1\nt 0 ?\n"), 0o644); err != nil {
		t.Fatal(err)
	}
	h.opts.Path = killed
	h.open()
	h.want(want)
}

// A full disk, or a rename that fails, at any step: the pass is given up or the dir goes offline, and nothing is lost.
func TestFailuresLeaveTheLogAsItIs(t *testing.T) {
	for _, c := range []struct {
		name string
		op   string
		err  error
		want error
	}{
		{"full disk", "allocate", unix.ENOSPC, segment.ErrNoSpace},
		{"flush of the new segment", "fsync", unix.ENOSPC, segment.ErrNoSpace},
		{"rename", "rename", unix.EIO, unix.EIO},
	} {
		t.Run(c.name, func(t *testing.T) {
			h := newHarness(t, "direct", t.TempDir())
			disk := &tracingDisk{}
			h.opts.Disk = disk
			h.open()
			h.say("a=1", "a=2", "b=1")
			h.roll(h.parse("z=1"))
			if err := h.log.Compaction().Begin(0); err != nil { // the checkpoint is written
				t.Fatal(err)
			}
			want := h.listing()
			disk.mu.Lock()
			disk.err = func(op, _ string) error {
				if op == c.op {
					return c.err
				}
				return nil
			}
			disk.mu.Unlock()
			if _, err := h.pass(); !errors.Is(err, c.want) {
				t.Errorf("pass: %v", err)
			}
			disk.mu.Lock()
			disk.err = nil
			disk.mu.Unlock()
			h.want(want)
			for _, suffix := range []string{cleaned, swapped} {
				if left := h.files(suffix); len(left) > 0 {
					t.Errorf("%v is left", left)
				}
			}
			if h.dir.Err() != nil {
				t.Errorf("dir offline: %v", h.dir.Err())
			}
			h.compact()
			h.want("1:a=2 2:b=1 3:z=1")
		})
	}
}

// If one step of a swap fails, and the process is killed at any later step, the log must not end up with the old records
// and the new segment's indexes.
func TestKilledAfterAStepOfASwapHasFailed(t *testing.T) {
	runtest.SkipIfShort(t)
	for failAt := 1; failAt <= 4; failAt++ { // counted from the first rename; the flush of the directory is among them
		root := runtest.MemoryDir(t)
		h := newHarness(t, "direct", filepath.Join(root, "log"))
		disk := &tracingDisk{}
		h.opts.Disk = disk
		h.open()
		h.say("a=1", "a=2", "b=1")
		h.roll(h.parse("z=1"))
		want := survivors(t, h)
		var images []string
		steps := 0
		disk.mu.Lock()
		disk.err = func(op, path string) error {
			if steps > 0 || op == "rename" && strings.HasSuffix(path, "index"+cleaned) && len(h.files(swapped)) > 0 {
				steps++
			}
			if steps >= failAt {
				images = append(images, filepath.Join(root, fmt.Sprint(len(images))))
				image(t, h.opts.Path, images[len(images)-1])
			}
			if steps == failAt {
				return unix.EIO
			}
			return nil
		}
		disk.mu.Unlock()
		_, err := h.pass()
		disk.mu.Lock()
		disk.err = nil
		disk.mu.Unlock()
		if !errors.Is(err, unix.EIO) {
			t.Fatalf("step %d: the pass returned %v", failAt, err)
		}
		for _, path := range images {
			has := func(pattern string) bool {
				found, _ := filepath.Glob(filepath.Join(path, "t-0", pattern))
				return len(found) > 0
			}
			if has("*"+swapped) && !has("*.log"+swapped) && !has("*.log"+cleaned) {
				t.Fatalf("step %d: %s has only the new indexes, which recovery would give to the old segment", failAt, path)
			}
			reopenAtEachStep(t, path, want, func() bool { return false })
		}
	}
}

// A committed swap cannot be undone. Its renames may need a block on a full disk, so the swap waits for space.
func TestASwapWaitsForSpace(t *testing.T) {
	runtest.SkipIfShort(t)
	h := newHarness(t, "direct", t.TempDir())
	disk, tried := &tracingDisk{}, map[string]int{}
	h.opts.Disk = disk
	h.open()
	h.say("a=1", "a=2", "b=1")
	h.roll(h.parse("a=3"))
	h.roll(h.parse("z=1"))
	disk.mu.Lock()
	disk.err = func(op, path string) error {
		passes := strings.HasSuffix(path, cleaned) || strings.HasSuffix(path, ".tmp")
		if tried[path]++; op == "rename" && !passes && tried[path] < 3 || op == "remove" && strings.HasSuffix(path, ".snapshot") {
			return unix.ENOSPC
		}
		return nil
	}
	disk.mu.Unlock()
	h.compact()
	disk.mu.Lock()
	disk.err = nil
	disk.mu.Unlock()
	h.want("2:b=1 3:a=3 4:z=1")
	if len(tried) == 0 || h.dir.Err() != nil {
		t.Errorf("%d files renamed; %v", len(tried), h.dir.Err())
	}
}

// The disk fills up at the first rename of a swap. Nothing was renamed, so there is nothing to undo.
func TestAFullDiskBeforeTheCommitPointKeepsTheDirOnline(t *testing.T) {
	h := newHarness(t, "direct", t.TempDir())
	disk := &tracingDisk{}
	h.opts.Disk = disk
	h.open()
	h.say("a=1", "a=2", "b=1")
	h.roll(h.parse("z=1"))
	full := false
	disk.mu.Lock()
	disk.err = func(op, path string) error {
		full = full || op == "rename" && strings.HasSuffix(path, ".timeindex"+cleaned)
		if full && (op == "rename" || op == "fsync") {
			return unix.ENOSPC
		}
		return nil
	}
	disk.mu.Unlock()
	_, err := h.pass()
	disk.mu.Lock()
	disk.err = nil
	disk.mu.Unlock()
	if !errors.Is(err, segment.ErrNoSpace) || h.dir.Err() != nil {
		t.Errorf("pass: %v\nlog dir: %v", err, h.dir.Err())
	}
}
