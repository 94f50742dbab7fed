package group

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/net/fair"
)

// serveCopy serves a mirror's Copy.Request, given its tagged field. Each mirror counts as one user in the coordinator's limits, so
// the groups of its source cannot take all of the memory.
func (s *Service) serveCopy(req *kmsg.OffsetCommitRequest, field []byte, reply func(*kmsg.OffsetCommitResponse)) {
	m, ok := decodeCopy(field)
	c := &commit{user: fair.User{Name: "mirror " + m.Copier, Authenticated: true}, req: req, reply: reply, copy: &m}
	sh := s.beginCommit(c)
	if sh == nil {
		return
	}
	defer sh.Unlock()
	g := sh.groups[req.Group]
	err := kerr.InvalidRequest
	if ok {
		err = sh.checkCopy(g, c)
	}
	if err == nil && !m.Share {
		g.selectCopied(c)
	}
	if err == nil && g == nil && len(c.offsets) > 0 {
		g, err = sh.admitCopied(c)
	}
	switch {
	case err != nil || len(c.offsets) == 0:
		sh.endCommit(c, err)
	case m.Share:
		g.membership.(*shareGroup).copyStarts(c)
	case m.Action == DeletePosition:
		g.deleteCopied(c)
	default:
		sh.commitChecked(g, c)
	}
}

// checkCopy fails and removes the offsets of c whose topics the mirror no longer copies. It returns the error, if any, that rejects
// the remaining offsets. g may be nil.
func (sh *shard) checkCopy(g *group, c *commit) *kerr.Error {
	m, im := c.copy, sh.svc.opts.Image()
	c.offsets = slices.DeleteFunc(c.offsets, func(o commitOffset) bool {
		t := im.Source(im.TopicByID(o.topicID))
		fenced := t == nil || t.Config.CopiedBy != m.Copier || t.Config.CopyEnding
		if fenced {
			c.setError(o, kerr.InvalidTopicException)
		}
		return fenced
	})
	switch {
	case m.Share && ShareType.checkEnabled(sh.svc.opts.Image()) != nil:
		return kerr.UnsupportedVersion
	case m.Share && c.req.Group == "":
		return kerr.InvalidGroupID
	case g == nil && m.Action != SetPosition: // there is nothing to delete or rewind
		c.offsets = nil
	case g == nil: // admitCopied creates the group
	case g.deleting:
		return kerr.CoordinatorNotAvailable
	case m.Share != (g.membership.kind() == ShareType):
		return kerr.InconsistentGroupProtocol
	case m.Action != RewindPosition && !g.isUnused():
		return kerr.NonEmptyGroup
	case len(g.writing) > 0: // the later record in the log would win, whatever its offset
		return kerr.UnstableOffsetCommit
	}
	return nil
}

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

// selectCopied keeps the offsets of c that change the group, and gives them the values to store. g may be nil.
func (g *group) selectCopied(c *commit) {
	m, kept := c.copy, c.offsets[:0]
	for _, o := range c.offsets {
		stored, exists := g.committed(o.topicPartition.topic, o.topicID, o.partition)
		p := stored.position(o.partition)
		wanted := c.copiedPosition(o)
		o.copied, o.commitMs = true, m.ReadMs
		switch {
		case g != nil && g.pendingOffsets.has(o.topicPartition):
			c.setError(o, kerr.UnstableOffsetCommit)
		case m.Action == RewindPosition:
			if exists && p.IsBeyond(wanted) {
				// A rewound offset counts as a local one, and keeps the time and the metadata of its commit.
				o.copied = false
				o.commitMs, o.metadata = stored.commitMs, stored.metadata
				kept = append(kept, o)
			}
		case exists && p.isNewerThan(m.ReadMs, g.sh.svc.opts.ClusterTime().UnixMilli()):
			if m.Action == DeletePosition || !p.Equals(wanted) {
				c.setError(o, kerr.UnstableOffsetCommit)
			}
		case m.Action == DeletePosition && p.Copied:
			kept = append(kept, o)
		case m.Action == SetPosition:
			if !exists || p.YieldsTo(wanted) {
				kept = append(kept, o)
			}
		}
	}
	c.offsets = kept
}

func (g *group) deleteCopied(c *commit) {
	gone := make([]topicPartition, len(c.offsets))
	for i, o := range c.offsets {
		gone[i] = o.topicPartition
	}
	g.deleteOffsets(gone, func(err *kerr.Error) { g.sh.endCommit(c, err) })
}
