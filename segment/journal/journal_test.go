package journal_test

import (
	"bytes"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"testing"

	"golang.org/x/sys/unix"
	"pgregory.net/rapid"

	"millrace/net/runtest"
	"millrace/segment/journal"
	"millrace/segment/vfs"
)

// files is a plain file system.
type files struct{ vfs.OS }

func (files) Open(path string, flags int) (int, error) {
	return unix.Open(path, flags&^unix.O_DIRECT, 0o644) // tests write from any memory
}

// tester writes groups to a journal in a directory of its own.
type tester struct {
	dir string
	j   *journal.Journal
	t   *journal.Group
}

func newTester(t testing.TB, dir string, limit int64) *tester {
	group, err := journal.NewGroup(1 << 20)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(group.Free)
	return &tester{dir, journal.New(files{}, dir, limit, journal.MinFiles, true, func(path string) { os.Remove(path) }), group}
}

// write places what the group holds.
func (x *tester) write(t testing.TB) journal.Place {
	t.Helper()
	if room := x.j.Claim(); room < int64(x.t.Size()) {
		t.Fatalf("room for %d bytes, %d needed", room, x.t.Size())
	}
	p := x.j.Place(x.t)
	if _, err := unix.Pwrite(p.Fd, p.Bytes, p.Offset); err != nil {
		t.Fatal(err)
	}
	x.j.Done(p)
	x.t.Reset()
	return p
}

// add puts an entry in the group and returns it as Scan should give it back.
func (x *tester) add(name string, n int) journal.Entry {
	e := journal.Entry{Name: name, TopicID: [16]byte{byte(n)}, Segment: int64(n), Position: int64(2 * n), End: int64(3*n + 1)}
	x.t.Add(&e, n)
	data := make([]byte, n)
	for i := range data {
		data[i] = byte(rand.Uint32())
	}
	x.t.Fill(data[:n/3])
	x.t.Fill(data[n/3:])
	e.Data = data
	return e
}

func (x *tester) scan(t interface {
	Helper()
	Fatal(args ...any)
}) journal.Scanned {
	t.Helper()
	s, err := journal.Scan(x.dir)
	if err != nil {
		t.Fatal(err)
	}
	return s
}

func equal(a, b []journal.Entry) bool {
	return slices.EqualFunc(a, b, func(x, y journal.Entry) bool {
		sameData := bytes.Equal(x.Data, y.Data)
		x.Data, y.Data = nil, nil
		return sameData && reflect.DeepEqual(x, y)
	})
}

// Whatever is written comes back, in order, until it is recycled; what was recycled never does.
func TestEntriesComeBackUntilTheyAreRecycled(t *testing.T) {
	runtest.SkipIfShort(t)
	root := t.TempDir()
	runs := 0
	rapid.Check(t, func(rt *rapid.T) {
		runs++
		dir := filepath.Join(root, fmt.Sprint(runs))
		if err := os.Mkdir(dir, 0o755); err != nil {
			t.Fatal(err)
		}
		defer os.RemoveAll(dir)
		x := newTester(t, dir, 64<<10)
		defer x.j.Close(false)
		type written struct {
			generation uint64
			entry      journal.Entry
		}
		var want []written
		rt.Repeat(map[string]func(*rapid.T){
			"group": func(rt *rapid.T) {
				var added []journal.Entry
				room := x.j.Room()
				for range rapid.IntRange(1, 5).Draw(rt, "entries") {
					n := rapid.IntRange(0, 9000).Draw(rt, "bytes")
					if x.t.Fits("topic-0", n, room) {
						added = append(added, x.add("topic-0", n))
					}
				}
				if len(added) == 0 {
					return // no room
				}
				p := x.write(t)
				for _, e := range added {
					want = append(want, written{p.Generation, e})
				}
			},
			"prepare": func(rt *rapid.T) {
				if err := x.j.Prepare(anySize); err != nil {
					rt.Fatal(err)
				}
			},
			"recycle": func(rt *rapid.T) {
				g := x.j.Rotate(rapid.Bool().Draw(rt, "everything"))
				if err := x.j.Recycle(g); err != nil {
					rt.Fatal(err)
				}
				for len(want) > 0 && want[0].generation <= g {
					want = want[1:]
				}
				if x.j.OldestLiveGeneration() <= g {
					rt.Fatalf("recycled up to %d, live from %d", g, x.j.OldestLiveGeneration())
				}
			},
			"": func(rt *rapid.T) {
				s := x.scan(rt)
				var entries []journal.Entry
				for _, w := range want {
					entries = append(entries, w.entry)
				}
				if !equal(s.Entries, entries) || s.Missing != 0 {
					rt.Fatalf("%d entries, %d groups missing; %d were written", len(s.Entries), s.Missing, len(entries))
				}
			},
		})
	})
}

// A loss of power while a file is made free again may leave any of the sectors as they were. That is not corruption.
func TestRecyclingAFileIsAtomic(t *testing.T) {
	x := newTester(t, t.TempDir(), 64<<10)
	if err := x.j.Prepare(anySize); err != nil {
		t.Fatal(err)
	}
	want := []journal.Entry{x.add("t-0", 3000), x.add("u-0", 5000)}
	x.write(t)
	paths, err := filepath.Glob(filepath.Join(x.dir, "*"))
	if err != nil || len(paths) != 1 {
		t.Fatal(paths, err)
	}
	path := paths[0]
	before, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	if err := x.j.Recycle(x.j.Rotate(true)); err != nil {
		t.Fatal(err)
	}
	after, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	const sector = 512
	for written := range 1 << (journal.Block / sector) {
		torn := bytes.Clone(before)
		for i := range journal.Block / sector {
			if written&(1<<i) != 0 {
				copy(torn[i*sector:][:sector], after[i*sector:])
			}
		}
		if err := os.WriteFile(path, torn, 0o644); err != nil {
			t.Fatal(err)
		}
		s := x.scan(t)
		if there := equal(s.Entries, want); there != (written&1 == 0) || !there && len(s.Entries) > 0 || s.Missing != 0 {
			t.Errorf("sectors %b: %d entries, %d groups missing", written, len(s.Entries), s.Missing)
		}
		s.Close()
	}
}

// A group is there whole or not at all, wherever it is cut or changed.
func TestTornGroups(t *testing.T) {
	dir := t.TempDir()
	x := newTester(t, dir, 64<<10)
	if err := x.j.Prepare(anySize); err != nil {
		t.Fatal(err)
	}
	first := x.add("topic-0", 100)
	x.write(t)
	x.add("topic-1", 5000)
	x.add("topic-2", 700)
	torn := x.write(t)
	path := filepath.Join(dir, "00000001")
	whole, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	for off := 0; off < len(torn.Bytes); off += 512 {
		content := bytes.Clone(whole)
		clear(content[int(torn.Offset)+off:])
		if err := os.WriteFile(path, content, 0o644); err != nil {
			t.Fatal(err)
		}
		// Behind the last entry there is padding, which may be missing.
		if s := x.scan(t); off < 5900 && !equal(s.Entries, []journal.Entry{first}) || s.Missing != 0 {
			t.Errorf("cut at %d: %d entries", off, len(s.Entries))
		}
	}
}

// corrupt is an entry of which the group is corrupt, with what is there of its data now.
func corrupt(e journal.Entry, data []byte) journal.Entry {
	e.Data, e.Suspect = data, true
	return e
}

// A corrupt group is reported. The later groups are still found, and so are its own intact entries.
func TestCorruptionBeforeAnotherGroupIsReported(t *testing.T) {
	dir := t.TempDir()
	x := newTester(t, dir, 64<<10)
	if err := x.j.Prepare(anySize); err != nil {
		t.Fatal(err)
	}
	a := x.add("topic-0", 100)
	x.write(t)
	b1, b2, b3 := x.add("topic-0", 5000), x.add("topic-1", 700), x.add("topic-2", 10)
	p := x.write(t)
	behind := x.add("topic-0", 300)
	x.write(t)
	const header, name = 48, len("topic-0")
	changed := bytes.Clone(b1.Data)
	copy(changed[2000-2*header-name:], "damage")
	for _, c := range []struct {
		what string
		at   int
		want []journal.Entry
	}{
		{"data", 2000, []journal.Entry{a, corrupt(b1, changed), corrupt(b2, b2.Data), corrupt(b3, b3.Data), behind}},
		{"the header of an entry as well", 2*header + name + len(b1.Data) + 5, []journal.Entry{a, corrupt(b1, changed), behind}},
		{"the group's header as well", 2, []journal.Entry{a, corrupt(b1, changed), behind}},
		{"all of that", 42, []journal.Entry{a, behind}},
	} {
		if _, err := unix.Pwrite(p.Fd, []byte("damage"), p.Offset+int64(c.at)); err != nil {
			t.Fatal(err)
		}
		if s := x.scan(t); !equal(s.Entries, c.want) || s.Missing != 1 {
			t.Errorf("%s: %d entries, want %d; %d groups missing", c.what, len(s.Entries), len(c.want), s.Missing)
		}
	}
}

// A file's first block says which groups belong to its latest use. If that block is corrupt, the file must not count as unused.
func TestACorruptFirstHeaderLosesNoOtherGroup(t *testing.T) {
	dir := t.TempDir()
	x := newTester(t, dir, 64<<10)
	if err := x.j.Prepare(anySize); err != nil {
		t.Fatal(err)
	}
	a := x.add("topic-0", 100)
	p := x.write(t)
	b := x.add("topic-0", 300)
	x.write(t)
	if _, err := unix.Pwrite(p.Fd, []byte("damage"), p.Offset); err != nil {
		t.Fatal(err)
	}
	s := x.scan(t)
	if !equal(s.Entries, []journal.Entry{corrupt(a, a.Data), b}) || s.Missing != 1 {
		t.Errorf("%d entries, %d groups missing", len(s.Entries), s.Missing)
	}
	// Without the rest of the header, the second group could be left from an earlier use of the file. Scan reports that.
	if _, err := unix.Pwrite(p.Fd, bytes.Repeat([]byte("damage"), 10), p.Offset); err != nil {
		t.Fatal(err)
	}
	if s := x.scan(t); len(s.Entries) != 0 || s.Missing != 1 {
		t.Errorf("without a header: %d entries, %d groups missing", len(s.Entries), s.Missing)
	}
}

// Of two groups in flight a crash may leave the second alone. It may have been acknowledged, and nothing is corrupt. Once another group was
// placed both were written.
func TestCorruptionOfTheOldestFilesOnlyGroupIsReported(t *testing.T) {
	x := newTester(t, t.TempDir(), 64<<10)
	var places []journal.Place
	var last journal.Entry
	for range 2 {
		x.j.Rotate(true)
		if err := x.j.Prepare(anySize); err != nil {
			t.Fatal(err)
		}
		last = x.add("topic-0", 5000)
		places = append(places, x.write(t))
	}
	if _, err := unix.Pwrite(places[0].Fd, []byte("damage"), places[0].Offset+2000); err != nil {
		t.Fatal(err)
	}
	if s := x.scan(t); !equal(s.Entries, []journal.Entry{last}) || s.Missing != 1 || !s.Unattributed {
		t.Errorf("%d entries, %d groups missing, unattributed: %v", len(s.Entries), s.Missing, s.Unattributed)
	}
	// The newest group may be torn, but its header still proves that the older group was complete.
	if _, err := unix.Pwrite(places[1].Fd, make([]byte, 512), places[1].Offset+2048); err != nil {
		t.Fatal(err)
	}
	if s := x.scan(t); len(s.Entries) != 0 || s.Missing != 1 {
		t.Errorf("beside a torn group: %d entries, %d groups missing", len(s.Entries), s.Missing)
	}
}

func TestTheSecondOfTwoConcurrentGroupsMayExistAlone(t *testing.T) {
	x := newTester(t, t.TempDir(), 64<<10)
	if err := x.j.Prepare(anySize); err != nil {
		t.Fatal(err)
	}
	place := func(name string) (journal.Entry, journal.Place) {
		e := x.add(name, 5000)
		if room := x.j.Claim(); room < int64(x.t.Size()) {
			t.Fatalf("room for %d bytes", room)
		}
		p := x.j.Place(x.t)
		p.Bytes = bytes.Clone(p.Bytes)
		x.t.Reset()
		return e, p
	}
	write := func(p journal.Place) {
		if _, err := unix.Pwrite(p.Fd, p.Bytes, p.Offset); err != nil {
			t.Fatal(err)
		}
		x.j.Done(p)
	}
	a, first := place("topic-0")
	if room := x.j.Claim(); room != 0 {
		t.Errorf("room for %d bytes beside the first group of a file", room)
	}
	x.j.Unclaim()
	write(first)
	_, lost := place("topic-1")
	b, second := place("topic-2")
	write(second)
	if room := x.j.Claim(); room != 0 {
		t.Errorf("room for %d bytes before the second of three groups is written", room)
	}
	x.j.Unclaim()
	if s := x.scan(t); !equal(s.Entries, []journal.Entry{a, b}) || s.Missing != 0 {
		t.Errorf("%d entries, %d groups missing", len(s.Entries), s.Missing)
	}
	x.j.Done(lost) // as if it had been written
	c, third := place("topic-1")
	write(third)
	if s := x.scan(t); !equal(s.Entries, []journal.Entry{a, b, c}) || s.Missing != 1 {
		t.Errorf("after another group: %d entries, %d groups missing", len(s.Entries), s.Missing)
	}
}

// The node was killed with the next group partly written. The bytes after that part are left from an earlier use of the file.
func TestATornGroupIsNotMistakenForACorruptOne(t *testing.T) {
	x := newTester(t, t.TempDir(), 64<<10)
	if err := x.j.Prepare(anySize); err != nil {
		t.Fatal(err)
	}
	a := x.add("topic-0", 100)
	x.write(t)
	b := x.add("topic-0", 100)
	hit := x.write(t)
	x.add("topic-1", 5000)
	x.j.Claim()
	torn := x.j.Place(x.t)
	if _, err := unix.Pwrite(torn.Fd, torn.Bytes[:journal.Block], torn.Offset); err != nil {
		t.Fatal(err)
	}
	x.t.Reset()
	c := x.add("topic-2", 5000)
	x.j.Claim()
	beside := x.j.Place(x.t)
	if _, err := unix.Pwrite(beside.Fd, beside.Bytes, beside.Offset); err != nil {
		t.Fatal(err)
	}
	if _, err := unix.Pwrite(hit.Fd, []byte("damage"), hit.Offset+150); err != nil {
		t.Fatal(err)
	}
	changed := bytes.Clone(b.Data)
	copy(changed[150-2*48-len("topic-0"):], "damage")
	if s := x.scan(t); !equal(s.Entries, []journal.Entry{a, corrupt(b, changed), c}) {
		t.Errorf("%d entries, %d groups missing", len(s.Entries), s.Missing)
	}
}

// Any flipped bit in a group is reported and repaired, and no entry is lost.
func TestAFlippedBitIsRepaired(t *testing.T) {
	runtest.SkipIfShort(t)
	for groups := 1; groups <= 2; groups++ {
		x := newTester(t, t.TempDir(), 16<<10)
		if err := x.j.Prepare(anySize); err != nil {
			t.Fatal(err)
		}
		var want []journal.Entry
		var places []journal.Place
		for range groups {
			want, places = append(want, x.add("topic-0", 600)), append(places, x.write(t))
		}
		for _, p := range places {
			group := make([]byte, 600+journal.Overhead("topic-0"))
			if _, err := unix.Pread(p.Fd, group, p.Offset); err != nil {
				t.Fatal(err)
			}
			for bit := 0; bit < 8*len(group); bit += 1 + 6*min(bit/(8*48), 1) {
				group[bit/8] ^= 1 << (bit % 8)
				_, err := unix.Pwrite(p.Fd, group, p.Offset)
				s := x.scan(t)
				if err != nil || !equal(s.Entries, want) || s.Missing != 0 || s.Repaired != 1 {
					t.Fatalf("bit %d of byte %d: %d entries, %d groups missing, %v", bit%8, bit/8, len(s.Entries), s.Missing, err)
				}
				s.Close()
				group[bit/8] ^= 1 << (bit % 8)
			}
			if _, err := unix.Pwrite(p.Fd, group, p.Offset); err != nil {
				t.Fatal(err)
			}
		}
	}
}

func TestAFlippedBitInAnUnusedFileIsHarmless(t *testing.T) {
	dir, content := t.TempDir(), make([]byte, 16<<10)
	content[20] = 4
	if err := os.WriteFile(filepath.Join(dir, "00000001"), content, 0o644); err != nil {
		t.Fatal(err)
	}
	if s, err := journal.Scan(dir); err != nil || s.Missing != 0 {
		t.Errorf("%d groups missing, %v", s.Missing, err)
	}
}

// A file that ends inside a group has been truncated.
func TestATruncatedFileIsCorrupt(t *testing.T) {
	x := newTester(t, t.TempDir(), 64<<10)
	if err := x.j.Prepare(anySize); err != nil {
		t.Fatal(err)
	}
	a := x.add("topic-0", 100)
	x.write(t)
	x.add("topic-0", 9000)
	p := x.write(t)
	if err := unix.Ftruncate(p.Fd, p.Offset+5000); err != nil {
		t.Fatal(err)
	}
	if s := x.scan(t); !equal(s.Entries, []journal.Entry{a}) || s.Missing != 1 {
		t.Errorf("%d entries, %d groups missing", len(s.Entries), s.Missing)
	}
}

// A small group in blocks that were only allocated is written with zeros for those behind it, which then change no metadata. Nothing may be
// in flight where the zeros go. When the file is used again all its blocks have been written.
func TestSmallGroupsZeroFillTheFollowingBlocks(t *testing.T) {
	x := newTester(t, t.TempDir(), 1<<20)
	if err := x.j.Prepare(anySize); err != nil {
		t.Fatal(err)
	}
	fill := func() (groups, stretched int) {
		t.Helper()
		var all []journal.Entry
		for x.j.Room() >= 16<<10 {
			all = append(all, x.add("topic-0", 1000+rand.IntN(12_000)))
			if room := x.j.Claim(); room < int64(x.t.Size()) {
				t.Fatalf("room for %d bytes", room)
			}
			p := x.j.Place(x.t)
			if len(p.Bytes) > x.t.Size() {
				stretched++
				if room := x.j.Claim(); room != 0 {
					t.Errorf("room for %d bytes beside a group that has zeros there", room)
				}
				x.j.Unclaim()
			}
			if _, err := unix.Pwrite(p.Fd, p.Bytes, p.Offset); err != nil {
				t.Fatal(err)
			}
			x.j.Done(p)
			x.t.Reset()
		}
		if s := x.scan(t); !equal(s.Entries, all) || s.Missing != 0 {
			t.Errorf("%d entries of %d, %d groups missing", len(s.Entries), len(all), s.Missing)
		}
		return len(all), stretched
	}
	if groups, stretched := fill(); stretched == 0 || stretched > groups/8 {
		t.Errorf("%d of %d groups wrote new blocks", stretched, groups)
	}
	if err := x.j.Recycle(x.j.Rotate(true)); err != nil {
		t.Fatal(err)
	}
	if groups, stretched := fill(); stretched != 0 {
		t.Errorf("%d of %d groups wrote blocks that were written before", stretched, groups)
	}
}

func TestScanOfAnEmptyOrMissingDirFindsNoEntries(t *testing.T) {
	dir := t.TempDir()
	for _, d := range []string{dir, filepath.Join(dir, "missing")} {
		if s, err := journal.Scan(d); err != nil || len(s.Entries) != 0 {
			t.Errorf("%v, %v", s, err)
		}
	}
}

func TestAFileOfAnotherVersionIsRefused(t *testing.T) {
	dir := t.TempDir()
	x := newTester(t, dir, 64<<10)
	if err := x.j.Prepare(anySize); err != nil {
		t.Fatal(err)
	}
	x.add("topic-0", 100)
	x.write(t)
	path := filepath.Join(dir, "00000001")
	b, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	copy(b, "MILLJRN9")
	if err := os.WriteFile(path, b, 0o644); err != nil {
		t.Fatal(err)
	}
	if _, err := journal.Scan(dir); err == nil {
		t.Error("a journal of an unknown version was taken for an empty one")
	}
}

func FuzzScan(f *testing.F) {
	dir := f.TempDir()
	x := newTester(f, dir, 64<<10)
	if err := x.j.Prepare(anySize); err != nil {
		f.Fatal(err)
	}
	x.add("topic-0", 100)
	x.add("topic-1", 0)
	x.write(f)
	x.add("topic-0", 5000)
	x.write(f)
	seed, err := os.ReadFile(filepath.Join(dir, "00000001"))
	if err != nil {
		f.Fatal(err)
	}
	f.Add(seed[:16<<10])
	f.Fuzz(func(t *testing.T, content []byte) {
		dir := t.TempDir()
		if err := os.WriteFile(filepath.Join(dir, "00000001"), content, 0o644); err != nil {
			t.Fatal(err)
		}
		s, err := journal.Scan(dir)
		if err != nil {
			return
		}
		defer s.Close()
		for _, e := range s.Entries {
			if len(e.Data) > len(content) || e.Position < 0 || e.Segment < 0 {
				t.Errorf("entry %+v", e)
			}
		}
	})
}

// Records that look like a group, in the rest of a file, are not taken for one.
func TestRecordsThatLookLikeAGroup(t *testing.T) {
	dir := t.TempDir()
	x := newTester(t, dir, 64<<10)
	if err := x.j.Prepare(anySize); err != nil {
		t.Fatal(err)
	}
	forger := newTester(t, t.TempDir(), 64<<10)
	if err := forger.j.Prepare(anySize); err != nil {
		t.Fatal(err)
	}
	a := x.add("topic-0", 100)
	p := x.write(t)
	for range 5 { // a higher sequence, the same generation
		forger.add("victim-0", 1000)
		forged := forger.write(t)
		if _, err := unix.Pwrite(p.Fd, forged.Bytes, p.Offset+journal.Block); err != nil {
			t.Fatal(err)
		}
	}
	if s := x.scan(t); !equal(s.Entries, []journal.Entry{a}) {
		t.Errorf("%d entries", len(s.Entries))
	}
}

func anySize(int64) bool { return true }

// On a nearly full disk, the logs need the remaining space more than the journal does.
func TestNoFileIsCreatedWithoutDiskSpace(t *testing.T) {
	x := newTester(t, t.TempDir(), 8<<20)
	asked := int64(0)
	if err := x.j.Prepare(func(size int64) bool { asked = size; return false }); !errors.Is(err, journal.ErrNoRoom) || x.j.Room() != 0 {
		t.Errorf("%v, and room for %d bytes", err, x.j.Room())
	}
	if asked > 1<<20 {
		t.Errorf("the first file would take %d bytes", asked)
	}
}

type filesWithoutFallocate struct{ files }

func (filesWithoutFallocate) Fallocate(int, int64, int64) error { return nil }

func TestANewFileHasItsListedSizeWithoutFallocate(t *testing.T) {
	j := journal.New(filesWithoutFallocate{}, t.TempDir(), 1<<20, journal.MinFiles, false, nil)
	j.OnCreated = func(path string, size int64) error {
		info, err := os.Stat(path)
		if err == nil && info.Size() != size {
			t.Errorf("the file has %d of %d bytes", info.Size(), size)
		}
		return err
	}
	if err := j.Prepare(func(int64) bool { return true }); err != nil || j.Room() == 0 {
		t.Errorf("room for %d bytes, %v", j.Room(), err)
	}
}

// Groups 2 and 3 were in flight together. Group 4 begins a new file, which proves that group 2 was complete.
func TestCorruptionOfAConcurrentGroupIsReportedIfATornFileFollows(t *testing.T) {
	x := newTester(t, t.TempDir(), 64<<10)
	pwrite := func(p journal.Place, b []byte, at int64) {
		if _, err := unix.Pwrite(p.Fd, b, p.Offset+at); err != nil {
			t.Fatal(err)
		}
	}
	prepare := func() {
		if err := x.j.Prepare(anySize); err != nil {
			t.Fatal(err)
		}
	}
	prepare()
	x.add("topic-0", 5000)
	x.write(t)
	var pair []journal.Place
	for _, name := range []string{"topic-1", "topic-2"} {
		x.add(name, 5000)
		if room := x.j.Claim(); room < int64(x.t.Size()) {
			t.Fatalf("room for %d bytes", room)
		}
		p := x.j.Place(x.t)
		p.Bytes = bytes.Clone(p.Bytes)
		x.t.Reset()
		pair = append(pair, p)
	}
	for _, p := range pair {
		pwrite(p, p.Bytes, 0)
		x.j.Done(p)
	}
	x.j.Rotate(true)
	prepare()
	x.add("topic-0", 5000)
	last := x.write(t)
	pwrite(pair[0], []byte("damage"), 2000) // corruption of an acknowledged group
	pwrite(last, make([]byte, 512), 2048)   // a torn write
	if s := x.scan(t); s.Missing == 0 {
		t.Errorf("the loss is not reported: %d of 3 entries, %d groups missing", len(s.Entries), s.Missing)
	}
}
