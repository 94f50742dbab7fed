package broker

import (
	"fmt"
	"slices"

	"millrace/segment"
)

// checkStartCounts refuses a log dir that is an older copy of what was there at the last start, and counts this one. What was acknowledged
// since the copy was made would be missing, with nobody told, and its offsets be given out anew. A dir that was away meanwhile is no
// such copy: the others do not say that it was there.
func (b *Broker) checkStartCounts() error {
	if len(b.dirs) < 2 {
		return nil // an older copy of everything cannot be told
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
			return fmt.Errorf("log dir %s is an older copy: it is of start %d of this node, and by %s it was there at start %d. Records acknowledged since are missing in it. "+
				"Put back all log dirs of one backup; or remove %s to go on without those records", d.Path(), n, witness.Path(), last, d.StartsFile())
		}
	}
	// First the number, then who has it: a crash in between must not make a copy of a good dir.
	var ids []string
	for _, d := range b.dirs {
		if err := d.NoteStart(last+1, nil); err != nil {
			b.log.Warn("log dir does not know of this start: an older copy of it would not be noticed", "dir", d.Path(), "error", err)
			continue
		}
		ids = append(ids, d.ID())
	}
	for _, d := range b.dirs {
		if !slices.Contains(ids, d.ID()) {
			continue
		}
		if err := d.NoteStart(last+1, ids); err != nil {
			b.log.Warn("log dir does not know which others there are", "dir", d.Path(), "error", err)
		}
	}
	return nil
}
