package segment

import "fmt"

// Err is why the dir is offline, nil if it is not.
func (d *Dir) Err() error {
	if p := d.failure.Load(); p != nil {
		return *p
	}
	return nil
}

// offline is what an append is answered while the dir is offline.
func (d *Dir) offline() error {
	if p := d.failure.Load(); p != nil {
		return fmt.Errorf("%w: %w", ErrDirOffline, *p)
	}
	return nil
}

// fail takes the dir offline for good: nothing is acknowledged any more. Every log's owner is told. No lock is held.
func (d *Dir) fail(err error) {
	if d.failure.CompareAndSwap(nil, &err) {
		d.tellFailed(err)
	}
}

func (d *Dir) tellFailed(err error) {
	d.log.Error("log dir offline", "dir", d.opts.Path, "err", err)
	for _, l := range d.all() {
		l.mu.Lock()
		l.changed.Broadcast()
		l.mu.Unlock()
		l.fail(err)
	}
	if d.opts.OnOffline != nil {
		d.opts.OnOffline(err)
	}
}

// failSoon is fail for callers that hold a lock.
func (d *Dir) failSoon(err error) {
	if d.failure.CompareAndSwap(nil, &err) {
		go d.tellFailed(err)
	}
}
