package controller

import (
	"log/slog"
	"strconv"

	"millrace/broker/meta"
	"millrace/replication/election"
	"millrace/replication/isr"
)

// maxLoggedPartitions is the number of changed partitions above which a commit is logged as a summary.
const maxLoggedPartitions = 20

// routineLevel is the log level for the life cycle of brokers and leaders. A single node goes through that at every
// start and stop, where it is of no interest.
func routineLevel(im *meta.Image) slog.Level {
	if im.IsSingleNode() {
		return slog.LevelDebug
	}
	return slog.LevelInfo
}

// decisionSummary counts the changes to partitions in one commit.
type decisionSummary struct {
	changed, elected, offline, unclean int
	reasons                            map[string]int
}

func changesLeaderOrISR(r election.PartitionChange) bool {
	return r.Leader != election.LeaderUnchanged || r.ISR != nil
}

func summarize(records []election.Record) decisionSummary {
	s := decisionSummary{reasons: map[string]int{}}
	for _, record := range records {
		r, ok := record.(election.PartitionChange)
		if !ok || !changesLeaderOrISR(r) {
			continue
		}
		s.changed++
		if len(s.reasons) < maxLoggedPartitions || s.reasons[r.Reason] > 0 { // leaders may put numbers in a reason
			s.reasons[r.Reason]++
		}
		switch {
		case r.Leader == isr.NoLeader:
			s.offline++
		case r.Unclean:
			s.unclean++
			s.elected++
		case r.Leader != election.LeaderUnchanged:
			s.elected++
		}
	}
	return s
}

// recordDecision logs and counts committed records. before is the image to which they were applied.
func (c *Controller) recordDecision(before *meta.Image, records []election.Record) {
	if len(records) == 0 {
		return
	}
	s, level := summarize(records), routineLevel(before)
	c.elections.Add(int64(s.elected))
	c.uncleanElections.Add(int64(s.unclean))
	for _, record := range records {
		switch r := record.(type) {
		case election.RegisterBroker:
			if r.ID != before.NodeID {
				level = slog.LevelInfo
			}
			c.log.Log(c.ctx, level, "broker registered", "broker", r.ID, "broker_epoch", r.Epoch, "log_dirs", len(r.LogDirs))
		case election.UnregisterBroker:
			level = slog.LevelInfo
			c.log.Info("broker unregistered", "broker", r.ID, "broker_epoch", r.Epoch)
		case election.BrokerChange:
			if r.LogDirs != nil {
				level = slog.LevelInfo
				c.log.Warn("broker has lost a log dir", "broker", r.ID, "log_dirs_left", len(r.LogDirs))
				continue
			}
			was, _ := before.Broker(r.ID)
			c.log.Log(c.ctx, level, "broker state changed",
				"broker", r.ID, "broker_epoch", r.Epoch, "from", was.Status.String(), "to", r.Status.String(), "reason", r.Reason)
		}
	}
	if s.changed > maxLoggedPartitions {
		c.log.Log(c.ctx, level, "partitions changed",
			"count", s.changed, "new_leaders", s.elected, "without_leader", s.offline, "reasons", s.reasons)
		level = slog.LevelDebug
	}
	if s.unclean > maxLoggedPartitions {
		c.log.Warn("unclean leader elections; committed records may be lost", "count", s.unclean, "logged", maxLoggedPartitions)
	}
	c.logPartitions(before, records, level)
	c.logReassignments(before, records)
}

// logBlocked logs the elections that have found no safe leader.
func (c *Controller) logBlocked(partitions []election.PartitionID) {
	im := c.store.Image()
	for _, id := range partitions[:min(len(partitions), maxLoggedPartitions)] {
		state := im.ElectionState()
		if p, ok := state.Partition(id); ok {
			c.log.Warn("partition waits, because no leader is safe", "partition", partitionName(im, id), "reason", election.WhyLeaderless(state, p))
		}
	}
}

// logReassignments logs the reassignments that start or end. Those of a large commit are summed up.
func (c *Controller) logReassignments(before *meta.Image, records []election.Record) {
	var changes []election.PartitionChange
	reasons := map[string]int{}
	for _, record := range records {
		if r, ok := record.(election.PartitionChange); ok && (r.Replicas != nil || r.Adding != nil || r.Removing != nil) {
			changes = append(changes, r)
			reasons[r.Reason]++
		}
	}
	level := slog.LevelInfo
	if len(changes) > maxLoggedPartitions {
		c.log.Info("reassignments changed", "count", len(changes), "reasons", reasons)
		level = slog.LevelDebug
	}
	for _, r := range changes {
		message, old := "reassignment started", before.TopicByID(r.ID.Topic).Partitions[r.ID.Index].Replicas
		if r.Reassigned {
			message = "reassignment ended"
		}
		if r.Replicas == nil {
			r.Replicas = old
		}
		c.log.Log(c.ctx, level, message, "partition", partitionName(before, r.ID), "replicas", r.Replicas, "old_replicas", old, "reason", r.Reason)
	}
}

func (c *Controller) logPartitions(before *meta.Image, records []election.Record, level slog.Level) {
	enabled, warnings := c.log.Enabled(c.ctx, level), 0
	for _, record := range records {
		switch r, ok := record.(election.PartitionChange); {
		case !ok || !changesLeaderOrISR(r):
		case r.Unclean && warnings < maxLoggedPartitions:
			warnings++
			c.log.Warn("unclean leader election; committed records may be lost", partitionAttrs(before, r)...)
		case !enabled:
		case r.Leader == election.LeaderUnchanged:
			c.log.Log(c.ctx, level, "ISR changed", partitionAttrs(before, r)...)
		default:
			c.log.Log(c.ctx, level, "leader changed", partitionAttrs(before, r)...)
		}
	}
}

func partitionAttrs(before *meta.Image, r election.PartitionChange) []any {
	old := before.TopicByID(r.ID.Topic).Partitions[r.ID.Index]
	attrs := []any{"partition", partitionName(before, r.ID)}
	if r.Leader == election.LeaderUnchanged {
		attrs = append(attrs, "leader", old.Leader)
	} else {
		attrs = append(attrs, "leader", r.Leader, "old_leader", old.Leader, "leader_epoch", old.LeaderEpoch+1)
	}
	if r.ISR == nil {
		attrs = append(attrs, "isr", old.ISR)
	} else {
		attrs = append(attrs, "isr", r.ISR, "old_isr", old.ISR)
	}
	if r.ELR != nil {
		attrs = append(attrs, "elr", r.ELR)
	}
	return append(attrs, "reason", r.Reason)
}

func partitionName(im *meta.Image, id election.PartitionID) string {
	name := meta.ID(id.Topic).String()
	if t := im.TopicByID(id.Topic); t != nil {
		name = t.Name
	}
	return name + "-" + strconv.Itoa(int(id.Index))
}
