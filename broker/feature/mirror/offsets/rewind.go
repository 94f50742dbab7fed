package offsets

import (
	"context"
	"slices"

	"millrace/broker/api/group"
	"millrace/broker/feature/mirror/link"
	"millrace/broker/feature/mirror/mirrors"
)

// Rewind moves the local positions that a failback has left beyond its cut back to the cut, because their groups would skip the
// source's records at those offsets. It does not ask the source, ignores the filter of groups, and returns its problems.
func (c *Copier) Rewind(ctx context.Context, l link.Link, mode Mode) []mirrors.Note {
	return c.repeat(ctx, Round{Link: l, Mode: mode}, func(a *attempt) {
		a.selectTopics()
		for _, t := range a.topics {
			if slices.ContainsFunc(t.states, wasCut) {
				a.listLocal() // the groups that were listed can be moved in any case
				a.rewind()
				return
			}
		}
	}).Problems
}

func wasCut(p link.Partition) bool { return p.CutMs != 0 && p.Cut != nil && p.Cut.Common < p.Cut.End }

func (a *attempt) rewind() {
	for id, g := range a.local {
		var beyond []group.CopiedPosition
		for _, p := range g.Positions {
			t := a.byID[p.Topic]
			if t == nil || int(p.Partition) >= len(t.states) || !wasCut(t.states[p.Partition]) {
				continue
			}
			s := t.states[p.Partition]
			cut := group.CopiedPosition{Topic: p.Topic, Partition: p.Partition, Offset: s.Cut.Common, FailbackMs: s.CutMs, CutEpoch: s.CutEpoch}
			if g.Share && p.StoredMs < s.CutMs || !g.Share && p.IsBeyond(cut) {
				beyond = append(beyond, cut)
			}
		}
		a.send(group.Copy{Group: id, Share: g.Share, Action: group.RewindPosition, Positions: beyond})
	}
	a.sent.Wait()
}
