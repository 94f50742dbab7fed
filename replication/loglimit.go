package replication

import (
	"context"
	"log/slog"
	"sync"
	"time"
)

// A logLimit lets logBurst messages pass in each logWindow.
const (
	logBurst  = 20
	logWindow = 10 * time.Second
)

// logLimit limits one kind of message that thousands of partitions may have to log at once. Messages above the limit
// are logged at level Debug, and the next one that passes tells how many there were.
type logLimit struct {
	mu          sync.Mutex
	windowStart time.Time
	passed      int // in this window
	suppressed  int // since the last message that passed
}

func (l *logLimit) log(logger *slog.Logger, level slog.Level, msg string, args ...any) {
	switch suppressed, ok := l.admit(time.Now()); {
	case !ok:
		level = slog.LevelDebug
	case suppressed > 0:
		args = append(args, "suppressed", suppressed)
	}
	logger.Log(context.Background(), level, msg, args...)
}

func (l *logLimit) admit(now time.Time) (suppressed int, ok bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if now.Sub(l.windowStart) >= logWindow {
		l.windowStart, l.passed = now, 0
	}
	if l.passed == logBurst {
		l.suppressed++
		return 0, false
	}
	l.passed++
	suppressed, l.suppressed = l.suppressed, 0
	return suppressed, true
}
