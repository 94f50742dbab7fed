package broker

import (
	"fmt"
	"slices"

	"millrace/segment"
)

// checkStartCounts rejects a log dir that has been replaced by an older copy of itself, and then records this start in
// every dir. Such a copy would silently lack the records acknowledged since it was made, and their offsets would be
// reused. A dir that was merely offline during the last start is accepted, because the other dirs do not list it as
// present then.
func (b *Broker) checkStartCounts() error {
	if len(b.dirs) < 2 {
		return nil // with a single dir there is nothing to compare against
	}
	last, witness, present := int64(0), (*segment.Dir)(nil), map[string]bool{}
	seen := make([]int64, len(b.dirs))
	for i, d := range b.dirs {
		n, beside := d.Starts()
		seen[i] = n
		if n > last {
			last, witness = n, d
			clear(present)
		}
		if n == last {
			for _, id := range beside {
				present[id] = true
			}
		}
	}
	for i, d := range b.dirs {
		if n := seen[i]; n > 0 && n < last && present[d.ID()] {
			return fmt.Errorf("log dir %s is an older copy: it was last used at start %d of this node, but %s records it "+
				"as present at start %d, so it lacks acknowledged records. Restore all log dirs from the same backup, "+
				"or remove %s to continue without those records", d.Path(), n, witness.Path(), last, d.StartsFile())
		}
	}
	// Write the count to every dir before the list of dirs, so that a crash in between cannot make a current dir look
	// like an older copy.
	var ids []string
	for _, d := range b.dirs {
		if err := d.RecordStart(last+1, nil); err != nil {
			b.log.Warn("failed to record the start count in a log dir; restoring an older copy of it would go unnoticed", "dir", d.Path(), "err", err)
			continue
		}
		ids = append(ids, d.ID())
	}
	for _, d := range b.dirs {
		if !slices.Contains(ids, d.ID()) {
			continue
		}
		if err := d.RecordStart(last+1, ids); err != nil {
			b.log.Warn("failed to record the list of log dirs in a log dir", "dir", d.Path(), "err", err)
		}
	}
	return nil
}
