package cluster

import (
	"maps"
	"slices"

	"millrace/replication/election"
)

// Propose asks the controller to change an ISR. It does not block, and keeps p.ISR. The leader learns the outcome from
// the metadata, and must repeat a proposal that has none.
func (c *Client) Propose(p election.Proposal) { c.proposals.Add(p, p.Partition) }

// sendProposals sends one request at a time. The proposals that come meanwhile share the next.
func (c *Client) sendProposals(pending map[election.PartitionID]election.Proposal) {
	for batch := range slices.Chunk(slices.Collect(maps.Values(pending)), maxBatchItems) {
		if _, err := c.call(c.ctx, &alterRequest{convertAll(batch, newProposal)}); err != nil && c.ctx.Err() == nil {
			c.log.Warn("the controller refused ISR changes", "count", len(batch), "err", err)
		}
	}
}
