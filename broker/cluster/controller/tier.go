package controller

import (
	"context"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"

	"millrace/broker/base/config"
	"millrace/broker/feature/tier/state"
	"millrace/broker/meta"
	"millrace/net/fair"
)

// ChangeTier commits a change of the state of tiered storage.
func (c *Controller) ChangeTier(ctx context.Context, change state.Change) (err error) {
	err = errClientGone
	c.inTurnWithClaim(ctx, fair.Node, func(cl *claim) *apiError {
		var refusal error
		cl.owner = fair.Node // a restore has the topics of all users, so no share applies
		err = c.decide("change tiered storage", func(d *draft) error {
			var changes []meta.Change
			changes, refusal = state.Apply(d.im, change, &restorePlanner{mirrorPlanner: mirrorPlanner{c: c, im: d.im, claim: cl}}, c.nowMs())
			d.add(changes...)
			return nil
		})
		if err == nil {
			err = refusal
		}
		return nil
	})
	return err
}

// restorePlanner implements state.Planner.
type restorePlanner struct {
	mirrorPlanner
	hasSources bool // the plan's image has the topics that views may show
	included   int  // the number of earlier changes in that image
}

// restoredEpochMargin is above the leader epochs that a partition has had since its last backup, and that clients may remember.
const restoredEpochMargin = 1000

func (p *restorePlanner) Restore(saved state.SavedTopic, earlier []meta.Change) (_ meta.ID, _ []meta.Change, err error) {
	t := &newTopic{name: saved.Name, partitions: int32(len(saved.Partitions)), replication: saved.Replicas, origin: meta.NoBroker, overrides: saved.Overrides}
	if t.overrides == nil {
		t.overrides = map[string]string{}
	}
	_, reserved := t.overrides[config.ViewSource]
	isView := sourceName(t.overrides) != ""
	t.restored, t.hasRecords = true, !reserved
	if isView {
		t.partitions, t.replication = -1, -1
	}
	if isView && !p.hasSources || p.im.Topic(t.name) != nil {
		if p.im, err = p.im.With(earlier[p.included:]); err != nil {
			return meta.ID{}, nil, err
		}
		p.plan, p.hasSources, p.included = nil, isView, len(earlier)
	}
	if id, ok := meta.ParseID(saved.ID); ok && !id.IsReserved() && p.im.TopicByID(id) == nil && !state.HasObjects(p.im, id) {
		t.id = id
	}
	t.configSize = configSize(t.name, t.overrides)
	t.validateConfigs(p.im)
	if r := p.topics().add(t); r != nil {
		if r.message != nil && !strings.Contains(*r.message, t.name) {
			r = errorf(kerr.TypedErrorForCode(r.code), "Topic %s: %s", t.name, *r.message)
		}
		return meta.ID{}, nil, r.asError()
	}
	for _, c := range t.partitionRecords {
		if r, ok := c.(*meta.PartitionRecord); ok && !isView {
			r.LeaderEpoch = saved.LeaderEpoch + restoredEpochMargin
			r.UncleanEpoch = saved.UncleanEpoch(r.Partition)
		}
	}
	return t.id, t.records(), nil
}

// checkTierConfigs refuses a change of a topic's overrides that needs a store which the cluster lacks, or that would make tiered
// records unreadable unasked. next must be valid.
func checkTierConfigs(im *meta.Image, topic string, next map[string]string) *apiError {
	t := im.Topic(topic)
	if _, set := next[config.TierEnable]; !set && (t == nil || !state.IsTiered(t) && !state.HasObjects(im, t.ID)) {
		return nil
	}
	cfg, err := im.Config.ResolveTopic(next)
	switch was := t != nil && state.IsTiered(t); {
	case err != nil:
		return errorf(kerr.InvalidConfig, "%v", err)
	case cfg.Tier.Enabled && !was && im.Config.Store().URL == "" && state.OwnerOf(im).Number == 0:
		return errorf(kerr.InvalidConfig, "Tiered Storage functionality is disabled in the broker. Topic cannot be configured with remote log storage. "+
			"Set %s on every node.", config.StoreURL)
	case cfg.Tier.Enabled && !was && meta.IsInternal(topic) && topic != meta.AuditLog && next[config.TierEnable] != "":
		return errorf(kerr.InvalidConfig, "%s cannot be set on the internal topic %s.", config.TierEnable, topic)
	case t == nil || cfg.Tier.Enabled || cfg.Tier.DeleteOnDisable:
	case was && t.Overrides[config.TierEnable] != "", (was || cfg.Compact && !t.Config.Compact) && hasTieredRecords(im, t):
		return errorf(kerr.InvalidConfig, "It is invalid to disable remote storage without deleting remote data. If you want to keep the remote data and "+
			"turn to read only, please set `remote.storage.enable=true,remote.log.copy.disable=true`. If you want to disable remote storage and delete "+
			"all remote data, please set `remote.storage.enable=false,remote.log.delete.on.disable=true`.")
	}
	return nil
}

// checkTierDefaults is checkTierConfigs for a change of broker configs from was to now, which gives the brokers the configs next.
func checkTierDefaults(im *meta.Image, next *config.Broker, was, now map[string]string) *apiError {
	if !slices.ContainsFunc([]string{"log.remote.storage.enable", "log.cleanup.policy"}, func(name string) bool { return was[name] != now[name] }) {
		return nil
	}
	for _, t := range im.Topics() {
		if !state.IsTiered(t) || !hasTieredRecords(im, t) {
			continue
		}
		// The message names no topic, because the caller may lack the right to see it.
		if cfg, err := next.ResolveTopic(t.Overrides); err == nil && !cfg.Tier.Enabled && !cfg.Tier.DeleteOnDisable {
			return errorf(kerr.InvalidConfig, "This would turn remote storage off for topics that have tiered records; `millrace tier status` lists them. "+
				"First set `remote.storage.enable=true` on each to keep its records, or `remote.log.delete.on.disable=true` to delete them.")
		}
	}
	return nil
}

func hasTieredRecords(im *meta.Image, t *meta.Topic) bool {
	for i := range t.Partitions {
		if p := state.PointerOf(im, t.ID, int32(i)); p.Serves && p.HasRecords() {
			return true
		}
	}
	return false
}
