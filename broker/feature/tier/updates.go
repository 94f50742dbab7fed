package tier

import (
	"context"
	"sync"

	"millrace/broker/feature/tier/state"
)

// maxUpdatesPerCommit keeps a commit short.
const maxUpdatesPerCommit = 1000

// updates sends changes of the partitions' state.Pointer to the controller, with group commit: those that arrive during one commit
// share the next.
type updates struct {
	send func([]state.Update) error

	mu      sync.Mutex
	groups  []*updateGroup // not sent yet, oldest first
	sending bool
}

type updateGroup struct {
	updates []state.Update
	done    chan struct{}
	err     error
}

// commit returns when the update has been applied or ignored. After an error it may still take effect.
func (u *updates) commit(ctx context.Context, update state.Update) error {
	u.mu.Lock()
	if n := len(u.groups); n == 0 || len(u.groups[n-1].updates) == maxUpdatesPerCommit {
		u.groups = append(u.groups, &updateGroup{done: make(chan struct{})})
	}
	g := u.groups[len(u.groups)-1]
	g.updates = append(g.updates, update)
	if !u.sending {
		u.sending = true
		go u.sendAll()
	}
	u.mu.Unlock()
	select {
	case <-g.done:
		return g.err
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (u *updates) sendAll() {
	for g := u.next(); g != nil; g = u.next() {
		g.err = u.send(g.updates)
		close(g.done)
	}
}

func (u *updates) next() (g *updateGroup) {
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.sending = len(u.groups) > 0; u.sending {
		g, u.groups = u.groups[0], u.groups[1:]
	}
	return g
}
