package cluster

import (
	"context"
	"fmt"
	"strings"
	"time"

	"millrace/tools/test/rig"
)

const (
	// agreementMark is what a controller logs just before it stores the first voters.
	agreementMark = "have agreed to found a cluster"
	// candidacy is a little more than the time for which controllers listen before they agree.
	candidacy = 1500 * time.Millisecond
)

// A foundingKill ends a node while its cluster is being founded. The node is started again after downtime.
type foundingKill struct {
	node int32
	// delay counts from the node's agreement if afterAgreement is set, and otherwise from its start.
	afterAgreement  bool
	delay, downtime time.Duration
}

func (k foundingKill) String() string {
	event := "start"
	if k.afterAgreement {
		event = "agreement"
	}
	return fmt.Sprintf("kill: node %d, %v after its %s, for %v", k.node, k.delay, event, k.downtime)
}

// drawFounding returns kills of one voter and of about half of the other nodes. Most voters are hit in the few
// milliseconds between their agreement and the first commit.
func (g *generator) drawFounding() (kills []foundingKill) {
	t := g.schedule.topology
	certain := 1 + g.Int32N(t.voters)
	for _, id := range t.all() {
		if id != certain && g.oneIn(2) {
			continue
		}
		k := foundingKill{node: id, delay: g.between(0, candidacy), downtime: g.between(0, candidacy)}
		if id <= t.voters && !g.oneIn(4) {
			k.afterAgreement, k.delay = true, time.Duration(g.IntN(oneOf(g, 5, 50, 500)))*time.Millisecond
		}
		kills = append(kills, k)
	}
	return kills
}

// disturbFounding carries out the kills on nodes that have just been started.
func (c *cluster) disturbFounding(ctx context.Context) error {
	return rig.Together(c.founding, func(k foundingKill) error {
		n := c.node(k.node)
		if k.afterAgreement {
			if err := n.awaitAgreement(ctx); err != nil {
				return err
			}
		}
		if err := rig.Sleep(ctx, k.delay); err != nil {
			return err
		}
		if err := n.kill(); err != nil {
			return err
		}
		c.timeline.Print("founding: ", k)
		if err := rig.Sleep(ctx, k.downtime); err != nil {
			return err
		}
		return n.start()
	})
}

// awaitAgreement looks more often than rig.Eventually does, because the founding is over soon afterwards.
func (n *node) awaitAgreement(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, rig.Patience)
	defer cancel()
	for rig.Sleep(ctx, time.Millisecond) == nil {
		n.mu.Lock()
		output := n.process.Output()
		n.mu.Unlock()
		if strings.Contains(output, agreementMark) {
			return nil
		}
	}
	return fmt.Errorf("node %d has not agreed to found the cluster: %w", n.id, context.Cause(ctx))
}
