package replication

import (
	"context"
	"log/slog"
	"time"

	"millrace/net/fair"
)

// logRate allows 20 lines in 10 seconds. A fair.LogLimit counts lines separately for each key. A logLimit counts all its
// lines together, so it uses a single key, the empty struct.
var logRate = fair.LogRate{Interval: 10 * time.Second, Keys: 1, LinesPerKey: 20}

// logLimit limits one kind of message that thousands of partitions may have to log at once. Messages above the limit
// are logged at level Debug, and the next message within the limit reports their number as "suppressed".
type logLimit struct{ fair.LogLimit[struct{}] }

func (l *logLimit) log(logger *slog.Logger, level slog.Level, msg string, args ...any) {
	switch suppressed, ok := l.Admit(logRate, struct{}{}); {
	case !ok:
		level = slog.LevelDebug
	case suppressed > 0:
		args = append(args, "suppressed", suppressed)
	}
	logger.Log(context.Background(), level, msg, args...)
}
