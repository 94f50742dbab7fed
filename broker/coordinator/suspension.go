package coordinator

import "github.com/twmb/franz-go/pkg/kerr"

// Suspension is the exclusive use of a shard's partition, for repairs that bypass the StateMachine. Clients get
// COORDINATOR_LOAD_IN_PROGRESS meanwhile. It lasts until Resume or until the leadership ends. Its methods take the
// shard's lock.
type Suspension struct {
	shard       *Shard
	incarnation int // -1 if the shard could not be suspended
}

// Suspend unloads a Loaded or Active shard. In any other state it returns a Suspension that has already ended. The
// caller must hold the lock.
func (sh *Shard) Suspend() Suspension {
	if sh.state != Loaded && sh.state != Active {
		return Suspension{sh, -1}
	}
	sh.unload(Suspended, kerr.NotCoordinator)
	return Suspension{sh, sh.incarnation}
}

// Read passes the partition's records to apply as Load does, once all of them are committed, and then calls done. Both
// run on a loader goroutine.
func (s Suspension) Read(apply func(key, value []byte) error, done func(error)) {
	sh := s.shard
	err := sh.ifCurrent(s.incarnation, func() error {
		part := sh.part
		sh.whenCommitted(func(err error) {
			if err == nil {
				err = Load(part, func(key, value []byte) error {
					if sh.env.stopping() {
						return errUnloaded
					}
					return apply(key, value)
				})
			}
			done(err)
		})
		return nil
	})
	if err != nil {
		sh.env.jobs.push(func() { done(err) })
	}
}

// WriteDurably appends records to the partition and then calls done on a loader goroutine. Success means that the
// records are on disk, even if the topic has durability=async. Each element of appends stays in one batch if it fits.
// appends must not be empty.
func (s Suspension) WriteDurably(appends [][]Record, done func(error)) {
	sh := s.shard
	var part Partition
	if err := sh.ifCurrent(s.incarnation, func() error { part = sh.part; return nil }); err != nil {
		sh.env.jobs.push(func() { done(err) })
		return
	}
	w := NewWriter(part, sh.env.opts.ClusterTime)
	left := len(appends) // the callbacks of one Writer run one at a time
	var failure error
	for _, records := range appends {
		w.Append(records, func(err error) {
			if err != nil && failure == nil {
				failure = err
				w.Close(err)
			}
			if left--; left > 0 {
				return
			}
			sh.env.jobs.push(func() {
				if failure == nil {
					failure = part.Sync()
				}
				done(failure)
			})
		})
	}
	w.Flush()
}

// Resume loads the shard again. If err is not nil, the load is delayed as after a failed load. The caller must run on
// a loader goroutine.
func (s Suspension) Resume(err error) {
	sh := s.shard
	_ = sh.ifCurrent(s.incarnation, func() error { // a shard that was unloaded meanwhile needs nothing
		if err != nil {
			sh.failLoad(err)
		} else {
			sh.load(kerr.NotCoordinator)
		}
		return nil
	})
	sh.machine.LoadEnded()
}
