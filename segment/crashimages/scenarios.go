package crashimages

import "millrace/segment"

// scenarios lists the workloads by name.
var scenarios = []struct {
	name string
	run  func(w *world)
}{
	{"append", appends},
	{"roll", rolls},
	{"restart", restarts},
	{"retention", retention},
	{"delete-records", deleteRecords},
	{"truncate", truncations},
	{"topics", topics},
	{"async", async},
	{"journal", journal},
	{"compaction", compaction},
	{"rests", idleLogs},
	{"moves", moves},
	{"transactions", transactions},
	{"follower", follower},
}

func config(segmentBytes int32) segment.LogConfig {
	return segment.LogConfig{
		SegmentBytes: segmentBytes, SegmentMs: 1 << 40, SegmentIndexBytes: 1 << 20, IndexIntervalBytes: 400,
		RetentionMs: -1, RetentionBytes: -1, DeleteByRetention: true, FlushMessages: 1 << 60,
		ProducerExpirationMs: 1 << 40,
	}
}

// appendSome appends a few batches of mixed sizes, and sometimes waits until they are durable.
func (l *liveLog) appendSome() {
	w := l.w
	for range 1 + w.rnd.IntN(3) {
		size := []int{20, 20, 300, 1300}[w.rnd.IntN(4)]
		l.append(1+w.rnd.IntN(3), size)
	}
	if w.rnd.IntN(3) == 0 {
		l.awaitDurable()
	}
}

func (w *world) pick(logs ...*liveLog) *liveLog { return logs[w.rnd.IntN(len(logs))] }

// randomOffset returns an offset from the log start offset to the log end offset, inclusive.
func (l *liveLog) randomOffset() int64 {
	start, end := l.LogStartOffset(), l.LogEndOffset()
	return start + l.w.rnd.Int64N(end-start+1)
}

func appends(w *world) {
	w.open()
	a, b, c := w.create("a", config(64<<10)), w.create("b", config(64<<10)), w.create("c.long", config(64<<10))
	for range 14 {
		w.pick(a, b, c).appendSome()
	}
	a.awaitDurable()
	b.awaitDurable()
}

func rolls(w *world) {
	w.open()
	a, b := w.create("a", config(5000)), w.create("b", config(9000))
	for range 14 {
		w.pick(a, b).appendSome()
	}
	a.awaitDurable()
	b.awaitDurable()
}

func restarts(w *world) {
	w.open()
	a, b := w.create("a", config(5000)), w.create("b", config(64<<10))
	for range 3 {
		for range 1 + w.rnd.IntN(5) {
			w.pick(a, b).appendSome()
		}
		w.closeCleanly()
		w.open()
	}
	a.appendSome()
	b.appendSome()
}

func retention(w *world) {
	w.open()
	cfg := config(4000)
	cfg.RetentionBytes = 9000
	a, b := w.create("a", cfg), w.create("b", config(4000))
	for range 5 {
		for range 3 {
			w.pick(a, a, b).appendSome()
		}
		a.awaitDurable()
		a.retain()
	}
}

func deleteRecords(w *world) {
	w.open()
	a, b := w.create("a", config(4000)), w.create("b", config(64<<10))
	for range 6 {
		for range 2 {
			w.pick(a, b).appendSome()
		}
		l := w.pick(a, b)
		l.awaitDurable()
		l.advance(l.randomOffset())
		if w.rnd.IntN(2) == 0 {
			l.retain()
		}
	}
}

func truncations(w *world) {
	w.open()
	a, b := w.create("a", config(4000)), w.create("b", config(64<<10))
	if w.rnd.IntN(2) == 0 {
		a.assignEpoch()
		b.assignEpoch()
	}
	for range 6 {
		for range 1 + w.rnd.IntN(3) {
			w.pick(a, b).appendSome()
		}
		l := w.pick(a, b)
		l.truncate(l.randomOffset())
		if w.rnd.IntN(2) == 0 {
			l.assignEpoch()
		}
	}
	a.appendSome()
	b.appendSome()
}

func topics(w *world) {
	w.open()
	a, b := w.create("a", config(5000)), w.create("b", config(64<<10))
	for range 4 {
		for range 1 + w.rnd.IntN(3) {
			w.pick(a, b).appendSome()
		}
		if w.rnd.IntN(2) == 0 {
			a.awaitDurable()
			if w.rnd.IntN(2) == 0 {
				a.advance(a.randomOffset())
			}
		}
		a.delete()
		a = w.create("a", config(5000))
	}
	a.appendSome()
}

func async(w *world) {
	w.open()
	cfg := config(5000)
	cfg.Durability, cfg.FlushMessages = segment.Async, 5
	a, b := w.create("a", cfg), w.create("b", config(5000))
	for i := range 14 {
		w.pick(a, a, b).appendSome()
		a.awaitDurable()
		if i == 8 {
			w.closeCleanly()
			w.open()
		}
	}
}

func compaction(w *world) {
	w.open()
	cfg := config(4000)
	cfg.Compact, cfg.DeleteByRetention = true, false
	a, b := w.create("a", cfg), w.create("b", config(4000))
	for i := range 5 {
		for range 4 {
			w.pick(a, a, a, b).appendSome()
		}
		a.awaitDurable()
		a.compact()
		if i == 2 && w.rnd.IntN(2) == 0 {
			w.closeCleanly()
			w.open()
		}
	}
	a.appendSome()
	a.awaitDurable()
}

// journal makes small writes to many logs, so that commit groups span several logs and journal files are reused.
func journal(w *world) {
	w.facts.Commit = "journal"
	w.open()
	var logs []*liveLog
	for _, name := range []string{"a", "b", "c", "d", "e"} {
		l := w.create(name, config(4000))
		l.append(1, 20)
		logs = append(logs, l)
	}
	for round := range 8 {
		for range 5 {
			w.pick(logs...).append(1+w.rnd.IntN(2), []int{20, 100, 1000}[w.rnd.IntN(3)])
		}
		for _, l := range logs {
			l.awaitDurable()
		}
		switch i := w.rnd.IntN(len(logs)); {
		case round%3 == 0:
			logs[i].truncate(logs[i].randomOffset())
		case round%3 == 1:
			logs[i].delete()
			logs[i] = w.create(logs[i].facts.Topic, config(4000))
			logs[i].append(1, 20)
		}
	}
}
