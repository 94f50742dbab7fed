package definitions

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"

	"millrace/broker/base/config"
	"millrace/tools/client/admin"
	"millrace/tools/client/queues"
)

// configChanges returns what gives the configs own the wanted values. prune also removes the others.
func configChanges(scope admin.Scope, own, wanted map[string]string, prune bool) (changes []admin.ConfigChange) {
	parsed := func(key, text string) string { // a broker shows a value in its own spelling
		value, _ := scope.Option(key).Parse(text)
		return fmt.Sprintf("%#v", value)
	}
	for _, key := range sorted(wanted) {
		if old, set := own[key]; !set || parsed(key, old) != parsed(key, wanted[key]) {
			changes = append(changes, admin.ConfigChange{Name: key, Value: new(wanted[key])})
		}
	}
	for _, key := range sorted(without(own, wanted)) {
		if prune {
			changes = append(changes, admin.ConfigChange{Name: key})
		}
	}
	return changes
}

// alteration returns the Change for some changes of configs, which the caller validates.
func (p *planner) alteration(scope admin.Scope, own map[string]string, changes []admin.ConfigChange, line int, when phase) Change {
	c := Change{Action: Alter, Kind: "cluster", Name: scope.Topic + scope.Group, Line: line, phase: when}
	if c.Name != "" {
		c.Kind, _, _ = strings.Cut(scope.String(), " ")
	}
	for _, change := range changes {
		old, next := "default", "default"
		if value, set := own[change.Name]; set {
			old = scope.WithUnit(change.Name, value)
		}
		if change.Value != nil {
			next = scope.WithUnit(change.Name, *change.Value)
		}
		c.Details = append(c.Details, fmt.Sprintf("%s: %s -> %s", change.Name, old, next))
	}
	c.apply = func(ctx context.Context) error {
		return p.manage.Retry(ctx, func() error { return p.manage.AlterConfigs(ctx, scope, changes, false) })
	}
	return c
}

func (p *planner) planCluster() error {
	wanted, scope := p.file.cluster, admin.Scope{}
	changes := configChanges(scope, p.cluster.own, wanted.values, p.Prune && p.file.has("cluster"))
	// A new cluster sets these itself, and their defaults may be less safe.
	changes = slices.DeleteFunc(changes, func(c admin.ConfigChange) bool {
		return c.Value == nil && (c.Name == "log.durability" || c.Name == minInSyncConfig)
	})
	if len(changes) == 0 || !p.validateConfigs(wanted, func() error { return p.manage.AlterConfigs(p.ctx, scope, changes, true) }) {
		return nil
	}
	changes = p.safePart(admin.Alteration{Scope: scope, Changes: changes}, wanted.line, func(some []admin.ConfigChange) []Loss {
		losses, _ := p.brokerLosses(scope, some)
		return losses
	})
	if len(changes) == 0 {
		return nil
	}
	c := p.alteration(scope, p.cluster.own, changes, wanted.line, phaseCluster)
	losses, next := p.brokerLosses(scope, changes)
	if c.Losses = p.obstacles(losses); !p.Unattended || len(c.Losses) == 0 {
		p.defaults = &next
	}
	p.add(c)
	return nil
}

// planGroup leaves the keys of reserved as they are.
func (p *planner) planGroup(name string, wanted configs, reserved map[string]string, when phase) {
	g, scope := p.groups[name], admin.Scope{Group: name}
	changes := configChanges(scope, without(g.own, reserved), wanted.values, p.Prune)
	if len(changes) == 0 && g.denied == nil {
		return
	}
	c := p.alteration(scope, g.own, changes, wanted.line, when)
	valid := p.validateConfigs(wanted, func() error {
		if g.denied != nil {
			return fmt.Errorf("read group %s: %w", name, g.denied)
		}
		err := p.manage.AlterConfigs(p.ctx, scope, changes, true)
		// The controller refuses a dead-letter topic that an earlier change has yet to prepare. It has checked the rights by then.
		if errors.Is(err, kerr.InvalidConfig) && p.preparesLetters(cmp.Or(wanted.values[letterTopicConfig], g.own[letterTopicConfig])) {
			others := slices.DeleteFunc(slices.Clone(changes), func(c admin.ConfigChange) bool { return strings.HasPrefix(c.Name, "errors.deadletterqueue.") })
			err = p.manage.AlterConfigs(p.ctx, scope, others, true)
		}
		if err != nil {
			return err
		}
		return p.reviewFilter(&c).AskForChanges(p.ctx, p.client, scope, changes)
	})
	if valid {
		c.Losses = append(c.Losses, p.obstacles(p.groupLosses(name, changes))...)
		p.add(c)
	}
}

// preparesLetters reports whether the file makes a topic fit for dead letters.
func (p *planner) preparesLetters(name string) bool {
	f := p.file
	takes := cmp.Or(f.topics[name].values[takesLetters], f.queues[name].topic.values[takesLetters])
	automatic := f.topics[name].line+f.queues[name].line == 0 && isTrue(f.cluster.values[createsLetters])
	return strings.HasPrefix(name, p.prefix) && (p.letters[name] || isTrue(takes) || automatic)
}

// reviewFilter adds what a new filter excludes to the losses of c.
func (p *planner) reviewFilter(c *Change) queues.FilterApproval {
	return func(r queues.FilterReview) error {
		if len(r.Mistakes) > 0 && !p.Force {
			if !p.addsSchemas {
				return fmt.Errorf("%s does not fit the schemas, and needs --force. %s", config.ShareFilter, r.Objection())
			}
			c.Losses = append(c.Losses, "the filter may exclude all jobs unless the file's new schemas fit it: "+strings.Join(r.Mistakes, "; "))
		}
		if loss := r.Loss(); loss != "" {
			c.Losses = append(c.Losses, "the filter would "+loss)
		}
		return nil
	}
}
