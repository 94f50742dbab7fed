package coordinator

import (
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"millrace/net/fair"
	"millrace/net/wait"
)

// Options configures a Runtime.
type Options struct {
	Host
	Topic      string            // the internal topic
	Partitions int32             // of the topic, if the Runtime has to create it
	Overrides  map[string]string // likewise
	// NoOp is a record that changes no state and that compaction removes. Shard.Confirm writes it.
	NoOp Record
}

// Host is what every coordinator needs of its broker. All fields are required.
type Host struct {
	Topics Topics
	NodeID int32
	Logger *slog.Logger
	Now    func() time.Time // needs a monotonic reading, or clock changes disturb timers
	// ClusterTime returns the time that is stored in records.
	ClusterTime func() time.Time
}

// Runtime keeps one Shard, with a StateMachine of type M, for each partition of an internal topic. It loads the
// partitions that this broker leads and unloads the others.
type Runtime[M StateMachine] struct {
	*environment
	newMachine func(*Shard) M

	shardsMu sync.Mutex                  // serializes the replacement of shards
	shards   atomic.Pointer[shardSet[M]] // never nil
	changed  chan struct{}               // holds a token if a leadership may have changed

	creating            atomic.Bool                     // set while the topic is being created
	createFailureLogged time.Time                       // owned by the goroutine that set creating
	creationFailure     atomic.Pointer[creationFailure] // the latest, or nil

	stopOnce sync.Once
	running  sync.WaitGroup
}

// environment is the part of a Runtime that its shards use.
type environment struct {
	opts   Options
	timers *Timers
	jobs   jobQueue
	stop   chan struct{}
}

// shardSet holds the shards of one incarnation of the topic. It is empty if the topic does not exist.
type shardSet[M StateMachine] struct {
	topicID  [16]byte
	shards   []*Shard
	machines []M
}

// loaders is the number of partitions that are read concurrently.
const loaders = 4

// NewRuntime returns a Runtime that calls newMachine once for each shard.
func NewRuntime[M StateMachine](o Options, newMachine func(*Shard) M) *Runtime[M] {
	env := &environment{opts: o, timers: newTimers(o.Now, o.Logger), stop: make(chan struct{})}
	env.jobs.ready = make(chan struct{}, 1)
	r := &Runtime[M]{environment: env, newMachine: newMachine, changed: make(chan struct{}, 1)}
	r.shards.Store(&shardSet[M]{})
	return r
}

// Start starts the goroutines, and begins to load the partitions that this broker leads.
func (r *Runtime[M]) Start() {
	r.Refresh()
	r.running.Go(func() { r.timers.run(r.stop) })
	r.running.Go(func() { r.runOnSignal(r.changed, r.Refresh) })
	for range loaders {
		r.running.Go(func() { r.runOnSignal(r.jobs.ready, func() { r.RunJob() }) })
	}
}

func (r *Runtime[M]) runOnSignal(c <-chan struct{}, f func()) {
	for !r.stopping() && wait.Receive(r.stop, c) {
		f()
	}
}

// Close stops the goroutines and unloads all shards. Records that were already handed to the log may still be written.
// Close can be called more than once.
func (r *Runtime[M]) Close() {
	r.stopOnce.Do(func() { close(r.stop) })
	r.running.Wait()
	r.Refresh()
}

func (e *environment) stopping() bool { return wait.IsClosed(e.stop) }

// LeadershipChanged tells the Runtime that Topics.Partition has a new result for some partition of the topic. It takes
// no lock and does not block, so the replication layer may call it under its own locks, and before Start.
func (r *Runtime[M]) LeadershipChanged() { wait.Wake(r.changed) }

// Refresh brings all shards in line with Topics. It compares states instead of following events, so changes that were
// merged or reordered on their way here do no harm. The caller must not hold the lock of a shard.
func (r *Runtime[M]) Refresh() {
	for _, sh := range r.currentShards().shards {
		sh.Lock()
		sh.Refresh()
		sh.Unlock()
	}
}

// currentShards returns the shards, after replacing them if the topic was created, deleted or resized.
func (r *Runtime[M]) currentShards() *shardSet[M] {
	r.shardsMu.Lock()
	id, _ := r.opts.Topics.TopicID(r.opts.Topic)
	n, _ := r.opts.Topics.PartitionCount(r.opts.Topic)
	old := r.shards.Load()
	if old.topicID == id && len(old.shards) == int(n) {
		r.shardsMu.Unlock()
		return old
	}
	set := &shardSet[M]{topicID: id}
	for i := range n {
		sh := newShard(r.environment, i, n)
		m := r.newMachine(sh)
		sh.machine = m
		set.shards, set.machines = append(set.shards, sh), append(set.machines, m)
	}
	r.shards.Store(set)
	r.shardsMu.Unlock()
	for _, sh := range old.shards {
		sh.retire()
	}
	r.LeadershipChanged() // the caller may look at only one of the new shards
	return set
}

// Machines returns the state machines by partition, or nil if the topic is not known to exist. The caller must not
// modify the slice.
func (r *Runtime[M]) Machines() []M { return r.shards.Load().machines }

// EachLocked yields each state machine with its shard locked, whatever the shard's state.
func (r *Runtime[M]) EachLocked(yield func(M) bool) {
	set := r.shards.Load()
	for i, sh := range set.shards {
		sh.Lock()
		more := yield(set.machines[i])
		sh.Unlock()
		if !more {
			return
		}
	}
}

// LockKey locks the shard of a key in the turn of u, and returns its state machine. If the key cannot be served, LockKey
// takes no lock and returns the error for the client.
func (r *Runtime[M]) LockKey(u fair.User, key string) (none M, _ *kerr.Error) {
	set := r.shards.Load()
	if len(set.shards) == 0 {
		return none, kerr.NotCoordinator
	}
	sh := set.shards[PartitionFor(key, int32(len(set.shards)))]
	sh.LockFor(u)
	if err := sh.Ready(); err != nil {
		sh.Unlock()
		return none, err
	}
	return set.machines[sh.Index], nil
}

// Find returns the coordinator of key with its address on the listener, and reports false if there is none at present.
// For this broker only the ID is reliable. If the topic does not exist, Find starts to create it.
func (r *Runtime[M]) Find(key, listener string) (Node, bool) {
	shards := r.currentShards().shards
	if len(shards) == 0 {
		r.createTopic()
		return Node{}, false
	}
	sh := shards[PartitionFor(key, int32(len(shards)))]
	leader, ok := r.opts.Topics.Leader(r.opts.Topic, sh.Index, listener)
	if !ok || leader.ID != r.opts.NodeID {
		return leader, ok
	}
	sh.Lock()
	defer sh.Unlock()
	sh.Refresh()
	return leader, sh.part != nil && sh.part.CheckLeader() == nil
}

// createTopic creates the topic in the background, unless that is already under way.
func (r *Runtime[M]) createTopic() {
	if !r.creating.CompareAndSwap(false, true) {
		return
	}
	go func() {
		defer r.creating.Store(false)
		_, err := r.opts.Topics.EnsureInternal(r.opts.Topic, r.opts.Partitions, r.opts.Overrides)
		if err == nil {
			r.Refresh()
			return
		}
		r.creationFailure.Store(&creationFailure{err, r.opts.Now()})
		if time.Since(r.createFailureLogged) >= time.Minute { // clients retry several times a second
			r.createFailureLogged = time.Now()
			r.opts.Logger.Error("failed to create "+r.opts.Topic+"; its coordinators are unavailable", "err", err)
		}
	}()
}

// Timers returns the timers of all shards.
func (r *Runtime[M]) Timers() *Timers { return r.timers }

// RunJob runs the oldest job that waits for a loader goroutine, and reports whether there was one. Together with
// Timers.Fire it lets a test step a Runtime that was not started.
func (r *Runtime[M]) RunJob() bool {
	f := r.jobs.pop()
	if f != nil {
		f()
	}
	return f != nil
}
