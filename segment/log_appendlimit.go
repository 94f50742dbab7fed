package segment

import "fmt"

// startPosition is the position of the batch that holds a log start offset.
type startPosition struct {
	offset int64
	seg    *segment
	pos    int64
}

// QueuedBytes returns the size of the batches from the log start offset on. Unlike Size, it leaves out deleted records
// whose segment still exists. If the log has no QueueMaxBytes, it may count those of one segment.
func (l *Log) QueuedBytes() int64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.queuedBytes()
}

// queuedBytes overestimates until the file worker has located the log start offset. Log.mu must be held.
func (l *Log) queuedBytes() (n int64) {
	start := l.start.Load()
	if len(l.segments) == 0 {
		return 0
	}
	queued := l.segments[l.segmentIndex(start):]
	for _, s := range queued {
		n += s.size
	}
	switch first, known := queued[0], &l.trim.position; {
	case start <= first.baseOffset:
		return n
	case start >= first.nextOffset:
		*known = startPosition{start, first, first.size}
		return n - first.size
	case known.seg != first || known.offset > start:
		*known = startPosition{first.baseOffset, first, 0}
	}
	if l.trim.position.offset < start && !l.trim.locating && l.cfg.QueueMaxBytes > 0 {
		l.trim.locating = true
		l.dir.fileWorker.Submit(l.locateStart)
	}
	return n - l.trim.position.pos
}

// locateStart finds the position of the log start offset, on the file worker. After a failure, the next call of
// queuedBytes tries again.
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

// checkQueueLimit refuses a batch once QueueMaxBytes is reached. The batch's own size does not count, so a large batch is
// not starved by small ones. A marker is never refused, because consumers wait for it. Log.mu must be held.
func (l *Log) checkQueueLimit(marker bool) error {
	if l.cfg.QueueMaxBytes <= 0 || marker {
		return nil
	}
	if queued := l.queuedBytes(); queued >= l.cfg.QueueMaxBytes {
		l.dir.stats.queueFull.Add(1)
		return fmt.Errorf("%w: the partition holds %d bytes, and queue.max.bytes is %d", ErrQueueFull, queued, l.cfg.QueueMaxBytes)
	}
	return nil
}
