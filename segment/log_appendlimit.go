package segment

import "fmt"

// AppendLimit makes a log refuse appends while LiveBytes is at least Bytes. A retry succeeds once the log start offset has
// advanced. Followers, markers and the broker's own batches are not limited.
type AppendLimit struct {
	Bytes int64  // 0 or less: no limit
	Name  string // of the limit, for the error message
	Err   error  // wrapped by the error of a refused append
}

// startPosition is the position of the batch that holds a log start offset.
type startPosition struct {
	offset int64
	seg    *segment
	pos    int64
}

// LiveBytes returns the size of the batches from the log start offset on. Unlike Size, it leaves out deleted records
// whose segment still exists. If the log has no AppendLimit, it may count those of one segment.
func (l *Log) LiveBytes() int64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.liveBytes()
}

// liveBytes overestimates until the file worker has located the log start offset. Log.mu must be held.
func (l *Log) liveBytes() (n int64) {
	start := l.start.Load()
	if len(l.segments) == 0 {
		return 0
	}
	live := l.segments[l.segmentIndex(start):]
	for _, s := range live {
		n += s.size
	}
	switch first, known := live[0], &l.trim.position; {
	case start <= first.baseOffset:
		return n
	case start >= first.nextOffset:
		*known = startPosition{start, first, first.size}
		return n - first.size
	case known.seg != first || known.offset > start:
		*known = startPosition{first.baseOffset, first, 0}
	}
	if l.trim.position.offset < start && !l.trim.locating && l.cfg.AppendLimit.Bytes > 0 {
		l.trim.locating = true
		l.dir.fileWorker.Submit(l.locateStart)
	}
	return n - l.trim.position.pos
}

// locateStart finds the position of the log start offset, on the file worker. After a failure, the next call of
// liveBytes tries again.
func (l *Log) locateStart() {
	start := l.start.Load()
	p, err := l.locate(start, true)
	l.mu.Lock()
	defer l.mu.Unlock()
	l.trim.locating = false
	if err == nil {
		l.trim.position = startPosition{start, p.seg, p.pos}
	}
}

// checkAppendLimit refuses a batch once the limit is reached. The batch's own size does not count, so a large batch is
// not starved by small ones. A marker is never refused, because consumers wait for it. Log.mu must be held.
func (l *Log) checkAppendLimit(marker bool) error {
	limit := &l.cfg.AppendLimit
	if limit.Bytes <= 0 || marker {
		return nil
	}
	if live := l.liveBytes(); live >= limit.Bytes {
		l.dir.stats.overLimit.Add(1)
		return fmt.Errorf("%w: the partition holds %d bytes, and %s is %d", limit.Err, live, limit.Name, limit.Bytes)
	}
	return nil
}
