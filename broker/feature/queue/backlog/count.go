package backlog

import (
	"slices"
	"sort"

	"millrace/segment"
)

const (
	// These bound a summary to a few megabytes.
	maxChunks, maxDetailedChunks = 8192, 32

	// Unused chunks and runs are dropped after these times. A group that keeps up leaves a small chunk behind with each count.
	keepChunkMs, keepSmallChunkMs, keepRunsMs = 5 * 60_000, 30_000, 30_000

	// maxGapOffsets is how far apart two spans may be and still be read together.
	maxGapOffsets = 256
)

// count is one call of Session.Count. It passes over the spans and the summary in ascending order.
type count struct {
	session *Session
	src     Source
	log     *segment.Log
	key     summaryKey
	nowMs   int64
	end     int64 // the bound of the isolation level
	// firstOnly means that the log is read only as far as the first deliverable record.
	firstOnly bool

	spans  []Span // those that have not been passed; the first one may begin below next
	next   int64  // the result covers the offsets below it
	result Result

	ahead    []*chunk // of the old summary
	kept     []*chunk // the new summary
	detailed int      // chunks in kept, apart from the last
}

func newCount(s *Session, src Source, spans []Span, end int64) *count {
	c := &count{session: s, src: src, log: src.Partition.Log(), nowMs: s.counter.opts.NowMs(), end: end, spans: spans}
	c.key = keyOf(&src, c.log, slices.ContainsFunc(spans, func(s Span) bool { return s.Levels != AllLevels }))
	c.firstOnly = src.MaxPlainOffsets > 0 && c.headersSuffice() && offsetsIn(spans, 0, end).Records > src.MaxPlainOffsets
	return c
}

func (c *count) headersSuffice() bool { return c.src.hidesNothing() && !c.key.byLevel }

func (c *count) run(summary []*chunk, logStart int64) {
	c.ahead = summary[sort.Search(len(summary), func(i int) bool { return summary[i].to > logStart }):]
	for len(c.spans) > 0 {
		c.next = max(c.next, c.spans[0].From)
		for len(c.ahead) > 0 && c.ahead[0].to <= c.next {
			c.keep(c.take())
		}
		if len(c.ahead) == 0 || c.ahead[0].from > c.next {
			c.fillGap()
			continue
		}
		ch := c.take()
		switch {
		case c.add(ch):
			c.keep(ch)
		case !c.mayRead(): // otherwise the chunk is dropped, which leaves a gap
			c.estimateFrom(ch)
			c.keep(ch)
		}
	}
	for len(c.ahead) > 0 {
		c.keep(c.take())
	}
}

func (c *count) take() *chunk {
	ch := c.ahead[0]
	c.ahead = c.ahead[1:]
	return ch
}

// advance notes that the result covers the offsets below offset.
func (c *count) advance(offset int64) {
	c.next = max(c.next, offset)
	for len(c.spans) > 0 && c.spans[0].To <= offset {
		c.spans = c.spans[1:]
	}
}

// covers reports whether one span has all offsets of a chunk.
func (c *count) covers(ch *chunk) bool {
	return len(c.spans) > 0 && c.spans[0].From <= ch.from && ch.to <= c.spans[0].To
}

// add counts a chunk, or reports false if that needs the runs which it has dropped.
func (c *count) add(ch *chunk) bool {
	switch {
	case ch.lastExpiresMs < c.nowMs && !c.src.CountExpired:
	case c.covers(ch) && ch.totalsHold(c.nowMs):
		c.result.Add(ch.total(c.spans[0].Levels))
	case ch.detailed:
		c.addRuns(ch)
	default:
		return false
	}
	ch.usedMs.Store(c.nowMs)
	c.advance(ch.to)
	return true
}

func (c *count) addRuns(ch *chunk) {
	ch.runsUsedMs.Store(c.nowMs)
	for _, s := range c.spans {
		if s.From >= ch.to {
			break
		}
		i := sort.Search(len(ch.runs), func(i int) bool { return ch.runs[i].end() > s.From })
		for ; i < len(ch.runs) && ch.runs[i].first < s.To; i++ {
			switch r := &ch.runs[i]; {
			case !s.Levels.has(r.level):
			case c.nowMs <= r.expiresMs:
				c.result.Add(r.within(s.From, s.To))
			default:
				c.result.Expired += r.within(s.From, s.To).Records
			}
		}
	}
}

// fillGap counts offsets from c.next on that no chunk describes.
func (c *count) fillGap() {
	limit := c.end
	if len(c.ahead) > 0 {
		limit = min(limit, c.ahead[0].from)
	}
	if local := c.log.LogStartOffset(); c.next < local { // a count is not worth a download from the remote store
		c.estimate(min(local, limit))
		return
	}
	from, wanted := c.next, c.spans[0].To
	for _, s := range c.spans[1:] {
		if wanted >= limit || s.From-wanted > maxGapOffsets {
			break
		}
		wanted = s.To
	}
	if c.mayRead() {
		if lookup := c.read(min(wanted, limit), limit); lookup != nil && c.session.await(lookup) {
			return
		}
	}
	if c.next == from {
		c.estimate(limit)
	}
}

func (c *count) mayRead() bool {
	return c.session.Budget > 0 && c.session.ctx.Err() == nil && len(c.kept)+len(c.ahead) < maxChunks &&
		!(c.firstOnly && c.result.Records > 0) && !c.log.Dir().Stalled()
}

// estimate counts the offsets from c.next up to end as deliverable.
func (c *count) estimate(end int64) {
	r := offsetsIn(c.spans, c.next, end)
	r.Bytes = r.Records * (c.log.LiveBytes()/max(c.log.LogEndOffset()-c.log.LogStartOffset(), 1) + 1)
	c.result.Add(r)
	c.advance(end)
}

// estimateFrom is estimate for a chunk without runs. Its totals are an upper bound unless the time was set back.
func (c *count) estimateFrom(ch *chunk) {
	ch.usedMs.Store(c.nowMs)
	if !c.covers(ch) || c.nowMs <= ch.expiredMs {
		c.estimate(ch.to)
		return
	}
	r := ch.total(c.spans[0].Levels)
	r.Estimated = true
	c.result.Add(r)
	c.advance(ch.to)
}

// offsetsIn returns the offsets of spans in [from, to) as an estimate without bytes.
func offsetsIn(spans []Span, from, to int64) (r Result) {
	for _, s := range spans {
		if s.From >= to {
			break
		}
		if first, end := max(s.From, from), min(s.To, to); first < end {
			r.Add(Result{Records: end - first, First: first, Estimated: true})
		}
	}
	return r
}

// keep appends a chunk to the new summary, unless it has not been used for long. The last chunk keeps its runs, so that
// new records can join it.
func (c *count) keep(ch *chunk) {
	keepMs := int64(keepChunkMs)
	if ch.small {
		keepMs = keepSmallChunkMs
	}
	if !within(ch.usedMs.Load(), c.nowMs, keepMs) {
		return
	}
	if n := len(c.kept); n > 0 {
		last := c.kept[n-1]
		if both := last.joined(ch, c.nowMs); both != nil {
			c.kept[n-1] = both
			return
		}
		switch {
		case !last.detailed:
		case c.detailed < maxDetailedChunks && within(last.runsUsedMs.Load(), c.nowMs, keepRunsMs):
			c.detailed++
		case last.totalsHold(c.nowMs):
			c.kept[n-1] = last.withoutRuns()
		default:
			c.kept[n-1] = newChunk(last.from, last.to, last.work, last.runs, c.nowMs).withoutRuns()
		}
	}
	c.kept = append(c.kept, ch)
}
