package admin

import (
	"sync"
	"time"

	"millrace/broker/meta"
)

// deletedTopics remembers the name of a deleted topic for at least deletionMemory, unless maxDeletedNames others follow.
type deletedTopics struct {
	mu           sync.Mutex
	newer, older map[string]struct{}
	since        time.Time // when newer was begun
}

const (
	deletionMemory  = time.Minute
	maxDeletedNames = 20_000
)

// TrackDeletions notes which topics next has deleted. It must be subscribed to the images.
func (a *Admin) TrackDeletions(prev, next *meta.Image) {
	if prev == nil {
		return
	}
	next.EachChanged(prev, func(old, now *meta.Topic) {
		if now == nil {
			a.deleted.add(old.Name)
		}
	})
}

func (d *deletedTopics) add(name string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if len(d.newer) >= maxDeletedNames || time.Since(d.since) >= deletionMemory {
		d.newer, d.older, d.since = map[string]struct{}{}, d.newer, time.Now()
	}
	d.newer[name] = struct{}{}
}

// take reports whether any of the names was deleted recently, and forgets them.
func (d *deletedTopics) take(names []string) (deleted bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	before := len(d.newer) + len(d.older)
	for _, name := range names {
		delete(d.newer, name)
		delete(d.older, name)
	}
	return len(d.newer)+len(d.older) < before
}
