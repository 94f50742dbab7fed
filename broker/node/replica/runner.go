package replica

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"millrace/broker/meta"
	"millrace/net/wait"
	"millrace/replication"
)

// Tasks is the seam "run a task for each partition". A task is a value of type T for one open replica, in whatever role. It has no
// goroutine unless it starts one, so an idle partition costs only memory. Runner.Advance calls the functions, with no lock held.
type Tasks[T any] struct {
	Wanted func(*meta.Topic) bool
	Start  func(*meta.Topic, *replication.Partition) T
	// Update, if not nil, is called when the topic's metadata or another of its replicas has changed.
	Update func(*meta.Topic, T)
	// Stop is called when the replica is gone or no longer wanted, and Runner.Find has ceased to return the task.
	Stop func(T)
}

// A Runner keeps a task for each replica of the wanted topics, at a cost that does not depend on the number of other topics.
// Any goroutine may call Find, All and Len. The rest belongs to one goroutine, which calls Run, or Advance at its own pace.
type Runner[T any] struct {
	*TopicSet
	manager *Manager
	tasks   Tasks[T]
	known   map[meta.ID][]*replication.Partition // the replicas that have a task
	turn    int                                  // in all
	// changed holds the topics of which a replica has been opened or removed since Advance. Guarded by Manager.mu.
	changed map[meta.ID]bool

	// mu is held to write the fields below, and to read them on other goroutines. No other lock is taken under it.
	mu        sync.Mutex
	all       []T
	replicas  []*replication.Partition       // in the order of all
	positions map[*replication.Partition]int // in all
}

// NewRunner returns a Runner without tasks. It lasts as long as the Manager, and its owner must keep advancing it.
func NewRunner[T any](m *Manager, tasks Tasks[T]) *Runner[T] {
	r := &Runner[T]{
		TopicSet: NewTopicSet(tasks.Wanted), manager: m, tasks: tasks, known: map[meta.ID][]*replication.Partition{},
		changed: map[meta.ID]bool{}, positions: map[*replication.Partition]int{},
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.changedTopics = append(m.changedTopics, r.changed)
	return r
}

// markChanged tells the runners that a replica has been opened or removed. The caller holds m.mu.
func (m *Manager) markChanged(r *localReplica) {
	for _, changed := range m.changedTopics {
		changed[r.topic.id] = true
	}
}

// Run calls Advance and then step until ctx ends: at once, when the Manager has changed, on a signal from woken, which may be nil,
// and at each tick. step returns the interval of the ticks, or 0 while it needs none. Run leaves the tasks as they are when it returns.
func (r *Runner[T]) Run(ctx context.Context, image func() *meta.Image, woken <-chan struct{}, step func(ticked bool) time.Duration) {
	var tick <-chan time.Time
	for ticked := false; ctx.Err() == nil; {
		changed := r.manager.Changed()
		r.Advance(image())
		if interval := step(ticked); tick == nil && interval > 0 {
			tick = wait.NextTick(interval)
		}
		ticked = false
		select {
		case <-tick:
			tick, ticked = nil, true
		case <-changed:
		case <-woken:
		case <-ctx.Done():
		}
	}
}

// Advance takes the place of Update. For each topic whose metadata or replicas have changed, it stops the tasks of the replicas
// that are no longer open or wanted, and then starts or updates the others. The image may be older or newer than the one that the
// Manager has applied.
func (r *Runner[T]) Advance(image *meta.Image) {
	r.manager.mu.Lock()
	changed := maps.Collect(maps.All(r.changed)) // a clone would have the largest capacity that the map has ever had
	clear(r.changed)
	r.manager.mu.Unlock()
	r.update(image, func(id meta.ID) { changed[id] = true })
	for id := range changed {
		now := r.openReplicas(id)
		remains := make(map[*replication.Partition]bool, len(now))
		for _, p := range now {
			remains[p] = true
		}
		for _, p := range r.known[id] {
			if !remains[p] {
				r.tasks.Stop(r.remove(p))
			}
		}
		for _, p := range now {
			if i, started := r.positions[p]; !started {
				r.add(p, r.tasks.Start(r.Topics[id], p))
			} else if r.tasks.Update != nil {
				r.tasks.Update(r.Topics[id], r.all[i])
			}
		}
		r.known[id] = now
		if len(now) == 0 {
			delete(r.known, id)
		}
	}
}

// openReplicas returns the open replicas of a wanted topic, for the partitions that the Runner's image has.
func (r *Runner[T]) openReplicas(id meta.ID) (open []*replication.Partition) {
	wanted, local := r.Topics[id], r.manager.topics.byID(id)
	if wanted == nil || local == nil {
		return nil
	}
	for i := range wanted.Partitions {
		if p := local.replica(int32(i)).online(); p != nil {
			open = append(open, p)
		}
	}
	return open
}

func (r *Runner[T]) add(p *replication.Partition, task T) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.positions[p] = len(r.all)
	r.all, r.replicas = append(r.all, task), append(r.replicas, p)
}

// remove returns the task of p, and moves the last task into its place.
func (r *Runner[T]) remove(p *replication.Partition) T {
	r.mu.Lock()
	defer r.mu.Unlock()
	i, last := r.positions[p], len(r.all)-1
	task, moved := r.all[i], r.replicas[last]
	r.all[i], r.replicas[i], r.positions[moved] = r.all[last], moved, i
	r.all, r.replicas = slices.Delete(r.all, last, last+1), slices.Delete(r.replicas, last, last+1)
	delete(r.positions, p)
	return task
}

// StopAll stops every task. The Runner must not be advanced afterwards.
func (r *Runner[T]) StopAll() {
	for p := range r.positions {
		r.tasks.Stop(r.remove(p))
	}
}

// Next returns the tasks in turn, for work that no event reports. There must be one.
func (r *Runner[T]) Next() T {
	r.turn = (r.turn + 1) % len(r.all)
	return r.all[r.turn]
}

// Find returns the task of a replica, or the zero value.
func (r *Runner[T]) Find(p *replication.Partition) (task T) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if i, ok := r.positions[p]; ok {
		return r.all[i]
	}
	return task
}

// All returns a copy of the list of tasks.
func (r *Runner[T]) All() []T {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.Clone(r.all)
}

// Len returns the number of tasks.
func (r *Runner[T]) Len() int {
	r.mu.Lock()
	defer r.mu.Unlock()
	return len(r.all)
}
