package admin

import (
	"fmt"
	"slices"

	"millrace/tools/client/display"
)

// CommitCaveat says why neither a restart nor a seek is safe if it relies on the committed offset.
const CommitCaveat = "The committed offset only approximates the consumer's position: the record in progress may be far before or after it. " +
	"With auto-commit, librdkafka commits all that it has handed over, processed or not, so a restart or a rebalance can lose records. " +
	"Seek every partition of that member back to its first unprocessed record, even if the lag goes away. See \"A group falls behind\" in OPERATIONS.md."

// nearbyRecords is how many records of a consumer group's stuck partition are worth a first look.
const nearbyRecords = 20

// Stall is a set of stuck partitions with one cause.
type Stall struct {
	Cause      string // empty if nothing is known beyond the partitions
	Partitions []StuckPartition
}

// StuckPartition describes a stuck partition, and the records that may be the cause.
type StuckPartition struct {
	GroupPartition
	Text string
	// From and Count select the records to look at first. Count is 0 if the consumer waits for an open transaction.
	From, Count int64
}

// Stuck explains the stuck partitions of a group.
type Stuck struct {
	Stalls  []Stall
	Omitted int    // partitions beyond the limit
	Caveat  string // CommitCaveat, if it applies to any of the partitions
}

// ExplainStuck describes at most limit stuck partitions. It needs AddTiming.
func (g *Group) ExplainStuck(limit int) (s Stuck) {
	stalled, listed := g.stalledMembers(), 0
	for _, p := range g.Partitions {
		if p.Stuck == nil {
			continue
		}
		if listed == limit {
			s.Omitted++
			continue
		}
		var cause string
		switch {
		case p.Stuck.OpenTransaction:
		case g.State == "PreparingRebalance" || g.State == "CompletingRebalance" || g.State == "Reconciling" && len(p.Members) == 0:
			cause = "A rebalance waits for a member that has not rejoined or given up its partitions. " +
				"Look in the consumers' logs for one that hangs, or that crashes at a record after each start."
		case len(g.Members) == 0 && g.Type != ShareGroup:
			cause = "The group has no members, but a consumer may still run: one that hangs leaves after max.poll.interval.ms. " +
				"It may also have crashed or been stopped, or assign partitions to itself."
		case len(p.Members) == 1:
			cause = stalled[p.Members[0]]
		}
		i := slices.IndexFunc(s.Stalls, func(x Stall) bool { return x.Cause == cause })
		if i < 0 {
			i, s.Stalls = len(s.Stalls), append(s.Stalls, Stall{Cause: cause})
		}
		listed++
		s.Stalls[i].Partitions = append(s.Stalls[i].Partitions, g.describeStuck(p))
		if g.Type != ShareGroup && !p.Stuck.OpenTransaction {
			s.Caveat = CommitCaveat
		}
	}
	return s
}

func (g *Group) describeStuck(p GroupPartition) StuckPartition {
	format := "Partition %d of %s has been stuck at offset %d for %s."
	if g.Type != ShareGroup && p.Committed == display.None {
		format = "Partition %d of %s, which starts at offset %d, has had no commit for %s."
	}
	s := StuckPartition{p, fmt.Sprintf(format, p.Partition, p.Topic, p.Stuck.Offset, display.Duration(1000*p.Stuck.Seconds)), p.Stuck.Offset, 1}
	switch {
	case p.Stuck.OpenTransaction:
		s.Count = 0
	case g.Type == ShareGroup:
	case p.Committed > 0: // librdkafka commits a record that it has handed to the application
		s.From, s.Count = int64(p.Committed)-1, nearbyRecords
	default:
		s.Count = nearbyRecords
	}
	return s
}

// stalledMembers returns a sentence for each member that has several partitions, and is stuck in all of those that have lag.
func (g *Group) stalledMembers() map[string]string {
	assigned, lagging, stuck := map[string]int{}, map[string]int{}, map[string]int{}
	for _, p := range g.Partitions {
		if g.Type == ShareGroup || len(p.Members) != 1 || p.Stuck != nil && p.Stuck.OpenTransaction {
			continue
		}
		member := p.Members[0]
		assigned[member]++
		if p.Lag == 0 {
			continue
		}
		lagging[member]++
		if p.Stuck != nil {
			stuck[member]++
		}
	}
	causes := map[string]string{}
	for _, m := range g.Members {
		if assigned[m.ID] > 1 && stuck[m.ID] > 0 && stuck[m.ID] == lagging[m.ID] {
			causes[m.ID] = fmt.Sprintf("Member %s makes no progress: it hangs, or works on a long batch. "+
				"The cause can be a record in any of its %d partitions, even in one without lag.", display.Visible(m.Label()), assigned[m.ID])
		}
	}
	return causes
}
