package tier

import (
	"context"
	"errors"
	"strings"

	"millrace/broker/base/config"
	"millrace/broker/cluster"
	"millrace/broker/cluster/controller"
	"millrace/broker/feature/tier/state"
	"millrace/broker/feature/tier/tierconfig"
	"millrace/broker/meta"
	"millrace/net/fair"
	"millrace/net/wire"
)

// Operation is the number of a state.Change between nodes.
const Operation = 18

const operationName = "change tiered storage"

// Sender returns the function with which a broker has the controller commit a change.
func Sender(client *cluster.Client) func(context.Context, state.Change) error {
	return func(ctx context.Context, change state.Change) error {
		_, err := cluster.SendChange(ctx, client, Operation, operationName, change)
		return err
	}
}

// Commit is the controller's end of Sender. A restore has the topics of all users, so no user's share applies.
func Commit(ctx context.Context, c *controller.Controller, change state.Change) error {
	return c.Commit(ctx, operationName, fair.Node, func(p *controller.Planner) ([]meta.Change, error) {
		return state.Apply(p.Image(), change, &restorePlanner{Planner: p}, p.NowMs())
	})
}

// restorePlanner implements state.Planner.
type restorePlanner struct {
	*controller.Planner
	hasSources bool // the plan's image has the topics that views may show
	included   int  // the number of earlier changes in that image
}

// restoredEpochMargin is above the leader epochs that a partition has had since its last backup, and that clients may remember.
const restoredEpochMargin = 1000

func (p *restorePlanner) Restore(saved state.SavedTopic, earlier []meta.Change) (meta.ID, []meta.Change, error) {
	isView := strings.TrimSpace(saved.Overrides[config.ViewSource]) != ""
	if isView && !p.hasSources || p.Image().Topic(saved.Name) != nil {
		if err := p.Include(earlier[p.included:]); err != nil {
			return meta.ID{}, nil, err
		}
		p.hasSources, p.included = isView, len(earlier)
	}
	id, ok := meta.ParseID(saved.ID)
	if !ok || id.IsReserved() || p.Image().TopicByID(id) != nil || state.HasObjects(p.Image(), id) {
		id = meta.ID{}
	}
	id, changes, err := p.Import(saved.Name, id, int32(len(saved.Partitions)), saved.Replicas, saved.Overrides)
	if refusal, ok := errors.AsType[*wire.Error](err); ok && !strings.Contains(refusal.Message, saved.Name) {
		refusal.Message = "Topic " + saved.Name + ": " + refusal.Message
	}
	for _, c := range changes {
		if r, ok := c.(*meta.PartitionRecord); ok {
			r.LeaderEpoch = saved.LeaderEpoch + restoredEpochMargin
			r.UncleanEpoch = saved.UncleanEpoch(r.Partition)
		}
	}
	return id, changes, err
}

// AddRules makes the controller check the configs of tiered storage.
func AddRules(r *controller.Rules) {
	r.Validate = append(r.Validate, checkTierConfigs)
	r.Broker = append(r.Broker, checkTierDefaults)
}

// checkTierConfigs refuses a change of a topic's overrides that needs a store which the cluster lacks, or that would make tiered
// records unreadable unasked.
func checkTierConfigs(c *controller.ConfigChange) error {
	im, topic, next := c.Image, c.Name, c.Next
	t := im.Topic(topic)
	if _, set := next[config.RemoteStorageEnable]; !set && (t == nil || !state.IsTiered(t) && !state.HasObjects(im, t.ID)) {
		return nil
	}
	cfg, err := im.Config.ResolveTopic(next)
	switch was := t != nil && state.IsTiered(t); {
	case err != nil:
		return controller.InvalidConfig("%v", err)
	case cfg.RemoteStorage && !was && tierconfig.StoreOf(im.Config).URL == "" && state.OwnerOf(im).Number == 0:
		return controller.InvalidConfig("Tiered Storage functionality is disabled in the broker. "+
			"Topic cannot be configured with remote log storage. Set %s on every node.", tierconfig.StoreURL)
	case cfg.RemoteStorage && !was && meta.IsInternal(topic) && topic != meta.AuditLog && next[config.RemoteStorageEnable] != "":
		return controller.InvalidConfig("%s cannot be set on the internal topic %s.", config.RemoteStorageEnable, topic)
	case t == nil || cfg.RemoteStorage || tierconfig.Of(cfg).DeleteOnDisable:
	case was && t.Overrides[config.RemoteStorageEnable] != "", (was || cfg.Compact && !t.Config.Compact) && hasTieredRecords(im, t):
		return controller.InvalidConfig("It is invalid to disable remote storage without deleting remote data. " +
			"If you want to keep the remote data and turn to read only, please set " +
			"`remote.storage.enable=true,remote.log.copy.disable=true`. If you want to disable remote storage and delete " +
			"all remote data, please set `remote.storage.enable=false,remote.log.delete.on.disable=true`.")
	}
	return nil
}

// checkTierDefaults is checkTierConfigs for a change of broker configs, which gives the brokers the configs next.
func checkTierDefaults(c *controller.ConfigChange, next *config.Broker) error {
	im, changes := c.Image, func(name string) bool { return c.Was[name] != c.Next[name] }
	if !changes("log.remote.storage.enable") && !changes("log.cleanup.policy") {
		return nil
	}
	for _, t := range im.Topics() {
		if !state.IsTiered(t) || !hasTieredRecords(im, t) {
			continue
		}
		// The message names no topic, because the caller may lack the right to see it.
		if cfg, err := next.ResolveTopic(t.Overrides); err == nil && !cfg.RemoteStorage && !tierconfig.Of(cfg).DeleteOnDisable {
			return controller.InvalidConfig("This would turn remote storage off for topics that have tiered records; " +
				"`millrace tier status` lists them. First set `remote.storage.enable=true` on each to keep its records, " +
				"or `remote.log.delete.on.disable=true` to delete them.")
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
