package pattern

import (
	"errors"
	"log/slog"
	"sync/atomic"
	"time"

	"millrace/net/fair"
)

// loggedAt is the Unix time of the last line of LogRefusal.
var loggedAt atomic.Int64

const logIntervalSeconds = 10

// LogRefusal logs err if it is a LimitError, unless it has logged recently.
func LogRefusal(log *slog.Logger, user fair.User, err error) {
	now, last := time.Now().Unix(), loggedAt.Load()
	if errors.As(err, new(LimitError)) && now-last >= logIntervalSeconds && loggedAt.CompareAndSwap(last, now) {
		log.Warn("refused a regular expression", "user", user.String(), "reason", err)
	}
}
