package transport

import (
	"log/slog"
	"time"

	"millrace/net/fair"
)

// logInterval is the least time between two lines about the same lasting condition.
const logInterval = 5 * time.Second

// unknownNode is the node of a condition that is logged once for all nodes. An unknown peer can claim any number of IDs.
const unknownNode = -1

// throttledLog limits the rate of lines about conditions that recur with every dial.
type throttledLog struct {
	*slog.Logger
	limit fair.LogLimit[logKey]
}

type logKey struct {
	msg  string
	node int32
}

// warn logs a warning about a node, unless it has done so in the current interval.
func (l *throttledLog) warn(msg string, node int32, args ...any) {
	if _, ok := l.limit.Admit(fair.LogRate{Interval: logInterval, Keys: 64, LinesPerKey: 1}, logKey{msg, node}); !ok {
		return
	}
	if node != unknownNode {
		args = append([]any{"node", node}, args...)
	}
	l.Warn(msg, args...)
}
