package definitions

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"

	"millrace/broker/base/config"
	"millrace/broker/feature/queue/selector"
	"millrace/tools/client/admin"
	"millrace/tools/client/queues"
	"millrace/tools/client/records"
)

func (p *planner) planTopics() error {
	f := p.file
	for _, name := range sorted(f.queues) {
		p.planQueue(name, f.queues[name])
	}
	for _, name := range sorted(f.groups) {
		p.planGroup(name, f.groups[name], nil, phaseGroups)
	}
	for _, name := range sorted(f.topics) {
		p.planTopic(name, f.topics[name])
	}
	return nil
}

// isChangeable reports whether a topic is missing, or can be read and is no mirror's.
func (p *planner) isChangeable(name string, line int) bool {
	switch t := p.topics[name]; {
	case t == nil:
	case t.denied != nil:
		return p.validate(line, func() error {
			return fmt.Errorf("read topic %s, which needs describe and describe-configs on it: %w", name, t.denied)
		})
	case t.mirror() != "":
		p.conflict(line, "topic %s is a copy that mirror %s writes; change it at its source", name, t.mirror())
		return false
	}
	return true
}

func (p *planner) planTopic(name string, wanted topic) {
	when, t := phaseTopics, p.topics[name]
	if wanted.values[config.ViewSource] != "" {
		when = phaseViews
	} else if isTrue(wanted.values[takesLetters]) {
		when = phaseLetterTopics
	}
	if p.IgnoreReplicas {
		wanted.replicas = 0
	}
	switch {
	case p.letters[name]:
		p.fail(wanted.line, "topic %s takes the dead letters of a queue in this file; give its configs there, as dead-letter-configs", name)
		return
	case !p.isChangeable(name, wanted.line):
		return
	case t == nil:
		p.planNewTopic(name, wanted, when)
		return
	}
	p.planTopicConfigs(name, wanted.configs, nil, when)
	if wanted.replicas != 0 && wanted.replicas != t.replicas {
		p.conflict(wanted.line, "topic %s has %d replicas, and changing that copies data; run `millrace topic alter %[1]s --replicas %[3]d`",
			name, t.replicas, wanted.replicas)
	}
	grow := func(ctx context.Context, dryRun bool) error {
		return p.manage.GrowTopic(ctx, name, int(wanted.partitions), dryRun)
	}
	switch {
	case wanted.partitions == 0 || wanted.partitions == t.partitions:
	case wanted.partitions < t.partitions:
		p.conflict(wanted.line, "topic %s has %d partitions, and partitions cannot be removed", name, t.partitions)
	case p.validate(wanted.line, func() error { return grow(p.ctx, true) }):
		p.add(Change{Action: Alter, Kind: "topic", Name: name, Line: wanted.line, phase: when,
			Details: []string{fmt.Sprintf("partitions: %d -> %d (keys move to other partitions)", t.partitions, wanted.partitions)},
			apply:   func(ctx context.Context) error { return p.manage.Retry(ctx, func() error { return grow(ctx, false) }) }})
	}
}

func assignments(values map[string]string) (all []string) {
	for _, key := range sorted(values) {
		all = append(all, key+"="+values[key])
	}
	return all
}

func (p *planner) planNewTopic(name string, wanted topic, when phase) {
	t := admin.NewTopic{Name: name, Partitions: int32(cmp.Or(wanted.partitions, admin.BrokerDefault)),
		Replicas: int16(cmp.Or(wanted.replicas, admin.BrokerDefault)), Configs: assignments(wanted.values)}
	c := Change{Action: Create, Kind: "topic", Name: name, Line: wanted.line, phase: when}
	c.apply = func(ctx context.Context) error {
		return p.manage.Retry(ctx, func() error {
			_, _, err := p.manage.CreateTopic(ctx, t, false)
			return err
		})
	}
	valid := p.validateConfigs(wanted.configs, func() error {
		checked, source := t, wanted.values[config.ViewSource]
		if p.topics[source] == nil && (p.file.topics[source].line+p.file.queues[source].line != 0 || p.letters[source]) {
			if err := p.checkNewView(wanted.values); err != nil { // the controller would miss the source
				return err
			}
			checked.Configs = nil
		}
		partitions, replicas, err := p.manage.CreateTopic(p.ctx, checked, true)
		if source == "" {
			c.Details = []string{fmt.Sprint("partitions: ", partitions), fmt.Sprint("replicas: ", replicas)}
		}
		return err
	})
	for _, key := range sorted(wanted.values) {
		c.Details = append(c.Details, key+": "+admin.Scope{Topic: name}.WithUnit(key, wanted.values[key]))
	}
	if valid {
		p.add(c)
	}
}

func (p *planner) checkNewView(values map[string]string) error {
	if others := sorted(without(values, map[string]string{config.ViewSource: "", config.ViewFilter: ""})); len(others) > 0 {
		return fmt.Errorf("a view has no storage and no features of its own; set %s on its source", others[0])
	}
	if p.file.topics[values[config.ViewSource]].values[config.ViewSource] != "" {
		return errors.New(config.ViewSource + " cannot be a view")
	}
	if filter := values[config.ViewFilter]; filter != "" {
		_, err := selector.Parse(filter)
		return err
	}
	return nil
}

// planTopicConfigs leaves the keys of reserved as they are. If the topic is missing, an earlier change creates it with those.
func (p *planner) planTopicConfigs(name string, wanted configs, reserved map[string]string, when phase) {
	t, scope := cmp.Or(p.topics[name], &storedTopic{}), admin.Scope{Topic: name}
	changes := configChanges(scope, without(t.own, reserved), wanted.values, p.Prune)
	valid := len(changes) > 0 && p.validateConfigs(wanted, func() error {
		if p.topics[name] != nil {
			return p.manage.AlterConfigs(p.ctx, scope, changes, true)
		}
		all := maps.Clone(reserved)
		maps.DeleteFunc(all, func(_, value string) bool { return value == "" })
		maps.Copy(all, wanted.values)
		_, _, err := p.manage.CreateTopic(p.ctx, admin.NewTopic{Name: name, Partitions: 1, Replicas: admin.BrokerDefault, Configs: assignments(all)}, true)
		return err
	})
	if !valid {
		return
	}
	changes = p.safePart(admin.Alteration{Scope: scope, Changes: changes}, wanted.line, func(some []admin.ConfigChange) []Loss {
		return p.topicLosses(name, some)
	})
	if len(changes) == 0 {
		return
	}
	c := p.alteration(scope, t.own, changes, wanted.line, when)
	c.Losses = p.obstacles(p.topicLosses(name, changes))
	p.add(c)
}

func (p *planner) planQueue(name string, q queue) {
	letterTopic := p.letterTopic(name)
	if !p.isChangeable(name, q.line) || !p.isChangeable(letterTopic, q.line) {
		return
	}
	if p.IgnoreReplicas {
		q.settings = without(q.settings, map[string]string{"replicas": ""})
	}
	c := Change{Kind: "queue", Name: name, Line: q.line, phase: phaseQueues}
	_, exists := queues.SettingsOf(name, cmp.Or(p.topics[name], &storedTopic{}).own, p.groups[name].own)
	plan := p.planNewQueue
	if exists {
		plan = p.planQueueSettings
	}
	var ruledOut error
	valid := p.validate(q.line, func() error {
		err := plan(&c, q)
		if _, refused := errors.AsType[*queues.Refusal](err); refused && p.topics[name] != nil {
			ruledOut, err = err, nil
		}
		return err
	})
	if ruledOut != nil {
		p.conflict(q.line, "queue %s: %v", name, ruledOut)
	}
	if !valid || ruledOut != nil {
		return
	}
	if c.Action != "" {
		p.add(c)
	}
	if !exists && p.Unattended && len(c.Losses) > 0 {
		return
	}
	layout := q.over(queues.DefaultSettings()).Layout(name, letterTopic)
	p.planTopicConfigs(name, q.topic, layout.Topic, phaseQueues)
	p.planGroup(name, q.group, layout.Group, phaseQueues)
	if p.topics[letterTopic] != nil || !exists {
		p.planTopicConfigs(letterTopic, q.letters, layout.Letters, phaseQueues)
	} else {
		p.conflict(q.line, "queue %s lacks its dead-letter topic; run `millrace queue alter %[1]s --repair`", name)
	}
}

func (p *planner) planNewQueue(c *Change, q queue) error {
	name, settings := c.Name, q.over(queues.DefaultSettings())
	c.Action, c.Details, c.Losses = Create, nil, nil
	for _, key := range sorted(q.settings) {
		c.Details = append(c.Details, key+": "+q.settings[key])
	}
	o := queues.CreateOptions{DryRun: true, Approve: p.reviewFilter(c)}
	_, err := queues.Create(p.ctx, p.client, name, settings, o)
	// A client that starts early creates the topic by using it.
	if r, ok := errors.AsType[*queues.Refusal](err); ok && r.Code == queues.NotAdopted && p.topics[name] != nil {
		o.Adopt = true
		if n := p.count(name, records.Latest); n != 0 {
			c.Losses = append(c.Losses, fmt.Sprintf("the %s of topic %s become jobs, which are deleted when they are finished", recordsText(n), name))
		}
		_, err = queues.Create(p.ctx, p.client, name, settings, o)
	}
	c.apply = func(ctx context.Context) error {
		_, err := queues.Create(ctx, p.client, name, settings, queues.CreateOptions{Adopt: o.Adopt})
		return err
	}
	return err
}

// planQueueSettings leaves the action of c empty if the queue has the wanted settings.
func (p *planner) planQueueSettings(c *Change, q queue) error {
	name, t := c.Name, p.topics[c.Name]
	change := func(s *queues.Settings) error {
		if p.Prune {
			*s = queues.DefaultSettings()
		}
		*s = q.over(*s)
		return nil
	}
	c.apply = func(ctx context.Context) error {
		_, err := queues.Alter(ctx, p.client, name, change, queues.AlterOptions{})
		return err
	}
	old, _ := queues.SettingsOf(name, t.own, p.groups[name].own)
	old.Partitions, old.Replicas = t.partitions, t.replicas
	next := old
	_ = change(&next)
	next.Partitions, next.Replicas = cmp.Or(next.Partitions, old.Partitions), cmp.Or(next.Replicas, old.Replicas)
	if next == old {
		return nil
	}
	c.Details, c.Losses = nil, nil
	review := func(alterations ...admin.Alteration) error {
		for _, a := range alterations {
			if a.Scope.Group != "" {
				c.Losses = append(c.Losses, p.obstacles(p.groupLosses(a.Scope.Group, a.Changes))...)
			} else {
				c.Losses = append(c.Losses, p.obstacles(p.topicLosses(a.Scope.Topic, a.Changes))...)
			}
		}
		return nil
	}
	a, err := queues.Alter(p.ctx, p.client, name, change, queues.AlterOptions{DryRun: true, Approve: p.reviewFilter(c), Review: review})
	for _, d := range a.Changes {
		c.Action, c.Details = Alter, append(c.Details, fmt.Sprintf("%s: %s -> %s", d.Setting, d.Old, d.New))
	}
	return err
}
