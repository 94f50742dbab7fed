package crashimages

import (
	"bytes"
	"encoding/base64"
	"errors"
	"fmt"
	"hash/crc64"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"millrace/segment"
	"millrace/segment/batch"
)

// state is the content of a recovered log.
type state struct {
	start, end int64
	epoch      int64
	batches    []foundBatch
	gaps       []gap
	producers  []segment.ProducerInfo
}

type foundBatch struct {
	base, last int64
	sum        uint64
	producer   int64
	sequence   int32
}

func (s *state) has(b *Batch) bool {
	i, ok := slices.BinarySearchFunc(s.batches, b.Base, func(f foundBatch, base int64) int { return int(f.base - base) })
	return ok && s.batches[i].sum == b.Sum
}

var crcTable = crc64.MakeTable(crc64.ECMA)

// sum is a checksum of a batch without its base offset and leader epoch, which the log sets.
func sum(b batch.Batch) uint64 {
	return crc64.Update(crc64.Checksum(b[8:12], crcTable), crcTable, b[16:])
}

func dirOptions(path string, disk segment.Disk, commit string) segment.DirOptions {
	return segment.DirOptions{
		Path: path, NodeID: 1, ClusterID: "cluster", Engine: "pwritev2", IO: "buffered", SlabBytes: 1 << 20,
		Logger: slog.New(slog.DiscardHandler), RetentionCheckInterval: -1, RecoveryThreads: 1, Disk: disk,
		CheckpointBytes: 6000, Commit: commit, JournalBytes: 16 << 10,
		Now: func() time.Time { return time.UnixMilli(1_700_000_000_000) },
	}
}

// recovered is a log dir and its logs after recovery.
type recovered struct {
	dir    *segment.Dir
	logs   map[*LogFacts]*segment.Log
	states map[*LogFacts]*state

	mu             sync.Mutex
	durable        map[*LogFacts]int64
	durableChanged sync.Cond
}

// awaitDurable waits until all of a log is durable.
func (r *recovered) awaitDurable(f *LogFacts) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	for r.durable[f] < r.logs[f].LogEndOffset() {
		if err := r.dir.Err(); err != nil {
			return err
		}
		r.durableChanged.Wait()
	}
	return nil
}

// promote completes the moves from other log dirs that the metadata has recorded by position at.
func (f *Facts) promote(d *segment.Dir, at int) error {
	futures, err := d.Futures()
	if err != nil {
		return fmt.Errorf("list future logs: %w", err)
	}
	for _, x := range futures {
		for _, l := range f.Logs {
			if l.ID == x.TopicID && l.existsAt(at) {
				if err := d.Promote(x.Name, l.Topic, x.Partition); err != nil {
					return fmt.Errorf("promote: %w", err)
				}
			}
		}
	}
	return nil
}

// recover opens an image as a broker would at position at: it renames the directories that the metadata does not know,
// and then opens the logs. durable, if not nil, is called when later appends become durable.
func (f *Facts) recover(path string, disk segment.Disk, at int, durable func(*LogFacts, int64)) (*recovered, error) {
	for _, l := range f.Logs {
		if l.deletedAt(at) {
			if err := f.mustBeGone(path, l, at); err != nil {
				return nil, err
			}
		}
	}
	d, err := segment.OpenDir(dirOptions(path, disk, f.Commit))
	if err != nil {
		return nil, fmt.Errorf("startup failed: %w", err)
	}
	r := &recovered{dir: d, logs: map[*LogFacts]*segment.Log{}, states: map[*LogFacts]*state{}, durable: map[*LogFacts]int64{}}
	r.durableChanged.L = &r.mu
	if err := f.promote(d, at); err != nil {
		return r, err
	}
	_, err = d.Orphans(func(topic string, _ int32, id [16]byte) bool {
		l := f.logAt(topic, at)
		return l != nil && (id == [16]byte{} || id == l.ID)
	}, func(id [16]byte) bool { return f.deleted(id, at) })
	if err != nil {
		return r, fmt.Errorf("startup failed: %w", err)
	}
	for _, l := range f.Logs {
		if !l.existsAt(at) || f.logAt(l.Topic, at) != l {
			continue
		}
		if err := l.mustNameItsTopic(path, at); err != nil {
			return r, err
		}
		log, err := d.OpenLog(l.Topic, 0, segment.LogOptions{TopicID: l.ID, Config: l.Config,
			OnDurable: func(o int64) {
				if durable != nil {
					durable(l, o)
				}
				r.mu.Lock()
				defer r.mu.Unlock()
				r.durable[l] = o
				r.durableChanged.Broadcast()
			},
			OnFailed: func(error) { r.durableChanged.Broadcast() },
		})
		if err != nil {
			return r, fmt.Errorf("startup failed: %w", err)
		}
		r.logs[l] = log
		if r.states[l], err = readState(log); err != nil {
			return r, fmt.Errorf("%s: %w", l.Topic, err)
		}
	}
	return r, nil
}

// logAt returns the newest log of a topic name that exists at a position, or nil.
func (f *Facts) logAt(topic string, at int) (found *LogFacts) {
	for _, l := range f.Logs {
		if l.Topic == topic && l.existsAt(at) {
			found = l
		}
	}
	return found
}

// deleted reports whether the deletion of a topic ID has begun at a position.
func (f *Facts) deleted(id [16]byte, at int) bool {
	return slices.ContainsFunc(f.Logs, func(l *LogFacts) bool { return l.ID == id && l.Deleted.From < at })
}

// mustBeGone checks that a deleted log has no directory, unless a later log has the same name.
func (f *Facts) mustBeGone(path string, gone *LogFacts, at int) error {
	for _, l := range f.Logs {
		if l.Topic == gone.Topic && l.Created <= at && !l.deletedAt(at) {
			return nil
		}
	}
	if _, err := os.Lstat(filepath.Join(path, gone.Topic+"-0")); !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("%s: the directory is back after its deletion was acknowledged (%v)", gone.Topic, err)
	}
	return nil
}

// mustNameItsTopic checks that a log with acknowledged records has its topic ID on disk. Otherwise a later topic with
// the same name would adopt the records.
func (f *LogFacts) mustNameItsTopic(path string, at int) error {
	if !slices.ContainsFunc(f.Batches, func(b *Batch) bool { return b.mustExist(at) }) {
		return nil
	}
	b, err := os.ReadFile(filepath.Join(path, f.Topic+"-0", "partition.metadata"))
	if !bytes.Contains(b, base64.RawURLEncoding.AppendEncode(nil, f.ID[:])) {
		return fmt.Errorf("%s: partition.metadata has %q (%v)", f.Topic, b, err)
	}
	return nil
}

// readState reads a whole log and checks that it is consistent in itself.
func readState(l *segment.Log) (*state, error) {
	s := &state{start: l.LogStartOffset(), end: l.LogEndOffset(), epoch: int64(l.LeaderEpoch()), producers: l.Producers()}
	slices.SortFunc(s.producers, func(a, b segment.ProducerInfo) int { return int(a.ProducerID - b.ProducerID) })
	if d := l.DurableOffset(); d != s.end {
		return s, fmt.Errorf("durable offset %d, log end offset %d", d, s.end)
	}
	if offset, damaged := l.FirstDamagedOffset(); damaged {
		return s, fmt.Errorf("the log counts as damaged from offset %d", offset)
	}
	next, txns := s.start, txnModel{open: map[int64]int64{}}
	err := l.Batches(segment.BatchOptions{Offset: s.start, UpTo: s.end}, func(b batch.Batch) error {
		if !b.ValidCRC() {
			return fmt.Errorf("batch at %d is corrupt", b.BaseOffset())
		}
		switch {
		case b.BaseOffset() > next:
			s.gaps = append(s.gaps, gap{next, b.BaseOffset()})
		case b.BaseOffset() < next && len(s.batches) > 0:
			return fmt.Errorf("batch at %d, expected at %d", b.BaseOffset(), next)
		}
		next = b.NextOffset()
		txns.add(b)
		s.batches = append(s.batches, foundBatch{b.BaseOffset(), b.LastOffset(), sum(b), b.ProducerID(), b.LastSequence()})
		if e := l.EpochForOffset(b.LastOffset()); e != b.LeaderEpoch() {
			return fmt.Errorf("batch at %d is of leader epoch %d, the log says %d", b.BaseOffset(), b.LeaderEpoch(), e)
		}
		return nil
	})
	if err != nil {
		return s, fmt.Errorf("read from %d to %d: %w", s.start, s.end, err)
	}
	if next < s.end {
		return s, fmt.Errorf("batches end at %d, the log at %d", next, s.end)
	}
	if err := txns.check(l); err != nil {
		return s, err
	}
	last := map[int64]int32{}
	for _, b := range s.batches {
		if b.producer >= 0 && b.sequence >= 0 { // a marker has no sequence number
			last[b.producer] = b.sequence
		}
	}
	for _, p := range s.producers {
		if want, ok := last[p.ProducerID]; ok && p.LastSequence != want {
			return s, fmt.Errorf("producer %d is at sequence %d, its last batch at %d", p.ProducerID, p.LastSequence, want)
		}
		delete(last, p.ProducerID)
	}
	if len(last) > 0 {
		return s, fmt.Errorf("producers missing from the producer state: %v", last)
	}
	return s, nil
}

// check compares a log that was recovered from a crash at position at with the facts.
func (f *LogFacts) check(s *state, at int) error {
	least, most := bounds(f.Starts, at, 0, f.RetentionUpTo)
	for i, c := range f.Starts {
		if c.Restart && c.Span.From < at && at < c.Span.To && (s.start != c.Value || s.end != c.Value) {
			// The restart has not happened, so nothing of it may show. An earlier start offset may have been saved since.
			least, most = bounds(f.Starts[:i], at, 0, f.RetentionUpTo)
			at = c.Span.From
		}
	}
	if s.start < least || s.start > most {
		return fmt.Errorf("%s: starts at %d, expected between %d and %d", f.Topic, s.start, least, most)
	}
	if err := f.checkInherited(s, at); err != nil {
		return err
	}
	for _, g := range s.gaps {
		if !f.explains(g, at) {
			return fmt.Errorf("%s: no batch has offsets %d to %d", f.Topic, g.From, g.To-1)
		}
	}
	known := map[foundBatch]bool{}
	for _, b := range f.Batches {
		if b.mayExist(at) {
			known[foundBatch{b.Base, b.Last, b.Sum, 0, 0}] = true
		}
		if b.mustExist(at) && b.Last >= s.start && !s.has(b) {
			return fmt.Errorf("%s: batch at %d to %d, acknowledged at %d, is lost; the log is %d to %d",
				f.Topic, b.Base, b.Last, b.Durable, s.start, s.end)
		}
	}
	for _, b := range s.batches {
		if !known[foundBatch{b.base, b.last, b.sum, 0, 0}] {
			return fmt.Errorf("%s: batch at %d to %d was never appended, or was removed", f.Topic, b.base, b.last)
		}
	}
	return nil
}

// checkInherited checks that a log has the producer of its last Restart, and no other's.
func (f *LogFacts) checkInherited(s *state, at int) error {
	for i, c := range f.Starts {
		has := slices.ContainsFunc(s.producers, func(p segment.ProducerInfo) bool { return p.ProducerID == c.Producer })
		replaced := slices.ContainsFunc(f.Starts[i+1:], func(later change) bool { return later.Restart && later.Span.To <= at })
		moved := slices.ContainsFunc(f.Starts[i+1:], func(later change) bool { return later.Span.From < at })
		switch {
		case c.Producer == 0:
		case has && (replaced || at <= c.Span.From):
			return fmt.Errorf("%s: has the producer of a restart at %d that is not in effect", f.Topic, c.Value)
		case !has && c.Span.To <= at && !moved && !c.MayForget:
			return fmt.Errorf("%s: lacks the producer of its restart at %d", f.Topic, c.Value)
		}
	}
	return nil
}

// same checks that state b is state a with the given number of batches appended.
func same(a, b *state, appended int) error {
	if a.start != b.start || len(b.batches) != len(a.batches)+appended || !slices.Equal(a.batches, b.batches[:len(a.batches)]) {
		return fmt.Errorf("first %d to %d with %d batches, then %d to %d with %d, %d appended between",
			a.start, a.end, len(a.batches), b.start, b.end, len(b.batches), appended)
	}
	if appended == 0 && (a.end != b.end || a.epoch != b.epoch || !slices.Equal(a.producers, b.producers)) {
		return fmt.Errorf("first end %d, epoch %d, producers %v, then %d, %d, %v", a.end, a.epoch, a.producers, b.end, b.epoch, b.producers)
	}
	return nil
}
