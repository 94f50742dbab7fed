package controller

import (
	"context"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/broker/meta"
)

// askLevelTimeout bounds the question to one voter.
const askLevelTimeout = 2 * time.Second

// AskLevel returns the highest feature level that another voter supports.
type AskLevel func(ctx context.Context, voter int32) (int16, error)

// SetAskLevel tells the controller how to ask the voters, which have no registration to state their levels in.
func (c *Controller) SetAskLevel(ask AskLevel) { c.askLevel.Store(&ask) }

// recordLevel writes down the level of a cluster that began as a single node, when another node is about to join.
func (d *draft) recordLevel() {
	if _, recorded := d.im.Features[meta.LevelFeature]; !recorded {
		d.add(&meta.FeatureLevelRecord{Name: meta.LevelFeature, Level: d.im.Level()})
	}
}

// raiseToBaseLevel must precede the other decisions of a term. This controller allows all that meta.BaseLevel does, but a broker of
// version 1.0.0 would ignore some of it, such as tiering, while the metadata records a lower level.
func (d *draft) raiseToBaseLevel() {
	if level := d.im.Level(); meta.OldestLevel <= level && level < meta.BaseLevel {
		d.add(&meta.FeatureLevelRecord{Name: meta.LevelFeature, Level: meta.BaseLevel})
	}
}

// admitLevel refuses another node's broker if its version is too old for the cluster.
func (d *draft) admitLevel(broker int32, info meta.BrokerInfo) error {
	if broker == d.im.NodeID {
		return nil
	}
	d.recordLevel()
	return meta.CheckLevel(meta.SupportedLevel(info.Features), d.im.Level())
}

// checkVoterLevels returns why the voters keep req from raising the feature level, or "". It waits for the network.
func (c *Controller) checkVoterLevels(req *kmsg.UpdateFeaturesRequest) string {
	im, ask := c.store.Image(), c.askLevel.Load()
	for _, u := range lastUpdates(req) {
		if u.Feature != meta.LevelFeature || u.MaxVersionLevel <= im.Level() {
			continue
		}
		for _, v := range im.Voters() {
			if int32(v.ID) == im.NodeID {
				continue
			}
			if ask == nil {
				return "The controller is still starting."
			}
			ctx, cancel := context.WithTimeout(c.ctx, askLevelTimeout)
			highest, err := (*ask)(ctx, int32(v.ID))
			cancel()
			if err != nil {
				return fmt.Sprintf("Controller %d did not say which versions it supports. Start it and try again.", v.ID)
			}
			if highest < u.MaxVersionLevel {
				return fmt.Sprintf("Controller %d %s", v.ID, unsupportedLevel(highest))
			}
		}
	}
	return ""
}

// reasonAgainstLevel is reasonAgainst for meta.LevelFeature. byVoters is the result of checkVoterLevels.
func reasonAgainstLevel(im *meta.Image, level int16, byVoters string) string {
	switch {
	case level < im.Level():
		return "The level cannot be lowered, because the metadata log may hold records that older versions cannot read."
	case level > meta.HighestLevel:
		return fmt.Sprintf("Local controller %d %s", im.NodeID, unsupportedLevel(meta.HighestLevel))
	}
	for _, n := range im.Brokers {
		if highest := meta.SupportedLevel(n.Features); highest < level {
			return fmt.Sprintf("Broker %d %s", n.ID, unsupportedLevel(highest))
		}
	}
	return byVoters
}

func unsupportedLevel(highest int16) string {
	return fmt.Sprintf("only supports versions up to %d. Install a newer Millrace on it, and start it.", highest)
}
