package group

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/net/fair"
)

// A mirror replicates topics from another cluster, its source, together with the positions of the groups that consume them.
// A position is a committed offset or, for a share group, a start offset. This file applies a Copy (copy.go), the request with
// which a mirror stores the positions of a source group in the local group of the same name. There are two situations:
//
//   - In normal operation, the mirror must not disturb local consumers. It sets and deletes positions only while the group
//     has no members, and does not lower an offset that was committed locally.
//   - A failback turns a local topic into a mirrored one again, and truncates its log. Older offsets may then refer to records
//     that are gone. The action RewindPosition moves such offsets back to the point of truncation, even if the group has
//     members. The action SetPosition may lower any offset that was stored before the failback.

// serveCopy serves an OffsetCommit that Copy.Request has built. field is the value of the request's tagged field copyTag,
// which has the mirror's name (Copier) and the action. The coordinator divides its memory among users. Each mirror counts as
// one user, so the groups of its source cannot take all of that memory.
func (s *Service) serveCopy(req *kmsg.OffsetCommitRequest, field []byte, reply func(*kmsg.OffsetCommitResponse)) {
	cp, wellFormed := decodeCopy(field) // a malformed field is refused below, once the commit can be answered
	c := &commit{user: fair.User{Name: "mirror " + cp.Copier, Authenticated: true}, req: req, reply: reply, copy: &cp}
	sh := s.beginCommit(c)
	if sh == nil {
		return // beginCommit has replied
	}
	defer sh.Unlock() // beginCommit has locked the shard

	if !wellFormed {
		sh.endCommit(c, kerr.InvalidRequest)
		return
	}

	// Reduce c.offsets to the partitions that are to change, and create the group if they need one.
	g := sh.groups[req.Group] // may be nil, which checkCopy and selectOffsetsToChange allow
	if err := sh.checkCopy(g, c); err != nil {
		sh.endCommit(c, err)
		return
	}
	if !cp.Share { // for a share group, copyStartOffsets selects the partitions
		g.selectOffsetsToChange(c)
	}
	if len(c.offsets) == 0 {
		sh.endCommit(c, nil)
		return
	}
	if g == nil {
		var err *kerr.Error
		if g, err = sh.createGroupForCopy(c); err != nil {
			sh.endCommit(c, err)
			return
		}
	}

	// Apply the change. Each case leads to the reply.
	switch {
	case cp.Share:
		g.membership.(*shareGroup).copyStartOffsets(c)
	case cp.Action == DeletePosition:
		g.deleteCopiedOffsets(c)
	default: // write the offsets as for an ordinary commit
		sh.commitChecked(g, c)
	}
}

// checkCopy checks the Copy in c. A partition whose topic the mirror no longer copies, or is about to make writable, gets
// an error in the response and is removed from c.offsets. The result is the error that rejects all remaining partitions, or
// nil. g is nil if the group does not exist.
func (sh *shard) checkCopy(g *group, c *commit) *kerr.Error {
	cp, im := c.copy, sh.svc.opts.Image()
	c.offsets = slices.DeleteFunc(c.offsets, func(o commitOffset) bool {
		t := im.Source(im.TopicByID(o.topicID)) // a view has no records of its own, so check the topic that it reads from
		notMirrored := t == nil || t.Config.CopiedBy != cp.Copier || t.Config.CopyEnding
		if notMirrored {
			c.setError(o, kerr.InvalidTopicException)
		}
		return notMirrored
	})
	switch {
	case cp.Share && ShareType.checkEnabled(sh.svc.opts.Image()) != nil:
		return kerr.UnsupportedVersion
	case cp.Share && c.req.Group == "":
		return kerr.InvalidGroupID
	case g == nil && cp.Action != SetPosition: // there is nothing to delete or rewind
		c.offsets = nil
	case g == nil: // createGroupForCopy creates the group
	case g.deleting:
		return kerr.CoordinatorNotAvailable
	case cp.Share != (g.membership.kind() == ShareType): // of the source group and the local group, only one is a share group
		return kerr.InconsistentGroupProtocol
	case cp.Action != RewindPosition && !g.isUnused(): // the group has members, or clients that are about to join
		return kerr.NonEmptyGroup
	case len(g.commitsInFlight) > 0:
		// Another commit is being written, and its offsets cannot be compared yet. The mirror's commit would follow it in
		// the log and replace its offsets, even with lower ones.
		return kerr.UnstableOffsetCommit
	}
	return nil
}

// createGroupForCopy creates the group of a Copy, if the mirror's share of the coordinator's limits allows it.
func (sh *shard) createGroupForCopy(c *commit) (*group, *kerr.Error) {
	g, refused := sh.admitGroup(c.user, c.req.Group)
	if refused != nil {
		return nil, refused.err
	}
	if c.copy.Share {
		g.convert(newShareGroup(g))
	}
	return g, nil
}

// selectOffsetsToChange compares each offset of c with the group's committed offset. It keeps in c.offsets those that are to be
// written or deleted, and gives them the values to store. An offset that is dropped without an error is reported as a
// success. g may be nil.
func (g *group) selectOffsetsToChange(c *commit) {
	cp := c.copy
	kept := c.offsets[:0]
	for _, o := range c.offsets {
		stored, exists := g.committed(o.topicPartition.topic, o.topicID, o.partition)
		local := stored.position(o.partition) // if no offset exists, only its Partition is set
		wanted := c.copiedPosition(o)
		o.copied, o.commitMs = true, cp.ReadMs // stored with the offset, if it is kept
		switch {
		case g != nil && g.pendingOffsets.has(o.topicPartition): // an open transaction has an offset for the partition
			c.setError(o, kerr.UnstableOffsetCommit)
		case cp.Action == RewindPosition:
			// Only an offset that refers to records removed by the failback is moved back.
			if exists && local.IsBeyond(wanted) {
				// A rewound offset counts as a local one, and keeps the time and the metadata of its commit.
				o.copied = false
				o.commitMs, o.metadata = stored.commitMs, stored.metadata
				kept = append(kept, o)
			}
		case exists && local.isNewerThan(cp.ReadMs, g.sh.svc.opts.ClusterTime().UnixMilli()):
			// This request is out of date: the stored offset comes from a later read of the source. The request fails,
			// unless it asks for exactly what is stored.
			if cp.Action == DeletePosition || !local.Equals(wanted) {
				c.setError(o, kerr.UnstableOffsetCommit)
			}
		case cp.Action == DeletePosition && local.Copied: // the mirror never deletes a local commit
			kept = append(kept, o)
		case cp.Action == SetPosition:
			// YieldsTo decides whether the new offset replaces the stored one:
			//   - An offset that was stored before a failback is always replaced.
			//   - A local commit is replaced only by a higher offset.
			//   - An offset from the mirror is also replaced by a lower one, unless the mirror has lowered the new offset
			//     because the local log does not reach the source's position yet.
			if !exists || local.YieldsTo(wanted) {
				kept = append(kept, o)
			}
		}
	}
	c.offsets = kept
}

// deleteCopiedOffsets deletes the committed offsets of the partitions in c, and replies once the tombstones are written.
func (g *group) deleteCopiedOffsets(c *commit) {
	gone := make([]topicPartition, len(c.offsets))
	for i, o := range c.offsets {
		gone[i] = o.topicPartition
	}
	g.deleteOffsets(gone, func(err *kerr.Error) { g.sh.endCommit(c, err) })
}
