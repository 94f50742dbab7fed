package group

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/net/fair"
)

// This file applies a Copy (copy.go), the request with which a mirror stores the positions of a source cluster's group in
// the local group of the same name. There are two situations:
//
//   - In normal operation, the mirror must not disturb local consumers. It sets and deletes positions only while the group
//     has no members, and does not lower an offset that was committed locally.
//   - A failback turns a local topic into a mirrored one again, and truncates its log. Older offsets may then refer to records
//     that are gone. The action RewindPosition moves such offsets back to the point of truncation, even if the group has
//     members. The action SetPosition may lower any offset that was stored before the failback.

// serveCopy serves an OffsetCommit that Copy.Request has built. field is the value of its copyTag, which has the mirror's
// name and the action. Each mirror counts as one user in the coordinator's limits, so the groups of its source cannot take
// all of the memory.
func (s *Service) serveCopy(req *kmsg.OffsetCommitRequest, field []byte, reply func(*kmsg.OffsetCommitResponse)) {
	cp, wellFormed := decodeCopy(field) // a malformed field is refused below, once the commit can be answered
	c := &commit{user: fair.User{Name: "mirror " + cp.Copier, Authenticated: true}, req: req, reply: reply, copy: &cp}
	sh := s.beginCommit(c)
	if sh == nil {
		return // beginCommit has replied
	}
	defer sh.Unlock()

	if !wellFormed {
		sh.endCommit(c, kerr.InvalidRequest)
		return
	}

	// Reduce c.offsets to the partitions that are to change, and create the group if they need one.
	g := sh.groups[req.Group] // may be nil, which checkCopy and selectCopied allow
	if err := sh.checkCopy(g, c); err != nil {
		sh.endCommit(c, err)
		return
	}
	if !cp.Share { // for a share group, copyStarts selects the partitions
		g.selectCopied(c)
	}
	if len(c.offsets) == 0 {
		sh.endCommit(c, nil)
		return
	}
	if g == nil {
		var err *kerr.Error
		if g, err = sh.admitCopied(c); err != nil {
			sh.endCommit(c, err)
			return
		}
	}

	// Apply the change. Each case leads to the reply.
	switch {
	case cp.Share:
		g.membership.(*shareGroup).copyStarts(c)
	case cp.Action == DeletePosition:
		g.deleteCopied(c)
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
		t := im.Source(im.TopicByID(o.topicID)) // for a view, the topic that stores its records
		fenced := t == nil || t.Config.CopiedBy != cp.Copier || t.Config.CopyEnding
		if fenced {
			c.setError(o, kerr.InvalidTopicException)
		}
		return fenced
	})
	switch {
	case cp.Share && ShareType.checkEnabled(sh.svc.opts.Image()) != nil:
		return kerr.UnsupportedVersion
	case cp.Share && c.req.Group == "":
		return kerr.InvalidGroupID
	case g == nil && cp.Action != SetPosition: // there is nothing to delete or rewind
		c.offsets = nil
	case g == nil: // admitCopied creates the group
	case g.deleting:
		return kerr.CoordinatorNotAvailable
	case cp.Share != (g.membership.kind() == ShareType): // only one of the two groups is a share group
		return kerr.InconsistentGroupProtocol
	case cp.Action != RewindPosition && !g.isUnused(): // the group has members, or clients that are about to join
		return kerr.NonEmptyGroup
	case len(g.writing) > 0:
		// Another commit is being written, and its offsets cannot be compared yet. The mirror's record would follow it in
		// the log and replace it, even with a lower offset.
		return kerr.UnstableOffsetCommit
	}
	return nil
}

// admitCopied creates the group of a Copy, if the mirror's share of the coordinator's limits allows it.
func (sh *shard) admitCopied(c *commit) (*group, *kerr.Error) {
	g, r := sh.admitGroup(c.user, c.req.Group)
	if r != nil {
		return nil, r.err
	}
	if c.copy.Share {
		g.convert(newShareGroup(g))
	}
	return g, nil
}

// selectCopied compares each offset of c with the group's committed offset. It keeps in c.offsets those that are to be
// written or deleted, and gives them the values to store. An offset that is dropped without an error is reported as a
// success. g may be nil.
func (g *group) selectCopied(c *commit) {
	cp, kept := c.copy, c.offsets[:0]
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
			// A local commit yields only to a higher offset. An offset from the mirror also yields to a lower one, unless
			// the new offset was capped at the local log. An offset from before a failback always yields.
			if !exists || local.YieldsTo(wanted) {
				kept = append(kept, o)
			}
		}
	}
	c.offsets = kept
}

// deleteCopied deletes the committed offsets of the partitions in c, and replies once the tombstones are written.
func (g *group) deleteCopied(c *commit) {
	gone := make([]topicPartition, len(c.offsets))
	for i, o := range c.offsets {
		gone[i] = o.topicPartition
	}
	g.deleteOffsets(gone, func(err *kerr.Error) { g.sh.endCommit(c, err) })
}
