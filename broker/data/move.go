package data

import (
	"context"
	"errors"
	"fmt"
	"math"
	"sync/atomic"
	"time"

	"millrace/replication"
	"millrace/segment"
	"millrace/segment/batch"
)

// A replica moves to another log dir while it is written and read:
//
//	follow   a future log in the other dir is appended all there is, in passes, until a pass was short
//	swap     appends wait; the rest is copied, the future log sealed on the disk; the metadata log says where the
//	         partition is now; the future log gets the partition's name and is opened in place of the old one
//	         appends go on; the old log is deleted
//
// The record in the metadata log is the one point where the partition changes its place: before it the future log is
// only a copy, after it the old log is. A start finds one of the two and finishes or goes on with the move (home,
// settleMoves). The order is Kafka's (KIP-858).
type move struct {
	s     *Service
	topic *topic
	p     *replication.Partition
	to    *segment.Dir

	ctx    context.Context
	cancel context.CancelFunc
	done   chan struct{}

	// future is replaced when a swap was given up after sealing. Set by the goroutine of the move, under
	// Service.placement; others read it there.
	future *segment.Log

	source *segment.Log // not compacted meanwhile

	// Of the goroutine of the move.
	name      segment.Future
	cfg       segment.LogConfig
	unwritten int           // bytes appended since all was on the disk
	hurry     bool          // appends to the partition wait: no throttle, and no waiting for space
	keep      bool          // the future log may be the one that counts
	full      bool          // the target has no space; said so
	began     time.Time     // when appends began to wait
	waited    time.Duration // how long they did
	progress  chan struct{} // capacity 1: the future log was written or failed
	failed    atomic.Pointer[error]
}

const (
	// copyAtOnce is how many moves copy at the same time.
	copyAtOnce = 4
	// copyWindow is the bytes of a move that wait for the target's disk; they take slabs there.
	copyWindow = 8 << 20
	// shortPass is what a pass may have copied, bytes, so that the rest is left to the swap, while appends wait.
	// Where passes do not become shorter the partition is written about as fast as it is copied; then a longer wait
	// is the price of ever arriving, up to longPass.
	shortPass     = 1 << 20
	longPass      = 32 << 20
	passesPerStep = 4
	// retryMove is how long a move waits for what may pass, like a full disk.
	retryMove = time.Second
)

var errMoveGone = errors.New("the partition is gone")

// startMove begins or resumes a move. Under altering.
func (s *Service) startMove(t *topic, p *replication.Partition, to *segment.Dir, resume *segment.Future) error {
	m := &move{s: s, topic: t, p: p, to: to, done: make(chan struct{}), progress: make(chan struct{}, 1)}
	m.ctx, m.cancel = context.WithCancel(context.Background())
	m.cfg = s.futureConfig(t)
	m.source = p.Log()
	m.source.PauseCompaction()
	var err error
	if resume != nil && onlyGrows(m.source) {
		if m.future, err = to.OpenFuture(*resume, m.options()); err == nil && !begins(m.future, m.source) {
			// A crash took records from the log that were in the copy: what comes in their place is not in it.
			err = m.future.Delete()
			m.future = nil
		}
	}
	if m.future == nil && err == nil {
		if err = s.discardFutures(t, p.Index, to); err == nil {
			m.future, err = to.CreateFuture(t.name, p.Index, m.options())
		}
	}
	if err != nil {
		m.source.ResumeCompaction()
		m.cancel()
		return fmt.Errorf("move %s-%d to %s: %w", t.name, p.Index, to.Path(), err)
	}
	m.name = segment.Future{Name: m.future.Topic(), TopicID: t.id, Partition: p.Index}
	s.placement.Lock()
	s.moves[p] = m
	s.placement.Unlock()
	go m.run()
	return nil
}

// onlyGrows says that an old copy of the log is still its beginning, even if the node ran without the copy's log dir
// meanwhile. A copy of a compacted log may have records whose tombstone has come and gone since; an Async log may have lost its
// end in a crash, and have other records there. The copy's index of aborted transactions is flushed with its segment only.
func onlyGrows(l *segment.Log) bool {
	if aborted, err := l.Aborted(nil, l.LogStartOffset(), math.MaxInt, true); err != nil || len(aborted) > 0 {
		return false
	}
	return !l.WasCompacted() && l.Config().Durability != segment.Async
}

// begins says that a copy is the beginning of the log: its last batch is there, too.
func begins(copied, l *segment.Log) bool {
	end := copied.LogEndOffset()
	if end <= l.LogStartOffset() || copied.Size() == 0 {
		return true // nothing of it counts
	}
	if end > l.LogEndOffset() {
		return false
	}
	type identity struct {
		base int64
		crc  uint32
	}
	last := func(l *segment.Log) (id identity, err error) {
		err = l.ReadBatches(end-1, end, func(b batch.Batch) error {
			id = identity{b.BaseOffset(), b.CRC()}
			return nil
		})
		return id, err
	}
	here, err := last(copied)
	there, err2 := last(l)
	return err == nil && err2 == nil && here == there
}

// discardFutures removes what is left of earlier moves of a partition to a dir. A start promotes the one it finds.
func (s *Service) discardFutures(t *topic, index int32, d *segment.Dir) error {
	list, err := d.Futures()
	if err != nil {
		return err
	}
	for _, f := range list {
		if f.TopicID == t.id && f.Partition == index {
			if err := d.Discard(f.Name); err != nil {
				return err
			}
		}
	}
	return nil
}

// futureConfig is the topic's configuration for a log that only follows: durable, and cut by nobody.
func (s *Service) futureConfig(t *topic) segment.LogConfig {
	cfg := logConfig(t.config.Load(), s.images.Image().Config)
	cfg.Compact = false // that of the log counts, which rests until the copy is complete
	cfg.Durability, cfg.RetentionMs, cfg.RetentionBytes, cfg.DeleteByRetention, cfg.FileDeleteDelayMs = segment.Flush, -1, -1, false, 0
	return cfg
}

func (m *move) options() segment.LogOptions {
	signal := func() {
		select {
		case m.progress <- struct{}{}:
		default:
		}
	}
	return segment.LogOptions{
		TopicID: m.topic.id, Config: m.cfg,
		OnDurable: func(int64) { signal() },
		OnFailed: func(err error) {
			m.failed.Store(&err)
			signal()
		},
	}
}

// run is the goroutine of a move.
func (m *move) run() {
	defer close(m.done)
	defer m.source.ResumeCompaction()
	s := m.s
	log := s.log.With("topic", m.topic.name, "partition", m.p.Index, "to", m.to.Path())
	log.Info("moving a replica to another log dir")
	switch err := m.follow(); {
	case err == nil:
		log.Info("replica moved to another log dir", "bytes", m.p.Log().Size(), "appends waited", m.waited)
	case s.closing.Load() || m.keep:
		// The next start goes on with it.
	default:
		if errors.Is(err, context.Canceled) || errors.Is(err, errMoveGone) {
			log.Info("move of a replica given up", "cause", err)
		} else {
			log.Error("replica not moved to another log dir", "error", err)
		}
		if err := m.future.Delete(); errors.Is(err, segment.ErrClosed) { // sealed
			err = m.to.Discard(m.name.Name)
			if err != nil {
				log.Warn("copy of a replica not removed", "error", err)
			}
		} else if err != nil {
			log.Warn("copy of a replica not removed", "error", err)
		}
	}
	s.placement.Lock()
	delete(s.moves, m.p)
	s.placement.Unlock()
	m.cancel()
}

// stop ends a move and waits for that. It may be too late: then the replica has moved.
func (m *move) stop() {
	m.cancel()
	<-m.done
}

// follow copies until the partition is served from the other dir.
func (m *move) follow() error {
	m.to.AwaitName(m.topic.name, m.p.Index) // appends would wait for that during the swap
	for pass := 0; ; pass++ {
		n, err := m.copy(m.p.HighWatermark)
		if err != nil {
			return err
		}
		if n > min(int64(shortPass)<<min(pass/passesPerStep, 30), longPass) {
			continue
		}
		done, err := m.swap()
		if done || err != nil {
			return err
		}
		if err := m.pause(retryMove); err != nil {
			return err
		}
	}
}

// copy makes one pass: it appends to the future log what it lacks up to end.
func (m *move) copy(end func() int64) (bytes int64, err error) {
	select {
	case m.s.copying <- struct{}{}:
		defer func() { <-m.s.copying }()
	case <-m.ctx.Done():
		return 0, m.ctx.Err()
	}
	return m.pass(m.p.Log(), end())
}

func (m *move) pass(log *segment.Log, upTo int64) (bytes int64, err error) {
	for {
		if m.future.LogEndOffset() < log.LogStartOffset() && m.future.Size() > 0 {
			if err := m.restart(); err != nil { // all that was copied has been deleted
				return bytes, err
			}
		}
		m.future.BeginAt(log.LogStartOffset())
		from := max(m.future.LogEndOffset(), log.LogStartOffset())
		if from >= upTo {
			return bytes, m.settle()
		}
		err := log.ReadBatches(from, upTo, func(b batch.Batch) error {
			bytes += int64(len(b))
			return m.append(b)
		})
		if errors.Is(err, segment.ErrOffsetOutOfRange) && log.LogStartOffset() > from {
			continue // retention was here
		}
		if err != nil {
			return bytes, err
		}
		return bytes, m.settle()
	}
}

// restart begins the copy anew.
func (m *move) restart() error {
	if err := m.future.Delete(); err != nil {
		return err
	}
	future, err := m.to.CreateFuture(m.topic.name, m.p.Index, m.options())
	if err != nil {
		return err
	}
	m.s.placement.Lock()
	m.future, m.name.Name = future, future.Topic()
	m.s.placement.Unlock()
	return nil
}

// append appends one batch to the future log, waiting for what it needs.
func (m *move) append(b batch.Batch) error {
	if !m.hurry {
		if err := m.s.throttle.Take(m.ctx, len(b), m.rate); err != nil {
			return err
		}
	}
	if len(b) > int(m.cfg.SegmentBytes) { // of a time when segment.bytes was larger
		m.cfg.SegmentBytes = int32(len(b))
		m.future.SetConfig(m.cfg)
	}
	for {
		if err := m.ctx.Err(); err != nil {
			return err
		}
		switch err := m.future.AppendAsFollower(b); {
		case err == nil:
			if m.unwritten += len(b); m.unwritten < copyWindow {
				return nil
			}
			return m.settle()
		case errors.Is(err, segment.ErrBusy) && !m.hurry:
			if err := errors.Join(m.settle(), m.pause(10*time.Millisecond)); err != nil {
				return err
			}
		case errors.Is(err, segment.ErrNoSpace) && !m.hurry:
			if !m.full {
				m.full = true
				m.s.log.Warn("log dir has no space for a replica that is being moved to it; waiting", "dir", m.to.Path(), "topic", m.topic.name, "partition", m.p.Index)
			}
			if err := m.pause(retryMove); err != nil {
				return err
			}
		default:
			return err
		}
	}
}

func (m *move) rate() float64 { return float64(m.s.images.Image().Config.AlterLogDirsBytesPerSecond) }

// settle waits until all of the future log is on the disk.
func (m *move) settle() error {
	done, late := m.ctx.Done(), (<-chan time.Time)(nil)
	if m.hurry { // the swap goes through; but for a new segment there may be no space
		done, late = nil, time.After(longestSwap)
	}
	for m.future.DurableOffset() < m.future.LogEndOffset() {
		if err := m.failed.Load(); err != nil {
			return fmt.Errorf("%w: %w", segment.ErrDirOffline, *err)
		}
		select {
		case <-m.progress:
		case <-done:
			return m.ctx.Err()
		case <-late:
			return segment.ErrBusy
		}
	}
	m.unwritten = 0
	return nil
}

func (m *move) pause(d time.Duration) error {
	select {
	case <-time.After(d):
		return nil
	case <-m.ctx.Done():
		return m.ctx.Err()
	}
}

// Move is a replica that is being moved.
type Move struct {
	Topic     string
	Partition int32
	Size      int64 // bytes copied
	OffsetLag int64 // records to be copied yet
}

// MovesTo lists the replicas that are being moved to a log dir, in no order.
func (s *Service) MovesTo(d *segment.Dir) (out []Move) {
	s.placement.Lock()
	defer s.placement.Unlock()
	for p, m := range s.moves {
		if m.to == d && p.Log().Dir() != d {
			out = append(out, Move{p.Topic, p.Index, m.future.Size(), max(0, p.LogEndOffset()-m.future.LogEndOffset())})
		}
	}
	return out
}

// stopMoves ends all moves; the next start goes on with them.
func (s *Service) stopMoves() {
	s.altering.Lock()
	defer s.altering.Unlock()
	s.closing.Store(true)
	s.placement.Lock()
	var all []*move
	for _, m := range s.moves {
		all = append(all, m)
	}
	s.placement.Unlock()
	for _, m := range all {
		m.stop()
	}
}
