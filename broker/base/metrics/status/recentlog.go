package status

import (
	"slices"
	"sync"
)

const (
	recentLogBytes = 256 << 10
	maxLineBytes   = 4 << 10
)

// RecentLog keeps the last lines of a node's log for a bug report: between half of recentLogBytes and all of it. The zero
// RecentLog is ready for use by any goroutine.
type RecentLog struct {
	mu           sync.Mutex
	older, newer []byte
}

// Write adds one line, and shortens it if it is very long. It does not block and never fails.
func (l *RecentLog) Write(line []byte) (int, error) {
	kept := line[:min(len(line), maxLineBytes)]
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.newer)+len(kept) > recentLogBytes/2 {
		l.older, l.newer = l.newer, l.older[:0]
	}
	l.newer = append(l.newer, kept...)
	if len(kept) < len(line) {
		l.newer[len(l.newer)-1] = '\n'
	}
	return len(line), nil
}

// Lines returns a copy of the lines, the oldest first.
func (l *RecentLog) Lines() []byte {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.Concat(l.older, l.newer)
}
