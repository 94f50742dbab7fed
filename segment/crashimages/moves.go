package crashimages

import (
	"encoding/binary"

	"millrace/segment"
	"millrace/segment/batch"
)

// idleLogs writes to more logs than may be open at once.
func idleLogs(w *world) {
	w.maxOpenLogs = 2
	w.open()
	var logs []*liveLog
	for _, name := range []string{"a", "b", "c", "d"} {
		logs = append(logs, w.create(name, config([]int32{4000, 64 << 10}[w.rnd.IntN(2)])))
	}
	for range 14 {
		l := w.pick(logs...)
		l.appendSome()
		l.awaitDurable()
		if w.rnd.IntN(6) == 0 {
			l.truncate(l.randomOffset())
		}
	}
}

// moves copies a log, as a move from another log dir does, and promotes the copy. It then deletes the copy and repeats.
func moves(w *world) {
	w.open()
	from := w.create("from", config(4000))
	var id [16]byte
	binary.BigEndian.PutUint64(id[:], w.rnd.Uint64())
	cfg := config([]int32{4000, 64 << 10}[w.rnd.IntN(2)])
	for round := range 3 {
		for range 4 {
			from.appendSome()
		}
		from.awaitDurable()
		if w.rnd.IntN(2) == 0 {
			from.advance(from.randomOffset())
		}
		future, err := w.dir.CreateFuture("moved", 0, segment.LogOptions{TopicID: id, Config: cfg})
		w.must(err, "create the copy")
		from.copyTo(future)
		from.appendSome()
		from.awaitDurable()
		from.copyTo(future)
		name := future.Topic()
		w.must(future.Seal(from.Log), "seal")
		l := from.moved("moved", id, cfg)
		w.must(w.dir.Promote(name, "moved", 0), "promote")
		w.openLog(l)
		for range 3 {
			l.appendSome()
		}
		l.awaitDurable()
		if round < 2 {
			l.delete()
		}
	}
}

// copyTo appends to the future log the batches that it lacks.
func (l *liveLog) copyTo(future *segment.Log) {
	if start := l.LogStartOffset(); future.LogEndOffset() < start {
		l.w.must(future.RestartWith(start, l.ProducersBelow(start)), "restart the copy")
	}
	l.w.must(l.Batches(segment.BatchOptions{Offset: max(future.LogEndOffset(), l.LogStartOffset()), UpTo: l.LogEndOffset()}, func(b batch.Batch) error {
		return future.AppendAsFollower(b)
	}), "copy")
}

// moved records that a sealed copy of l is now a partition. All batches of l are durable in it.
func (l *liveLog) moved(topic string, id [16]byte, cfg segment.LogConfig) *liveLog {
	w, at := l.w, l.w.rec.Position()
	facts := &LogFacts{Topic: topic, ID: id, Config: cfg, Created: at, Deleted: span{never, never}}
	facts.Starts = []change{{Value: l.LogStartOffset(), Span: span{-1, at}}}
	for _, b := range l.facts.Batches {
		c := *b
		c.Durable = at
		if b.Last < l.LogStartOffset() { // was not copied
			c.Durable = never
		}
		facts.Batches = append(facts.Batches, &c)
	}
	w.mu.Lock()
	w.facts.Logs = append(w.facts.Logs, facts)
	w.mu.Unlock()
	m := &liveLog{w: w, facts: facts, epoch: l.epoch}
	w.logs[topic] = m
	return m
}
