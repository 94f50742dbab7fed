package window

import (
	"slices"
	"time"
)

// Holds reports whether owner holds the lock on the record at offset.
func (s *Set) Holds(owner Owner, offset int64) bool {
	return slices.ContainsFunc(s.windows, func(w *Window) bool { return w.held(owner, span{offset, offset}) > 0 })
}

// CountLocks adds the number of records that each worker holds to held.
func (s *Set) CountLocks(held map[Worker]int64) {
	for _, w := range s.windows {
		for i := range w.runs {
			if r := &w.runs[i]; r.state == Acquired {
				held[r.worker] += r.len()
			}
		}
	}
}

// SetLockEnd makes the lock on the record at offset end at the given time, if owner holds it.
func (s *Set) SetLockEnd(owner Owner, offset int64, until time.Time) {
	for _, w := range s.windows {
		if record := (span{offset, offset}); w.held(owner, record) > 0 {
			w.transition(record, func(s status) status {
				s.until = until
				return s
			})
		}
	}
}

// SetTTLEnd notes when the records from first to last that owner holds expire. If their delivery fails, the back-off ends
// then at the latest, because only an available record is read again and given up.
func (s *Set) SetTTLEnd(owner Owner, first, last, unixMs int64) {
	for _, w := range s.windows {
		if records := (span{first, last}); w.held(owner, records) > 0 {
			w.transition(records, func(s status) status {
				if s.owner == owner {
					s.expiresMs = unixMs
				}
				return s
			})
		}
	}
}
