package cluster

import (
	"maps"
	"slices"
	"sync"

	"millrace/net/wait"
	"millrace/replication/election"
)

// proposalQueue holds the latest unsent proposal of each partition.
type proposalQueue struct {
	ready   chan struct{}
	mu      sync.Mutex
	pending map[election.PartitionID]election.Proposal
}

// Propose asks the controller to change an ISR. It does not block, and keeps p.ISR. The leader learns the outcome from
// the metadata, and must repeat a proposal that has none.
func (c *Client) Propose(p election.Proposal) {
	q := &c.proposals
	q.mu.Lock()
	if q.pending == nil {
		q.pending = map[election.PartitionID]election.Proposal{}
	}
	q.pending[p.Partition] = p
	q.mu.Unlock()
	wait.Wake(q.ready)
}

func (q *proposalQueue) take() []election.Proposal {
	q.mu.Lock()
	pending := q.pending
	q.pending = nil
	q.mu.Unlock()
	return slices.Collect(maps.Values(pending))
}

// sendProposals sends one request at a time. The proposals that come meanwhile share the next.
func (c *Client) sendProposals() {
	for wait.Receive(c.ctx.Done(), c.proposals.ready) {
		for batch := range slices.Chunk(c.proposals.take(), maxBatchItems) {
			if _, err := c.call(c.ctx, &alterRequest{convertAll(batch, newProposal)}); err != nil && c.ctx.Err() == nil {
				c.log.Warn("the controller refused ISR changes", "count", len(batch), "err", err)
			}
		}
	}
}
