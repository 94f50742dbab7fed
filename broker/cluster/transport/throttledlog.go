package transport

import (
	"log/slog"
	"sync"
	"time"
)

// logInterval is the least time between two lines about the same lasting condition.
const logInterval = 5 * time.Second

// unknownNode is the node of a condition that is logged once for all nodes. An unknown peer can claim any number of IDs.
const unknownNode = -1

// throttledLog limits the rate of lines about conditions that recur with every dial.
type throttledLog struct {
	*slog.Logger
	mu      sync.Mutex
	since   time.Time
	written map[logKey]bool // after since
}

type logKey struct {
	msg  string
	node int32
}

func newThrottledLog(l *slog.Logger) *throttledLog {
	return &throttledLog{Logger: l, written: map[logKey]bool{}}
}

// maxLinesPerInterval bounds the memory and the output of a throttledLog.
const maxLinesPerInterval = 64

// warn logs a warning about a node, unless it has done so in the current interval.
func (l *throttledLog) warn(msg string, node int32, args ...any) {
	if !l.admit(logKey{msg, node}) {
		return
	}
	if node != unknownNode {
		args = append([]any{"node", node}, args...)
	}
	l.Warn(msg, args...)
}

func (l *throttledLog) admit(key logKey) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if time.Since(l.since) >= logInterval {
		l.since = time.Now()
		clear(l.written)
	}
	if l.written[key] || len(l.written) >= maxLinesPerInterval {
		return false
	}
	l.written[key] = true
	return true
}
