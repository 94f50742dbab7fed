package cli

import (
	"millrace/tools/client/admin"
	"millrace/tools/client/display"
)

// maxStuckLines is the number of stuck partitions that get a line of their own.
const maxStuckLines = 10

// timingCells returns the columns BEHIND, LAST-COMMIT and CATCH-UP. They are empty while unknown.
func timingCells(t *admin.Timing) (behind, lastCommit, catchUp string) {
	if t == nil {
		return "", "", ""
	}
	if t.LagSeconds != none {
		behind = display.Duration(1000 * int64(t.LagSeconds))
	}
	if t.LagAtLeast {
		behind = ">=" + behind
	}
	if t.LastCommitSeconds != none {
		lastCommit = display.Duration(1000 * int64(t.LastCommitSeconds))
	}
	switch {
	case t.StuckPartitions > 0:
		catchUp = "STUCK"
	case t.NotCatchingUp:
		catchUp = "never"
	case t.CatchUpSeconds > 0:
		catchUp = display.Duration(1000 * t.CatchUpSeconds)
	}
	return behind, lastCommit, catchUp
}

// printStuck says where a group is stuck, and how to see the records.
func printStuck(s *session, g *admin.Group) {
	stuck := g.ExplainStuck(maxStuckLines)
	for _, stall := range stuck.Stalls {
		if stall.Cause != "" {
			s.printf("\n%s", stall.Cause)
		}
		for _, p := range stall.Partitions {
			s.printf("\n%s", p.Text)
			if p.Stuck.OpenTransaction {
				s.printf("A read_committed consumer waits there for an open transaction. Find it with `millrace txn list`.")
			} else {
				s.printf("See the nearest records: millrace consume %s --partition %d --from %d --count %d --uncommitted --json", p.Topic, p.Partition, p.From, p.Count)
			}
		}
	}
	if stuck.Omitted > 0 {
		s.printf("\n--json has the offsets of %s.", plural(stuck.Omitted, "more stuck partition"))
	}
	if stuck.Caveat != "" {
		s.printf("\n%s", stuck.Caveat)
	}
}
