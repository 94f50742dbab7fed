package group

import (
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"millrace/broker/api/coordinator"
	"millrace/broker/base/naming"
	"millrace/net/wait"
)

// runExpiry is the goroutine that expires offsets every offsets.retention.check.interval.ms, until the service is closed.
func (s *Service) runExpiry() {
	interval := time.Duration(s.opts.Config.RetentionCheckMs) * time.Millisecond
	if interval <= 0 {
		return
	}
	for wait.Sleep(s.lifetime.Done(), interval) {
		s.expireOffsets()
	}
}

// expireOffsets deletes offsets that are past retention (KIP-211), and groups that have neither members nor offsets.
func (s *Service) expireOffsets() {
	for sh := range s.EachLocked {
		if sh.State() == coordinator.Active {
			for _, g := range sh.groups {
				g.expire()
			}
		}
	}
}

// expire deletes the group's expired offsets, and the group too if it is empty and no offsets remain. It skips a group
// with a commit in flight, because the tombstone would follow that commit in the log and delete it. The next check
// visits the group again.
func (g *group) expire() {
	if len(g.commitsInFlight) > 0 || g.deleting {
		return
	}
	expired, allExpired := g.expiredOffsets(g.sh.svc.opts.ExpiryMs())
	if allExpired && g.isUnused() { // unused: without members, and without clients that are about to join
		g.delete(func(err *kerr.Error) {
			if err == nil {
				g.sh.svc.log.Info("deleted expired group", "group", coordinator.TruncateForLog(g.id))
			}
		})
		return
	}
	if len(expired) > 0 {
		g.deleteOffsets(expired, func(*kerr.Error) {}) // after a failure the offsets remain, and the next check finds them again
	}
}

// expiredOffsets returns the partitions whose offsets are past retention at nowMs, and whether the group has no others.
//
// An offset cannot expire while a member may be consuming its topic. The retention time of any other offset counts from
//
//   - the commit, if the group has members or has never had any;
//   - the commit or the departure of the last member, whichever is later, if the group has become empty. Kafka ignores a
//     later commit, and so deletes offsets that an operator has just reset.
//
// If a commit has its own retention time, that time replaces the configured one, and always counts from the commit.
//
// Three kinds of offsets never expire:
//
//   - Offsets in a queue, or another topic that names the group in retention.consumed.groups. Without its offset, the group
//     would start at auto.offset.reset. It would then repeat the records that are kept for other groups, or skip unread ones.
//   - The offsets of a redrive group, which record the dead letters that have been sent back to their queue. The next
//     redrive would otherwise send all of them again.
//   - An offset that a mirror has copied from another cluster, the source, while its topic is mirrored. The mirror deletes the
//     offset when the source does. If the source is unreachable, a failover needs the offset.
//
// Nor does an offset expire while an open transaction has a pending offset for the same partition, because the tombstone would
// delete the pending offset too.
func (g *group) expiredOffsets(nowMs int64) (expired []topicPartition, allExpired bool) {
	retentionMs := int64(g.sh.svc.opts.Config.OffsetsRetentionMinutes) * 60_000
	// emptySinceMs is when the group became empty, or -1 if retention counts from each commit.
	emptySinceMs, expires := g.membership.retention()
	if !expires {
		return nil, false
	}
	allExpired = len(g.pendingOffsets) == 0
	for topic, partitions := range g.offsets {
		// isNamedBy reports whether the topic has the group in retention.consumed.groups.
		if g.membership.subscribes(topic) || g.isNamedBy(topic) || naming.IsRedriveGroup(g.id) {
			allExpired = false
			continue
		}
		for p, o := range partitions {
			pastRetention := nowMs-max(emptySinceMs, o.commitMs) >= retentionMs
			if o.expireMs >= 0 { // the commit had its own retention time
				pastRetention = nowMs >= o.expireMs
			}
			tp := topicPartition{topic, p}
			if pastRetention && !g.pendingOffsets.has(tp) && !g.sh.isKeptForMirror(topic, o) {
				expired = append(expired, tp)
			} else {
				allExpired = false
			}
		}
	}
	return expired, allExpired
}

// isKeptForMirror reports whether a mirror has copied o and still copies its topic.
func (sh *shard) isKeptForMirror(topic string, o *offset) bool {
	if !o.copied {
		return false
	}
	im := sh.svc.opts.Image()
	stored := im.Source(im.Topic(topic)) // the topic itself, unless it is a view that shows the records of another
	return isCopy(stored)
}
