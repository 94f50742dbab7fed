package consumed

import (
	"math"
	"time"

	"millrace/broker/api/share"
	"millrace/broker/feature/queue/backlog"
	"millrace/net/server"
	"millrace/net/wait"
	"millrace/replication"
	"millrace/segment"
)

const (
	// measureBudget is the number of bytes that one measurement may read. The next one continues where it has stopped.
	measureBudget = 256 << 20
	// The pause after a measurement is measurePauseFactor times its duration, and at most maxMeasurePause.
	measurePauseFactor = 4
	maxMeasurePause    = 4 * time.Second
	// fullInterval is how often a full partition is measured, because records expire without an event.
	fullInterval = time.Second

	// A partition keeps too many finished records if they take retainedFactor times its limit, and at least minRetainedBytes.
	retainedFactor, minRetainedBytes = 4, 16 << 20
	// Without a limit that size is unlimitedRetainedBytes, and a larger partition is measured every unlimitedInterval.
	unlimitedRetainedBytes = 1 << 30
	unlimitedInterval      = time.Minute
)

// measure tells the log the size of its unfinished records. It does nothing while the partition is far from its limit.
func (c *check) measure() {
	t, log, began := c.term, c.Log(), time.Now()
	limit := t.settings.maxBytes
	switch {
	case limit <= 0 && (log.LiveBytes() < unlimitedRetainedBytes || began.Before(t.nextMeasure)):
		return
	case limit > 0 && log.CountedBytes() < limit-limit/4 && !c.countIsStale():
		return
	case began.Before(t.nextMeasure):
		c.repeatAfter(t.nextMeasure.Sub(began))
		return
	}
	count, err := c.count()
	if err != nil {
		c.fail(err)
		return
	}
	log.SetCountedPrefix(count)
	t.countedAt = c.positions()
	if limit <= 0 {
		t.nextMeasure = time.Now().Add(unlimitedInterval)
		return
	}
	t.nextMeasure = time.Now().Add(min(measurePauseFactor*time.Since(began), maxMeasurePause))
	if log.CountedBytes() >= limit {
		c.repeatAfter(fullInterval)
	}
}

// countIsStale reports whether the log may count too little, because a group has gone back or the settings have changed.
func (c *check) countIsStale() bool {
	if c.Log().CountedBytes() == c.Log().LiveBytes() {
		return false
	}
	for i, offset := range c.positions() {
		if c.term.countedAt == nil || offset < c.term.countedAt[i] {
			return true
		}
	}
	return false
}

// positions returns the offset from which each reader's records count. A position that is not trusted enough to delete
// records still shows what its group is going to read.
func (c *check) positions() (offsets []int64) {
	for _, r := range c.term.readers {
		if r.verdict == beyondEnd || r.verdict == truncated {
			r.offset = noPosition.offset
		}
		offsets = append(offsets, r.offset)
	}
	return offsets
}

// count returns the size of the unfinished records of the slowest group and of the waiting messages. It ends at the first
// open transaction, so that all later records count.
func (c *check) count() (_ *segment.CountedPrefix, err error) {
	s, count, end := c.service, new(segment.CountedPrefix), c.LastStableOffset()
	if c.topic.Config.DefersRecords {
		if count.Bytes, end, err = s.opts.Delay.WaitingBytes(s.ctx, c.Partition, end); err != nil {
			return nil, err
		}
	}
	err = s.read(c.Log(), func() (err error) {
		count.Before, err = c.Log().PositionOf(max(end, c.Log().LogStartOffset()))
		return err
	})
	if err != nil {
		return nil, err
	}
	var most int64
	for i, from := range c.positions() {
		r, err := c.unfinished(i, from, end)
		if err != nil {
			return nil, err
		}
		most = max(most, r.Bytes)
	}
	count.Bytes += most
	return count, nil
}

// unfinished counts the records below end that a reader has yet to finish.
func (c *check) unfinished(i int, from, end int64) (_ backlog.Result, err error) {
	s, r, groups := c.service, &c.term.readers[i], c.term.settings.groups
	asShare := r.share && r.verdict != beyondEnd && r.verdict != truncated
	var progress share.Progress
	if asShare {
		progress, err = wait.Result(s.ctx, func(done func(share.Progress, error)) { s.opts.Shares.Progress(r.group, c.Partition, done) })
		if err != nil {
			return backlog.Result{}, err
		}
	}
	if r.verdict == missing && len(groups) > 0 && groups[i].affectRecords() {
		asShare, progress = true, share.NotBegun()
	}
	session := s.opts.Backlog.NewSession(s.ctx, server.Client{}, measureBudget)
	defer session.Close()
	if !asShare { // whatever its isolation level, a consumer group has no work to do on aborted records
		src := backlog.Source{Partition: c.Partition, Rules: c.term.settings.rules, Isolation: replication.ReadCommitted}
		return session.Count(src, backlog.Span{From: from, To: end, Levels: backlog.AllLevels}), nil
	}
	for i := range progress.Unfinished {
		progress.Unfinished[i].To = min(progress.Unfinished[i].To, end)
	}
	return session.Jobs(backlog.ShareSource(c.image, c.topic, c.Partition, r.group), progress).Total(), nil
}

// reportRetained warns of a partition that grows behind an unfinished record. Only the disk limits that. A topic without
// named groups is expected to keep expired records for its retention time.
func (c *check) reportRetained() {
	most := int64(unlimitedRetainedBytes)
	if limit := c.term.settings.maxBytes; limit > 0 {
		most = max(min(limit, math.MaxInt64/retainedFactor)*retainedFactor, minRetainedBytes)
	}
	n := c.Log().LiveBytes() - c.Log().CountedBytes()
	retention := c.topic.Config.Delete && (c.topic.Config.RetentionMs >= 0 || c.topic.Config.RetentionBytes >= 0)
	if n < most || retention && len(c.term.settings.groups) == 0 {
		n = 0
	}
	if before := c.retained.Swap(n); before == 0 && n > 0 {
		c.logger().Warn("a queue keeps many finished records behind an unfinished one", "bytes", n, "oldest_offset", c.LogStartOffset())
	}
}
