package segment

import "millrace/segment/prefetch"

// Prefetch starts to load the log's state into the CPU cache, for a caller that is about to use many logs.
func (l *Log) Prefetch() { prefetch.Object(l) }

// prefetchEnd starts to load the objects that an append or a commit updates. Log.mu must be held.
func (l *Log) prefetchEnd() {
	if n := len(l.tail.slabs); n > 0 {
		prefetch.Object(&l.tail.slabs[n-1])
	}
	if marks := &l.write.marks; len(marks.buf) > 0 {
		prefetch.Object(marks.at(0))
	}
	if n := len(l.segments); n > 0 {
		prefetch.Object(l.segments[n-1])
	}
}
