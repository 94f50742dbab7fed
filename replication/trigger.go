package replication

import "sync/atomic"

// A Trigger reports the next change of a partition, such as a new high watermark, role, leader epoch or log start offset.
// A Watcher is called at every such change, but a Trigger fires once and must then be armed again. So if a consumer stops
// fetching, later appends spend no time on notifying it.
//
// The zero value is disarmed. Only one goroutine at a time may call its methods.
type Trigger struct {
	partition atomic.Pointer[Partition] // nil while disarmed; written under that partition's lock
	target    TriggerTarget
	position  int // the trigger's index in triggers.armed
}

// A TriggerTarget records that a Trigger has fired. Triggered runs under the partition's lock, so the change is recorded
// before any append is acknowledged. It must not block or use a partition. It returns a Watcher to notify
// outside the lock, or nil.
type TriggerTarget interface {
	Triggered() Watcher
}

// triggers holds the armed triggers of a partition. Guarded by Partition.mu.
type triggers struct {
	armed    []*Trigger
	changes  atomic.Uint64 // see Partition.Changes; may be read without the lock
	logStart int64         // the log start offset at the end of the last event
}

// Changes returns a counter that rises with each change that fires triggers. Call it before reading the partition, and pass
// the result to Trigger.Arm, so that a change in between is not missed.
func (p *Partition) Changes() uint64 { return p.waiters.triggers.changes.Load() }

// Arm makes the trigger fire at the next change of p, and reports true. seenChanges is an earlier result of p.Changes. If p
// has changed since then, Arm leaves the trigger disarmed and reports false.
func (t *Trigger) Arm(p *Partition, seenChanges uint64, target TriggerTarget) bool {
	t.Disarm()
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.Changes() != seenChanges {
		return false
	}
	all := &p.waiters.triggers
	t.target = target
	t.position = len(all.armed)
	all.armed = append(all.armed, t)
	t.partition.Store(p)
	return true
}

// Disarm cancels the trigger in constant time. When it returns, no call of the target is in progress.
func (t *Trigger) Disarm() {
	p := t.partition.Load()
	if p == nil {
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if t.partition.Swap(nil) == nil { // the trigger fired before the lock was taken
		return
	}
	all := &p.waiters.triggers
	// Move the last trigger into the place of t.
	last := len(all.armed) - 1
	moved := all.armed[last]
	moved.position = t.position
	all.armed[t.position] = moved
	all.armed[last] = nil
	all.armed = all.armed[:last]
}

// fireTriggers fires and disarms all armed triggers. Call it after the change that it reports. p.mu must be held.
func (w *waiters) fireTriggers() {
	all := &w.triggers
	all.changes.Add(1)
	for _, t := range all.armed {
		if watcher := t.target.Triggered(); watcher != nil {
			due := w.due() // the notifications that Partition.unlock delivers
			due.watchers = append(due.watchers, watcher)
		}
		t.partition.Store(nil) // last, because the owner may then reuse the trigger and its target
	}
	clear(all.armed)
	all.armed = all.armed[:0]
}

// publishLogStart fires the triggers if the log start offset has changed. p.mu must be held.
func (p *Partition) publishLogStart() {
	if start := p.LogStartOffset(); start != p.waiters.triggers.logStart {
		p.waiters.triggers.logStart = start
		p.waiters.fireTriggers()
	}
}
