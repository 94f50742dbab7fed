package definitions

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/broker/base/config"
	"millrace/broker/base/naming"
	"millrace/tools/client/queues"
	"millrace/tools/client/records"
)

// names returns the topics that the file defines, omits, or needs for a view or for dead letters.
func (p *planner) names() map[string]bool {
	named := map[string]bool{}
	for name, t := range p.file.topics {
		named[name], named[t.values[config.ViewSource]] = true, true
	}
	for name := range p.file.queues {
		named[name], named[p.letterTopic(name)] = true, true
	}
	for _, g := range p.file.groups {
		named[g.values[letterTopicConfig]] = true
	}
	for name := range p.topics { // an internal one has been read if a subject has its name
		named[name] = named[name] || !naming.IsUserTopic(name) || p.file.omits("topics", name) || p.file.omits("queues", name)
	}
	for name, g := range p.groups {
		if p.file.omits("groups", name) || p.file.omits("queues", name) {
			named[g.own[letterTopicConfig]] = true
			named[name] = named[name] || p.topics[name] == nil || p.isQueue(name) // the group would be deleted with its queue
		}
	}
	return named
}

// pruneTopics deletes the topics and queues that the file does not name, and the configs of such groups.
func (p *planner) pruneTopics() error {
	f := p.file
	if !p.Prune || !f.has("topics", "queues", "groups") {
		return nil
	}
	kept := p.names()
	for name, t := range p.topics {
		if source := t.own[config.ViewSource]; source != "" && (kept[name] || !f.has("topics")) {
			kept[source] = true
		}
	}
	withQueue := map[string]bool{}
	for _, name := range sorted(p.topics) {
		// An export has a queue of another form under topics, so only both sections together show that it is unwanted.
		_, regular := p.regularQueue(name, letterPrefix(p.cluster))
		if p.isQueue(name) && !kept[name] && p.topics[name].mirror() == "" && f.has("queues") && (regular || f.has("topics")) {
			for _, topic := range p.pruneQueue(name, kept).Topics {
				withQueue[topic] = true
			}
		}
	}
	pruned := p.pruneRemains(kept, withQueue)
	for _, name := range sorted(p.topics) {
		switch t := p.topics[name]; {
		case kept[name] || withQueue[name] || p.isQueue(name) || !f.has("topics"):
		case t.mirror() != "":
			p.note("topic %s stays, because mirror %s writes it", name, t.mirror())
		case t.effective[config.ReadOnlyBy] != "":
			p.note("topic %s stays, because a mirror has taken it over and may hand it back", name)
		case isTrue(t.own[takesLetters]):
			p.note("topic %s stays, because it takes dead letters; `millrace topic delete %[1]s` deletes it", name)
		default:
			p.pruneTopic(name)
		}
	}
	for _, name := range sorted(p.groups) {
		listed := f.groups[name].line != 0 || f.omits("groups", name) || f.omits("queues", name)
		if ofQueue := f.queues[name].line != 0 || p.isQueue(name) && f.topics[name].line == 0; !listed && !ofQueue && !pruned[name] && f.has("groups") {
			p.planGroup(name, configs{line: f.sections["groups"]}, nil, phaseDeletions)
		}
	}
	return nil
}

// pruneRemains finishes the deletion of each queue whose topic is gone. A deletion removes the group's configs last, so they
// identify what is left. It adds the topics that it deletes to withQueue, and returns the groups.
func (p *planner) pruneRemains(kept, withQueue map[string]bool) map[string]bool {
	f, pruned := p.file, map[string]bool{}
	isCopy := func(topic string) bool { return p.topics[topic] != nil && p.topics[topic].mirror() != "" }
	for _, name := range sorted(p.groups) {
		letterTopic := p.groups[name].own[letterTopicConfig]
		switch {
		case !f.has("queues") || kept[name] || f.groups[name].line+f.topics[letterTopic].line != 0:
		case p.isQueue(name) || !queues.HasGroupLayout(name, letterTopic, p.groups[name].own):
		case isCopy(name) || isCopy(letterTopic):
		case p.topics[name] != nil:
			p.note("group %s has the configs of a queue, but topic %[1]s is none; `millrace queue delete %[1]s` removes them once that topic is gone", name)
		case letterTopic == letterPrefix(p.cluster)+name || f.has("topics"):
			d := p.pruneQueue(name, kept)
			pruned[name] = slices.Contains(d.Groups, name)
			for _, topic := range d.Topics {
				withQueue[topic] = true
			}
		}
	}
	return pruned
}

func (p *planner) pruneTopic(name string) {
	c := Change{Action: Delete, Kind: "topic", Name: name, Line: p.file.sections["topics"], phase: phaseDeleteViews}
	if p.topics[name].own[config.ViewSource] == "" {
		c.phase, c.Losses = phaseDeletions, []string{recordsText(p.count(name, records.Latest))}
	}
	p.needOnTopic(c.Line, name, kmsg.ACLOperationDelete)
	c.apply = func(ctx context.Context) error { return p.manage.DeleteTopicIfExists(ctx, name) }
	p.add(c)
}

// pruneQueue returns what it deletes.
func (p *planner) pruneQueue(name string, kept map[string]bool) queues.Deletion {
	c := Change{Action: Delete, Kind: "queue", Name: name, Line: p.file.sections["queues"], phase: phaseDeletions}
	var planned queues.Deletion
	valid := p.validate(c.Line, func() (err error) {
		planned, err = queues.PlanDeletion(p.ctx, p.client, name)
		if r, ok := errors.AsType[*queues.Refusal](err); ok && r.Code == queues.QueueNotFound && p.topics[name] == nil {
			return nil // the parts that are left have another use
		}
		if err != nil {
			return fmt.Errorf("delete queue %s: %w", name, err)
		}
		if slices.ContainsFunc(planned.Topics, func(topic string) bool { return kept[topic] }) || p.file.groups[name].line != 0 {
			return fmt.Errorf("queue %s would be deleted, but the file still names its group or its dead-letter topic", name)
		}
		return nil
	})
	if !valid || len(planned.Topics)+len(planned.Groups) == 0 {
		return queues.Deletion{}
	}
	for _, topic := range planned.Topics {
		p.needOnTopic(c.Line, topic, kmsg.ACLOperationDelete)
	}
	c.Details, c.Losses = planned.Kept, []string{queues.Quantity(planned.Jobs, "job")}
	if !planned.KeepsLetters() {
		c.Losses = append(c.Losses, queues.Quantity(planned.DeadLetters, "dead letter"))
	}
	c.Losses = append(c.Losses, planned.Others...)
	if p.topics[name] == nil {
		c.Details = append(c.Details, "Its topic is already deleted.")
	}
	c.apply = func(ctx context.Context) error {
		_, err := queues.Delete(ctx, p.client, name, func(d queues.Deletion) error {
			if len(d.Topics) > len(planned.Topics) { // an earlier change has removed the other user of its dead-letter topic
				return errors.New("that would now also delete its dead letters, which the plan did not show")
			}
			return nil
		})
		return err
	}
	p.add(c)
	return planned
}
