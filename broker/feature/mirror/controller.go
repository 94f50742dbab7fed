package mirror

import (
	"context"
	"encoding/json"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/broker/base/config"
	"millrace/broker/cluster"
	"millrace/broker/cluster/controller"
	"millrace/broker/feature/mirror/link"
	"millrace/broker/meta"
	"millrace/net/fair"
)

// Operation is the number of a link.Change between nodes.
const Operation = 17

const operationName = "change a mirror"

// Sender returns the function with which a broker has the controller commit a change.
func Sender(client *cluster.Client) link.Sender {
	return func(ctx context.Context, l link.Link, change link.Change) (result link.Result, _ error) {
		change.Name, change.ID = l.Name, l.ID
		text, err := cluster.SendChange(ctx, client, Operation, operationName, change)
		if err == nil {
			err = json.Unmarshal(text, &result)
		}
		return result, err
	}
}

// Commit is the controller's end of Sender. A mirror counts as a user, so its source cannot take all of the cluster's partitions.
func Commit(ctx context.Context, c *controller.Controller, change link.Change, discard link.DiscardRemote) (result link.Result, err error) {
	user := fair.User{Name: "mirror " + change.Name, Authenticated: true}
	err = c.Commit(ctx, operationName, user, func(p *controller.Planner) (changes []meta.Change, refusal error) {
		changes, result, refusal = link.Apply(p.Image(), change, p, discard, p.NowMs())
		return changes, refusal
	})
	return result, err
}

// AddRules makes the controller refuse the changes that only a mirror may make.
func AddRules(r *controller.Rules) {
	r.Permit = append(r.Permit, checkManagedConfigs)
	// These two go first, because the remedy for another feature's refusal would not help.
	r.Permit = slices.Insert(r.Permit, 0, checkReadOnlyConfigs)
	r.Grow = slices.Insert(r.Grow, 0, checkGrowth)
}

func checkReadOnlyConfigs(c *controller.ConfigChange) error {
	for _, key := range []string{config.ReadOnlyTopic, config.ReadOnlyBy} {
		if _, set := c.Next[key]; set && c.Cause != controller.Copied && meta.IsInternal(c.Name) {
			return controller.InvalidConfig("%s cannot be set on the internal topic %s.", key, c.Name)
		}
	}
	return nil
}

func checkManagedConfigs(c *controller.ConfigChange) error {
	mirror := c.Was[config.CopiedByConfig]
	for _, key := range slices.Concat(slices.Sorted(maps.Keys(c.Next)), slices.Sorted(maps.Keys(c.Was))) {
		was, had := c.Was[key]
		is, has := c.Next[key]
		switch {
		case c.Cause == controller.Copied, was == is && had == has:
		case key == config.CopiedByConfig || key == config.CopyEndingConfig:
			return controller.InvalidConfig("%s is managed by the cluster. Use millrace mirror create, promote or failover.", key)
		case mirror != "" && !link.IsLocalConfig(key):
			return controller.InvalidConfig("%s is a copy in the mirror %s, which takes %.100s from the source. Change it there.",
				c.Name, mirror, key)
		}
	}
	return nil
}

func checkGrowth(_ *meta.Image, t *meta.Topic, _ *kmsg.CreatePartitionsRequest) error {
	if mirror := t.Config.CopiedBy; mirror != "" {
		return controller.Refuse(kerr.PolicyViolation, "%s is a copy in the mirror %s. Add partitions on its source.", t.Name, mirror)
	}
	return nil
}
