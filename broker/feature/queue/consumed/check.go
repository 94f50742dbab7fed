package consumed

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"math"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/broker/api/coordinator"
	"millrace/broker/api/group"
	"millrace/broker/feature/queue/backlog"
	"millrace/broker/meta"
	"millrace/net/fair"
	"millrace/net/wait"
	"millrace/segment"
)

// retry is the pause after a check that has failed, or a sweep that has not moved its group.
var retry = wait.Backoff{First: checkInterval / 2, Max: 4 * time.Second}

const (
	// logFailureAfter is the number of failed checks in succession that is logged. A failover causes fewer.
	logFailureAfter = 4
	// expiredLogInterval is the least time between two log lines about the expired records of a partition.
	expiredLogInterval = time.Minute
	schemaWait         = checkInterval / 2
)

// check is one pass over a partition. It deletes finished records and measures the rest, using positions that were
// requested for this pass.
type check struct {
	*partition
	image *meta.Image
	topic *meta.Topic

	unanswered int  // the number of groups whose position has not arrived
	incomplete bool // the query for a group has failed

	nowMs int64         // see Options.ExpiryMs
	again time.Duration // when the next check is due without an event; 0 if none is
	err   error         // the first failure
}

func (c *check) logger() *slog.Logger { return c.service.opts.Logger.With("partition", c.String()) }

// repeatAfter schedules another check after d, unless an earlier one is scheduled.
func (c *check) repeatAfter(d time.Duration) {
	d = max(d, time.Millisecond)
	c.again = min(cmp.Or(c.again, d), d)
}

func (c *check) fail(err error) { c.err = cmp.Or(c.err, err) }

func (c *check) run() {
	if c.incomplete {
		c.repeatAfter(0)
		return
	}
	t, below := c.term, int64(math.MaxInt64)
	c.nowMs = c.service.opts.ExpiryMs()
	for i := range t.settings.groups {
		below = min(below, c.finishedBelow(i))
	}
	if len(t.settings.groups) > 0 { // otherwise an unknown group may want dead letters
		c.deleteBelow(min(below, c.HighWatermark()))
	}
	c.reportHeld()
	c.measure()
	c.reportRetained()
	if c.err == nil {
		t.failures = 0
		return
	}
	c.repeatAfter(retry.Delay(t.failures))
	t.failures++
	if t.failures == logFailureAfter && c.CheckLeaderEpoch(t.epoch) == nil && !errors.Is(c.err, segment.ErrClosed) && c.service.ctx.Err() == nil {
		c.logger().Warn("failed to free the space of a queue; will retry", "err", c.err)
	}
}

// finishedBelow returns the offset below which a reader needs no record. It first moves the reader past the records that it
// cannot receive.
func (c *check) finishedBelow(i int) int64 {
	r, finished := &c.term.readers[i], c.LogStartOffset()
	if r.verdict == trusted {
		finished = max(finished, r.offset)
	}
	switch {
	case r.verdict == truncated && r.share:
		c.fail(c.service.opts.Shares.Reconcile(c.service.ctx, r.group, c.Partition, c.term.epoch))
		c.repeatAfter(0)
		return finished
	case r.verdict == truncated:
		return max(finished, c.moveBack(r))
	case r.verdict == beyondEnd:
		c.moveToStart(r)
		return finished
	case r.share:
		if c.findHead(r, max(finished, r.offset), true) > r.offset {
			c.sweep(r)
		}
		return finished
	case r.verdict == missing:
		if c.findHead(r, finished, true) == finished || c.startShareGroup(r, c.term.settings.groups[i].affectRecords()) {
			return finished
		}
	}
	next := c.findHead(r, finished, false)
	if r.verdict != missing && r.offset < next && !c.raise(r, next) {
		return max(finished, r.offset)
	}
	c.countExpired(r)
	return next
}

// findHead returns the first offset at or after from whose record the reader may still receive, and schedules a check for
// the time at which that record expires. The search ends at the last stable offset.
func (c *check) findHead(r *reader, from int64, share bool) int64 {
	h, end := &r.head, c.LastStableOffset()
	if share {
		h = &r.shareHead
	}
	h.moveTo(from)
	if !h.isCurrent(end, c.nowMs) {
		src := backlog.Source{Partition: c.Partition, Rules: c.term.settings.rules}
		if share {
			src = backlog.ShareSource(c.image, c.topic, c.Partition, r.group)
		}
		c.fail(c.searchHead(h, src, end))
	}
	switch {
	case h.next >= end || c.err != nil:
	case !h.found:
		c.repeatAfter(0)
	case h.expiresMs == math.MaxInt64:
	case c.nowMs == 0:
		c.repeatAfter(retry.Max)
	default:
		c.repeatAfter(time.Duration(min(h.expiresMs-c.nowMs+1, time.Hour.Milliseconds())) * time.Millisecond)
	}
	return h.next
}

// searchHead advances h. It continues after a schema that it lacks, if that comes within schemaWait of its beginning.
func (c *check) searchHead(h *head, src backlog.Source, end int64) error {
	ctx, cancel := context.WithTimeout(c.service.ctx, schemaWait)
	defer cancel()
	for {
		slot, decoder := c.service.opts.Slots.ForNode(c.service.ctx), c.service.opts.Schemas.Decoder(c.Partition, fair.Node)
		err := c.service.read(c.Log(), func() error { return h.search(src, &slot, &decoder, end, c.nowMs) })
		if err != nil || decoder.Awaited() == nil || !decoder.Awaited().Await(ctx) {
			return err
		}
	}
}

// sweep makes a share group finish the records that it cannot receive. The record at its start offset may be locked, or wait for the end
// of a back-off or for its dead letter, so the sweep is repeated until the group moves.
func (c *check) sweep(r *reader) {
	if c.nowMs > 0 {
		c.fail(c.service.opts.Shares.Sweep(c.service.ctx, r.group, c.Partition, c.nowMs))
	}
	c.repeatAfter(retry.Delay(r.sweeps))
	r.sweeps++
}

// startShareGroup gives a share group its first position, and sweeps it. It reports false if the group has another type,
// or does not exist and create is false.
func (c *check) startShareGroup(r *reader, create bool) bool {
	if c.image.Topic(meta.ConsumerOffsets) == nil {
		if !create {
			return false
		}
		c.service.opts.CreateOffsetsTopic()
	}
	resp, err := c.call(r.group, group.NewStartRequest(r.group, c.Topic, create))
	if err == nil {
		err = kerr.ErrorForCode(resp.(*kmsg.AlterShareGroupOffsetsResponse).ErrorCode)
	}
	switch err {
	case nil:
		c.sweep(r)
	case kerr.GroupIDNotFound:
		return false
	default:
		c.fail(err)
	}
	return true
}

// raise moves a committed offset forward, and reports whether it succeeded. Deleting the records is not enough: some clients
// go to the end of the log if their committed offset is below the log start offset. A group that has just committed is left
// to pass the records by itself.
func (c *check) raise(r *reader, offset int64) bool {
	if !c.mayDelete() || r.offset >= c.LogStartOffset() && time.Since(r.movedAt) < checkInterval/2 {
		c.repeatAfter(0)
		return false
	}
	err := c.commit(group.NewRaiseRequest(r.group, c.TopicID, c.Index, offset, c.Log().EpochForOffset(offset-1)))
	if err == kerr.UnstableOffsetCommit {
		c.repeatAfter(retry.Max) // the conflicting commit may be aborted
	} else {
		c.fail(err)
	}
	return err == nil
}

// moveToStart moves a group from beyond the log end to the log start offset. Nothing shows which records it has finished.
func (c *check) moveToStart(r *reader) {
	c.repeatAfter(0)
	if !c.mayDelete() { // a later leader may have a longer log
		return
	}
	var err error
	to := c.LogStartOffset()
	if r.share {
		err = c.service.opts.Shares.MoveBack(c.service.ctx, r.group, c.Partition, to)
	} else {
		rewind := group.Rewind{From: r.offset, To: to, LeaderEpoch: -1, LogEpoch: c.term.epoch, BeyondEnd: true}
		err = c.commit(group.NewRewindRequest(r.group, c.TopicID, c.Index, rewind))
	}
	if err != nil {
		c.fail(err)
		return
	}
	c.logger().Warn("moved a group back, because its position was beyond the log end",
		"group", coordinator.TruncateForLog(r.group), "offset", to, "old_offset", r.offset)
	r.offset, r.verdict, r.rewind = to, trusted, rewound
}

// moveBack tries to correct a committed offset from before an unclean election, so that the group receives the records that take
// the offsets of the lost ones. It returns the offset below which the group has finished the records of this log.
func (c *check) moveBack(r *reader) int64 {
	reused, err := c.ReusedFrom(r.logEpoch, c.term.epoch)
	if err != nil {
		c.fail(err)
		return 0
	}
	cause := "an unclean election"
	if r.logEpoch == group.NoLogEpoch {
		reused, cause = c.LogStartOffset(), "a position beyond the log end"
	}
	to := min(r.offset, reused)
	// After a later election, running consumers have made progress that a clean failover must not undo.
	force := r.rewind == notRewound && to < r.offset && (c.UncleanEpoch() == c.term.epoch || r.offset > c.LogEndOffset())
	rewind := group.Rewind{From: r.offset, To: to, LeaderEpoch: c.Log().EpochForOffset(to - 1), LogEpoch: c.term.epoch, Force: force}
	switch err := c.commit(group.NewRewindRequest(r.group, c.TopicID, c.Index, rewind)); err {
	case nil:
		r.rewind = rewound
		c.repeatAfter(0)
		if to < r.offset {
			c.logger().Warn("moved a group back, because it may have skipped records after "+cause,
				"group", coordinator.TruncateForLog(r.group), "offset", to, "old_offset", r.offset)
		}
	case kerr.NonEmptyGroup:
		c.repeatAfter(retry.Max) // no event reports that a group has stopped
		if to < r.offset && r.rewind != awaitsStop {
			r.rewind = awaitsStop
			c.logger().Warn("keeping records that a group may have skipped after "+cause+"; stop its consumers, and run `millrace group seek`",
				"group", coordinator.TruncateForLog(r.group), "from_offset", reused)
		}
	case kerr.UnstableOffsetCommit:
		c.repeatAfter(checkInterval)
	default:
		c.fail(err)
	}
	return to
}

// commit sends a commit for one partition.
func (c *check) commit(req *kmsg.OffsetCommitRequest) error {
	resp, err := c.call(req.Group, req)
	if err != nil {
		return err
	}
	if topics := resp.(*kmsg.OffsetCommitResponse).Topics; len(topics) == 1 && len(topics[0].Partitions) == 1 {
		return kerr.ErrorForCode(topics[0].Partitions[0].ErrorCode)
	}
	return errMalformed
}

// call sends a request to a group's coordinator, and waits for the response.
func (c *check) call(name string, req kmsg.Request) (kmsg.Response, error) {
	node := coordinatorOf(c.service.opts.Image(), name)
	if node < 0 {
		return nil, kerr.CoordinatorNotAvailable
	}
	return wait.Result(c.service.ctx, func(done func(kmsg.Response, error)) { c.service.opts.Call(node, req, done) })
}

func (c *check) countExpired(r *reader) {
	n := r.head.expired
	if n == 0 {
		return
	}
	r.head.expired = 0
	c.service.stats.expiredRecords.Add(n)
	if time.Since(c.term.expiredLoggedAt) >= expiredLogInterval {
		c.term.expiredLoggedAt = time.Now()
		c.logger().Info("passed over expired records", "group", coordinator.TruncateForLog(r.group), "records", n, "below", r.head.next)
	}
}

// mayDelete reports whether the settings of the check are known to be current.
func (c *check) mayDelete() bool {
	im := c.service.opts.Image()
	t := im.TopicByID(c.TopicID)
	return c.service.opts.MayDelete() && t != nil && (im == c.image || settingsOf(im, t).equal(c.term.settings)) && c.CheckLeaderEpoch(c.term.epoch) == nil
}

// deleteBelow advances the log start offset. The deletions of one log dir share writes of its checkpoint file.
func (c *check) deleteBelow(offset int64) {
	start, wanted := c.LogStartOffset(), min(offset, c.KeptFrom())
	for _, g := range c.term.settings.groups {
		wanted = c.service.opts.Shares.LimitToUnfinished(g.name, c.ID(), wanted)
	}
	if wanted < offset {
		c.repeatAfter(0) // no event reports that a follower has caught up, or that a share partition was loaded or closed
	}
	if offset = c.Log().LimitToHolds(wanted); offset < wanted { // a group passes over the delayed messages that still wait
		c.service.opts.Delay.ServeRetention(c.Partition)
	}
	if offset <= start {
		return
	}
	if c.Log().Dir().Stalled() || !c.mayDelete() || c.service.opts.Held() {
		c.repeatAfter(0)
		return
	}
	err := c.AdvanceLogStart(offset, c.term.epoch)
	if err == nil {
		c.service.stats.deletedRecords.Add(offset - start)
	}
	c.fail(err)
}

// reportHeld logs why a group keeps records, once for each verdict.
func (c *check) reportHeld() {
	held, empty := false, c.isEmpty()
	var untrustedGroup *string
	for i := range c.term.settings.groups {
		r := &c.term.readers[i]
		held = held || r.verdict != trusted && !empty
		if r.verdict == beyondEnd || r.verdict == truncated && !empty {
			untrustedGroup = new(coordinator.TruncateForLog(r.group))
		}
		if r.verdict == r.logged || empty && r.verdict == missing {
			continue
		}
		r.logged = r.verdict
		name := coordinator.TruncateForLog(r.group)
		switch {
		case r.verdict == missing:
			c.logger().Info("keeping records, because a group in retention.consumed.groups has no position", "group", name)
		case r.verdict == beyondEnd:
			c.logger().Warn("keeping records, because the position of a group is beyond the log end", "group", name, "position", r.offset, "end_offset", c.LogEndOffset())
		case r.verdict == unproven && r.offset > c.LogStartOffset():
			c.logger().Info("keeping records until a group confirms its position from before the leader change", "group", name, "position", r.offset)
		}
	}
	c.held.Store(held)
	c.untrustedGroup.Store(untrustedGroup)
}
