//go:build linux

package status

import (
	"maps"
	"slices"
	"sync"
	"time"
)

// QueueHistories keeps the last hour of up to maxFollowedTopics queues. It has no clock, and is safe for concurrent use.
type QueueHistories struct {
	mu          sync.Mutex
	points      map[string][]QueuePoint // only of the queues that have had jobs within Retention
	first, last time.Time
}

// Record adds a point for each of the given queues, and forgets the queues that no longer exist.
func (h *QueueHistories) Record(at time.Time, queues map[string]QueuePoint, exists func(queue string) bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.last = at.Truncate(TopicInterval)
	if h.points == nil {
		h.points, h.first = map[string][]QueuePoint{}, h.last
	}
	maps.DeleteFunc(h.points, func(name string, points []QueuePoint) bool {
		return !exists(name) || len(after(points, at.Add(-Retention).Unix())) == 0
	})
	for name, p := range queues {
		hasRoom := h.points[name] != nil || len(h.points) < maxFollowedTopics
		if hasRoom && p != (QueuePoint{}) {
			h.points[name] = appendRecent(h.points[name], p.At(h.last.Unix()))
		}
	}
}

// Report answers a QueueCall.
func (h *QueueHistories) Report(queue string, q TopicQuery) (out History[QueuePoint]) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.points == nil {
		return out
	}
	out.From, out.To = q.span(h.first, h.last)
	out.Points = slices.Clone(after(h.points[queue], out.From-1))
	out.Omitted = h.points[queue] == nil && len(h.points) == maxFollowedTopics
	return out
}
