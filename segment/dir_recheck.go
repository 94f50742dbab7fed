package segment

import (
	"sync"
	"time"
)

// A log whose retention limits have changed is checked at once, and then every recheckInterval for recheckPeriod. One
// check is not enough: the log may be between two leaders, its retention may be suspended, or its newest record may
// expire a moment later.
const (
	recheckInterval = 3 * time.Second
	recheckPeriod   = time.Minute
)

// retentionRechecks schedules those checks. Its methods may be called with Log.mu held.
type retentionRechecks struct {
	mu   sync.Mutex
	logs map[*Log]recheck
}

// recheck holds the times of a log's next check, and of the end of its checks.
type recheck struct{ next, end time.Time }

func (r *retentionRechecks) add(l *Log, now time.Time) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.logs == nil {
		r.logs = map[*Log]recheck{}
	}
	r.logs[l] = recheck{next: now, end: now.Add(recheckPeriod)}
}

// takeDue returns the logs that must be checked now, and schedules their next checks.
func (r *retentionRechecks) takeDue(now time.Time) (logs []*Log) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for l, c := range r.logs {
		if now.Before(c.next) {
			continue
		}
		logs = append(logs, l)
		r.logs[l] = recheck{next: now.Add(recheckInterval), end: c.end}
		if now.After(c.end) {
			delete(r.logs, l)
		}
	}
	return logs
}
