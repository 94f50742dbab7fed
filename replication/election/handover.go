package election

import (
	"slices"
	"time"

	"millrace/replication/isr"
)

const reasonHandOver = "broker is in maintenance or draining"

// HandOver moves up to limit leaderships from the brokers that avoid leadership to other members of the ISRs. The ISRs
// stay as they are. Call it after each change to the metadata while there are such brokers. unwritable is as for
// LogDirsUnwritable, which would move a leadership straight back from such a log dir.
func (c *Controller) HandOver(st State, now time.Duration, unwritable map[isr.Member][]UUID, limit int) Decision {
	d := c.draft(st, now)
	for p := range st.Partitions() {
		if len(d.decision.Records) >= limit {
			break
		}
		if !d.broker(p.Leader).AvoidsLeadership {
			continue
		}
		for _, id := range p.Replicas {
			b := d.broker(id)
			writable := onLogDirs(&p, &b, without(b.LogDirs, unwritable[isr.Member{ID: id, Epoch: b.Epoch}]...))
			if slices.Contains(p.ISR, id) && !b.AvoidsLeadership && d.available(&p, id) && writable {
				e := newEdit(p, reasonHandOver)
				e.Leader = id
				d.review(&e)
				break
			}
		}
	}
	return d.finish()
}
