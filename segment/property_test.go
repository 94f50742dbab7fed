package segment_test

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"pgregory.net/rapid"

	"millrace/net/runtest"
	"millrace/segment"
	"millrace/segment/batch"
	"millrace/segment/segmenttest"
	"millrace/segment/slab"
)

// model is what a log should be: batches in order.
type model struct {
	start, end int64
	batches    []batch.Batch
	sequence   int32
	epoch      int32
	forgetful  bool // leader-epoch-checkpoint was damaged: epochs of old batches may be unknown
}

// TestLogBehavesLikeAList appends, reads, looks up times, rolls, truncates, deletes, stops cleanly and by kill in random order and
// compares with a list in memory. The clock is moved, the disk is full at times, and files that can be done without are lost or
// damaged before a start.
func TestLogBehavesLikeAList(t *testing.T) {
	runtest.SkipIfShort(t)
	t.Parallel()
	root := inMemory(t).path
	runs := 0
	rapid.Check(t, func(rt *rapid.T) {
		runs++
		path := filepath.Join(root, fmt.Sprint(runs))
		defer os.RemoveAll(path)
		h := newHarness(t, combination{
			rapid.SampledFrom([]string{"auto", "pwritev2"}).Draw(rt, "engine"), "auto",
			rapid.SampledFrom([]string{"auto", "direct", "journal"}).Draw(rt, "commit"),
		}, path)
		h.cfg.SegmentBytes = int32(rapid.SampledFrom([]int{3000, 20_000, 1 << 20}).Draw(rt, "segment bytes"))
		h.cfg.IndexIntervalBytes = int32(rapid.SampledFrom([]int{0, 200, 4096}).Draw(rt, "index interval"))
		h.cfg.Durability = rapid.SampledFrom([]segment.Durability{segment.Flush, segment.Replicated, segment.Async}).Draw(rt, "durability")
		h.cfg.Compact = rapid.Bool().Draw(rt, "compact")
		h.opts.SlabBytes, h.opts.Cache = 4<<20, slab.NewCache(rapid.SampledFrom([]int64{0, 8 << 20}).Draw(rt, "cache bytes"))
		disk := &blocklessDisk{Disk: segmenttest.NewDisk()}
		h.opts.Disk = disk
		s := &listTest{rt: rt, h: h, m: &model{}, disk: disk}
		s.d = h.open()
		s.l = h.log(s.d, "t")
		defer func() { s.d.Close() }()
		rt.Repeat(map[string]func(*rapid.T){
			"append":   s.append,
			"settle":   func(*rapid.T) { s.settle() },
			"read":     s.read,
			"truncate": s.truncate,
			"delete":   s.deleteRecords,
			"retain":   s.retain,
			"restart":  s.restart,
			"kill":     s.kill,
			"clock":    func(rt *rapid.T) { h.advance(time.Duration(rapid.IntRange(-50, 50).Draw(rt, "hours")) * time.Hour) },
			"find":     s.find,
			"newest":   s.newest,
			"epoch":    s.nextEpoch,
			"fill":     s.fill,
			"recreate": s.recreate,
			"cut off":  s.cutOff,
			"":         func(*rapid.T) { s.check() },
		})
		s.readAll()
	})
}

func TestLogBehavesLikeAList_Long(t *testing.T) {
	runtest.SkipUnlessLong(t)
	for range 3 { // each run has new seeds
		t.Run("run", TestLogBehavesLikeAList)
	}
}

type listTest struct {
	rt *rapid.T
	h  *harness
	d  *segment.Dir
	l  *watched
	m  *model

	disk  *blocklessDisk
	full  bool
	short bool // it was since the start: the reserve may have to be made first
}

func (s *listTest) append(rt *rapid.T) {
	for range rapid.IntRange(1, 20).Draw(rt, "batches") {
		n := rapid.IntRange(1, 5).Draw(rt, "records")
		at := s.h.nowMs() + int64(rapid.IntRange(-1000, 1000).Draw(rt, "time"))
		b := build(s.h.t, n, rapid.IntRange(0, 400).Draw(rt, "bytes"), at, func(b *batch.Builder) {
			b.ProducerID, b.ProducerEpoch, b.BaseSequence = 1, 0, s.m.sequence
		})
		info, err := s.l.Append(b, s.m.epoch)
		if errors.Is(err, segment.ErrNoSpace) && s.short {
			return
		}
		if err != nil {
			rt.Fatalf("append: %v", err)
		}
		if info.BaseOffset != s.m.end || info.Duplicate {
			rt.Fatalf("appended at %d, expected %d (duplicate: %v)", info.BaseOffset, s.m.end, info.Duplicate)
		}
		b.SetBaseOffset(s.m.end)
		b.SetLeaderEpoch(s.m.epoch)
		s.m.batches = append(s.m.batches, b)
		s.m.end = b.NextOffset()
		s.m.sequence += int32(n)
	}
}

func (s *listTest) check() {
	if s.l.LogEndOffset() != s.m.end || s.l.LogStartOffset() < s.m.start {
		s.rt.Fatalf("log %d to %d, model %d to %d", s.l.LogStartOffset(), s.l.LogEndOffset(), s.m.start, s.m.end)
	}
	if d := s.l.DurableOffset(); d > s.m.end {
		s.rt.Fatalf("durable %d of %d", d, s.m.end)
	}
}

// at is the index of the batch that holds offset.
func (m *model) at(offset int64) int {
	for i, b := range m.batches {
		if b.LastOffset() >= offset {
			return i
		}
	}
	return len(m.batches)
}

func (s *listTest) read(rt *rapid.T) {
	if s.l.LogStartOffset() == s.m.end {
		return
	}
	offset := rapid.Int64Range(s.l.LogStartOffset(), s.m.end-1).Draw(rt, "offset")
	upTo := s.m.batches[rapid.IntRange(s.m.at(offset), len(s.m.batches)-1).Draw(rt, "up to")].NextOffset()
	limit := rapid.IntRange(1, 5000).Draw(rt, "limit")
	ranges, _, err := s.l.Read(nil, segment.ReadOptions{Offset: offset, UpTo: upTo, MaxBytes: limit, MinOne: true, Block: true})
	if err != nil {
		rt.Fatalf("read %d: %v", offset, err)
	}
	got, err := bytesOf(ranges)
	if err != nil {
		rt.Fatal(err)
	}
	i := s.m.at(offset)
	if want := max(limit, len(s.m.batches[i])); len(got) > want {
		rt.Fatalf("read %d: %d bytes, limit %d", offset, len(got), want)
	}
	for len(got) > 0 {
		n := min(len(got), len(s.m.batches[i]))
		if n > batch.HeaderSize && !samePayload(batch.Batch(got[:n]), s.m.batches[i][:n]) || s.m.batches[i].BaseOffset() >= upTo {
			rt.Fatalf("read %d up to %d: wrong batch at %d", offset, upTo, s.m.batches[i].BaseOffset())
		}
		got = got[n:]
		i++
	}
}

func (s *listTest) readAll() {
	var got []batch.Batch
	if s.l.LogStartOffset() < s.m.end {
		err := s.l.Batches(segment.BatchOptions{Offset: s.l.LogStartOffset(), UpTo: s.m.end}, func(b batch.Batch) error {
			got = append(got, bytes.Clone(b))
			return nil
		})
		if err != nil {
			s.rt.Fatalf("read %d to %d: %v", s.l.LogStartOffset(), s.m.end, err)
		}
	}
	want := s.m.batches[s.m.at(s.l.LogStartOffset()):]
	if len(got) != len(want) {
		s.rt.Fatalf("%d batches, expected %d", len(got), len(want))
	}
	for i := range got {
		if !samePayload(got[i], want[i]) || got[i].BaseOffset() != want[i].BaseOffset() {
			s.rt.Fatalf("batch at %d differs", want[i].BaseOffset())
		}
	}
}

func (s *listTest) truncate(rt *rapid.T) {
	if s.disk.full.Load() {
		return // it would take the dir offline
	}
	to := rapid.Int64Range(s.l.LogStartOffset(), s.m.end).Draw(rt, "to")
	s.l.truncate(to)
	keep := s.m.at(to)
	s.m.batches = s.m.batches[:keep]
	s.m.end = s.l.LogEndOffset()
	if keep > 0 && s.m.end != max(s.m.batches[keep-1].NextOffset(), s.l.LogStartOffset()) {
		rt.Fatalf("truncated to %d: end %d", to, s.m.end)
	}
	s.m.sequence = 0
	for _, p := range s.l.Producers() {
		s.m.sequence = p.LastSequence + 1
	}
	if len(s.l.Producers()) > 0 && keep > 0 && s.l.LogStartOffset() < s.m.end && s.m.sequence != s.m.batches[keep-1].LastSequence()+1 {
		rt.Fatalf("sequence %d after truncation to %d, want %d; start %d end %d keep %d last base %d, producers %+v", s.m.sequence, to, s.m.batches[keep-1].LastSequence()+1, s.l.LogStartOffset(), s.m.end, keep, s.m.batches[keep-1].BaseOffset(), s.l.Producers())
	}
}

func (s *listTest) deleteRecords(rt *rapid.T) {
	to := rapid.Int64Range(s.l.LogStartOffset(), s.m.end).Draw(rt, "to")
	switch err := s.l.AdvanceStartOffset(to); {
	case err == nil:
		s.m.start = to
	case !s.disk.full.Load():
		rt.Fatal(err)
	}
}

func (s *listTest) retain(rt *rapid.T) {
	c := s.h.cfg
	c.RetentionBytes = int64(rapid.IntRange(0, 40_000).Draw(rt, "bytes"))
	s.l.SetConfig(c)
	if _, err := s.l.ApplyRetention(); err != nil && !s.disk.full.Load() {
		rt.Fatal(err)
	}
	s.l.SetConfig(s.h.cfg)
	if !s.short { // else it may not be on the disk
		s.m.start = s.l.LogStartOffset()
	}
}

func (s *listTest) restart(rt *rapid.T) {
	durable := s.l.DurableOffset()
	if err := s.d.Close(); err == nil {
		durable = s.m.end
	} else if !s.short {
		rt.Fatal(err)
	}
	s.damage(rt)
	s.recovered(rt, durable)
}

// settle waits until all is durable, unless that takes space that is not there.
func (s *listTest) settle() {
	if !s.disk.full.Load() {
		s.l.settle()
	}
}

func (s *listTest) kill(rt *rapid.T) {
	s.settle()
	s.killed(rt)
}

// cutOff kills amid writes.
func (s *listTest) cutOff(rt *rapid.T) {
	s.disk.Hold()
	s.append(rt)
	s.killed(rt)
}

// killed goes on with the files as they are. What was not on the disk may be there or not.
func (s *listTest) killed(rt *rapid.T) {
	s.disk.Halt() // on a full disk it may be writing
	durable, old := s.l.DurableOffset(), s.h.path
	s.h.crash()
	s.disk.Resume()
	s.d.Close()
	os.RemoveAll(old)
	s.damage(rt)
	s.recovered(rt, durable)
}

// recovered opens the log, which may have lost what was not durable.
func (s *listTest) recovered(rt *rapid.T, durable int64) {
	s.short = s.full
	d, err := segment.OpenDir(s.h.opts)
	if err != nil {
		rt.Fatal(err)
	}
	s.d = d
	if s.l, err = s.h.tryLog(s.d, "t"); errors.Is(err, segment.ErrNoSpace) && s.full {
		s.fill(rt)
		s.l, err = s.h.tryLog(s.d, "t")
	}
	if err != nil {
		rt.Fatal(err)
	}
	end := s.l.LogEndOffset()
	if end < durable || end > s.m.end {
		rt.Fatalf("the log ends at %d; durable were %d, appended %d", end, durable, s.m.end)
	}
	if end < s.m.end || s.l.LogStartOffset() == end {
		s.m.batches, s.m.end, s.m.sequence = s.m.batches[:s.m.at(end)], end, 0
		for _, p := range s.l.Producers() {
			s.m.sequence = p.LastSequence + 1
		}
		if n := len(s.m.batches); n > 0 && s.l.LogStartOffset() < end && s.m.sequence != s.m.batches[n-1].LastSequence()+1 {
			rt.Fatalf("sequence %d, the last batch ends with %d", s.m.sequence, s.m.batches[n-1].LastSequence())
		}
	}
	s.opened(rt)
}

func (s *listTest) opened(rt *rapid.T) {
	s.check()
	s.m.start = s.l.LogStartOffset()
	if len(s.m.batches) > 0 && s.l.LogStartOffset() < s.m.end {
		// A retry of the newest batch is recognised.
		b := s.m.batches[len(s.m.batches)-1]
		info, err := s.l.Append(b, s.m.epoch)
		if err != nil || !info.Duplicate || info.BaseOffset != b.BaseOffset() {
			rt.Fatalf("retry after restart: %+v, %v", info, err)
		}
	}
	s.readAll()
	s.checkEpochs(rt)
}

func (s *listTest) checkEpochs(rt *rapid.T) {
	for _, b := range s.m.batches {
		if b.LastOffset() < s.l.LogStartOffset() {
			continue
		}
		if e := s.l.EpochForOffset(b.LastOffset()); e != b.LeaderEpoch() && !(e == -1 && s.m.forgetful) {
			rt.Fatalf("epoch of offset %d is %d, was %d", b.LastOffset(), e, b.LeaderEpoch())
		}
	}
}

func (s *listTest) nextEpoch(rt *rapid.T) {
	s.m.epoch += int32(rapid.IntRange(1, 3).Draw(rt, "epochs"))
	if err := s.l.AssignLeaderEpoch(s.m.epoch); err != nil && !s.full {
		rt.Fatal(err)
	}
}

// fill makes the disk full, or takes that back.
func (s *listTest) fill(rt *rapid.T) {
	s.full = !s.full
	s.disk.full.Store(false)
	if s.full {
		s.disk.full.Store(rapid.Bool().Draw(rt, "blockless"))
		s.short = true
		s.disk.SetFree(int64(rapid.SampledFrom([]int{0, 20_000, 1 << 20}).Draw(rt, "free")))
	} else {
		s.disk.SetFree(-1)
	}
}

func (s *listTest) recreate(rt *rapid.T) {
	if s.disk.full.Load() {
		return
	}
	if err := s.l.Delete(); err != nil {
		rt.Fatal(err)
	}
	s.m = &model{}
	s.l = s.h.log(s.d, "t")
	s.check()
}

// records calls f with offset and timestamp of each record that can be read.
func (s *listTest) records(f func(offset, ts int64) bool) {
	start := s.l.LogStartOffset()
	for _, b := range s.m.batches {
		for i := range int64(b.Count()) {
			if o := b.BaseOffset() + i; o >= start && !f(o, b.BaseTimestamp()+i) {
				return
			}
		}
	}
}

func (s *listTest) find(rt *rapid.T) {
	ts := s.h.nowMs() + int64(rapid.IntRange(-2000, 2000).Draw(rt, "time"))
	if n := len(s.m.batches); n > 0 {
		ts = s.m.batches[rapid.IntRange(0, n-1).Draw(rt, "near")].BaseTimestamp() + int64(rapid.IntRange(-3, 6).Draw(rt, "off by"))
	}
	want := segment.TimestampOffset{Timestamp: -1, Offset: -1}
	s.records(func(offset, at int64) bool {
		if at >= ts {
			want.Offset, want.Timestamp = offset, at
		}
		return at < ts
	})
	got, err := byTime(s.l.Log).OffsetForTimestamp(ts)
	if err != nil || got.Offset != want.Offset || got.Timestamp != want.Timestamp {
		rt.Fatalf("offset for %d: %+v, want %+v; %v", ts, got, want, err)
	}
}

func (s *listTest) newest(rt *rapid.T) {
	want := segment.TimestampOffset{Timestamp: -1, Offset: -1}
	s.records(func(offset, at int64) bool {
		if at > want.Timestamp {
			want.Offset, want.Timestamp = offset, at
		}
		return true
	})
	got, err := byTime(s.l.Log).MaxTimestamp()
	if err != nil || got.Offset != want.Offset || got.Timestamp != want.Timestamp {
		rt.Fatalf("newest: %+v, want %+v; %v", got, want, err)
	}
}

// damage loses or spoils files that say what the segments say too, or that can be done without.
func (s *listTest) damage(rt *rapid.T) {
	if !rapid.Bool().Draw(rt, "damage") {
		return
	}
	var names []string
	for _, pattern := range []string{"[cdr]*-checkpoint", ".millrace_stopped", ".kafka_cleanshutdown", "t-0/*.*index", "t-0/*.snapshot", "t-0/leader-epoch-checkpoint", "t-0/partition.metadata"} {
		found, _ := filepath.Glob(filepath.Join(s.h.path, pattern))
		names = append(names, found...)
	}
	for _, path := range names {
		if rapid.IntRange(0, 2).Draw(rt, "spare") > 0 {
			continue
		}
		b, err := os.ReadFile(path)
		if err != nil {
			rt.Fatal(err)
		}
		ways := []string{"empty", "zeros", "remove", "text", "cut"}
		if filepath.Ext(path) == ".metadata" {
			ways = ways[:2]
		}
		way := rapid.SampledFrom(ways).Draw(rt, filepath.Base(path))
		switch way {
		case "remove":
			err = os.Remove(path)
		case "empty":
			err = os.Truncate(path, 0)
		case "zeros":
			err = os.WriteFile(path, make([]byte, len(b)), 0o644)
		case "cut":
			err = os.Truncate(path, int64(rapid.IntRange(0, len(b)).Draw(rt, "to")))
		case "text":
			err = os.WriteFile(path, []byte("0\n1\nt 0 ?\n"), 0o644)
		}
		if err != nil {
			rt.Fatal(err)
		}
		if filepath.Base(path) == "leader-epoch-checkpoint" {
			s.m.forgetful = true
		}
	}
}
