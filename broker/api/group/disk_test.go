package group

import (
	"errors"
	"slices"
	"sync"

	"millrace/broker/api/coordinator"
	"millrace/replication/isr"
	"millrace/segment/batch"
)

// disk is the internal topics of a test: what is in it survives a restart.
type disk struct {
	mu         sync.Mutex
	partitions map[int32]*memPartition
	topics     map[string]fakeTopic
	created    map[string]string // overrides the offsets topic was created with
	hold       bool              // appends wait for release
	fail       error             // what appends get
	opening    map[int32]bool    // partitions that are not open yet

	replicated bool  // the partitions have replicas on other brokers
	elsewhere  bool  // another broker leads the partitions
	epoch      int32 // leader epoch of all partitions
}

type fakeTopic struct {
	id         [16]byte
	partitions int32
}

func newDisk() *disk {
	return &disk{partitions: map[int32]*memPartition{}, topics: map[string]fakeTopic{
		"t1": {[16]byte{1}, 4},
		"t2": {[16]byte{2}, 4},
	}}
}

func (d *disk) Partition(topic string, p int32) coordinator.Partition {
	d.mu.Lock()
	defer d.mu.Unlock()
	t, ok := d.topics[topic]
	if !ok || p >= t.partitions || d.opening[p] || d.elsewhere {
		return nil
	}
	if d.partitions[p] == nil {
		d.partitions[p] = &memPartition{disk: d}
	}
	return leadership{d.partitions[p], d.epoch}
}

func (d *disk) Leader(_ string, p int32, listener string) (coordinator.Node, bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.elsewhere {
		return coordinator.Node{ID: 8, Host: listener + ".other", Port: 9094}, !d.opening[p]
	}
	return coordinator.Node{ID: 7}, true
}

func (d *disk) IsOnlyReplica(string, int32) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return !d.replicated
}

// elect begins a new leader epoch, on this broker or on another. The appends that wait stay in the log uncommitted.
func (d *disk) elect(here bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.epoch++
	d.elsewhere = !here
}

func (d *disk) EnsureInternal(topic string, n int32, overrides map[string]string) (int32, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.topics[topic] = fakeTopic{[16]byte{0xff}, n}
	d.created = overrides
	return n, nil
}

func (d *disk) TopicID(name string) ([16]byte, bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	t, ok := d.topics[name]
	return t.id, ok
}

func (d *disk) TopicName(id [16]byte) (string, bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for name, t := range d.topics {
		if t.id == id {
			return name, true
		}
	}
	return "", false
}

func (d *disk) PartitionCount(name string) (int32, bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	t, ok := d.topics[name]
	return t.partitions, ok
}

// memPartition keeps its batches in memory. Appends complete when the test says.
type memPartition struct {
	disk     *disk
	batches  []batch.Batch
	waiting  []memAppend
	tail     []batch.Batch // in the log above the high watermark, with nobody waiting for them
	awaiting []func(error) // callers of AwaitCommitted
	readErr  error
	endless  bool // reads never reach the end of the log
	next     int64
}

type memAppend struct {
	b    batch.Batch
	done func(int64, error)
}

// leadership is a memPartition in one leader epoch.
type leadership struct {
	*memPartition
	epoch int32
}

func (l leadership) LeaderEpoch() int32 { return l.epoch }

func (l leadership) CheckLeader() error {
	l.disk.mu.Lock()
	defer l.disk.mu.Unlock()
	if l.epoch != l.disk.epoch {
		return isr.ErrFencedLeaderEpoch
	}
	return nil
}

func (l leadership) Append(b batch.Batch, done func(int64, error)) {
	if err := l.CheckLeader(); err != nil {
		done(-1, err)
		return
	}
	l.memPartition.Append(b, done)
}

func (l leadership) AppendMarker(b batch.Batch, _ bool, done func(int64, error)) { l.Append(b, done) }

func (p *memPartition) AwaitCommitted(done func(error)) {
	p.disk.mu.Lock()
	committed := len(p.waiting)+len(p.tail) == 0
	if !committed {
		p.awaiting = append(p.awaiting, done)
	}
	p.disk.mu.Unlock()
	if committed {
		done(nil)
	}
}

// abandonWaiting fails the appends that wait, but leaves their batches in the log.
func (d *disk) abandonWaiting(cause error) {
	d.mu.Lock()
	var failed []memAppend
	for _, p := range d.partitions {
		for _, a := range p.waiting {
			p.tail, failed = append(p.tail, a.b), append(failed, a)
		}
		p.waiting = nil
	}
	d.mu.Unlock()
	for _, a := range failed {
		a.done(-1, errors.Join(coordinator.ErrOutcomeUnknown, cause))
	}
}

func (p *memPartition) commit(b batch.Batch) {
	b.SetBaseOffset(p.next)
	p.next = b.NextOffset()
	p.batches = append(p.batches, b)
}

func (p *memPartition) Append(b batch.Batch, done func(int64, error)) {
	p.disk.mu.Lock()
	defer p.disk.mu.Unlock()
	p.waiting = append(p.waiting, memAppend{slices.Clone(b), done})
}

func (p *memPartition) ReadAll(f func(batch.Batch) error) error {
	p.disk.mu.Lock()
	all, err, endless := slices.Clone(p.batches), p.readErr, p.endless
	p.disk.mu.Unlock()
	for err == nil {
		for _, b := range all {
			if err := f(b); err != nil {
				return err
			}
		}
		if !endless {
			return nil
		}
	}
	return err
}

// complete finishes the appends that wait and says whether there were any.
func (d *disk) complete() bool {
	d.mu.Lock()
	if d.hold {
		d.mu.Unlock()
		return false
	}
	var dones []func()
	for _, p := range d.partitions {
		for _, b := range p.tail {
			p.commit(b)
		}
		for _, a := range p.waiting {
			base, err := p.next, d.fail
			if err == nil {
				p.commit(a.b)
			}
			dones = append(dones, func() { a.done(base, err) })
		}
		for _, done := range p.awaiting {
			dones = append(dones, func() { done(nil) })
		}
		p.waiting, p.tail, p.awaiting = nil, nil, nil
	}
	d.mu.Unlock()
	for _, f := range dones {
		f()
	}
	return len(dones) > 0
}

var errDisk = errors.New("input/output error")
