package mirror

import (
	"context"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"millrace/broker/base/extension"
	"millrace/broker/feature/mirror/link"
	"millrace/broker/feature/mirror/mirrors"
	"millrace/net/wire"
)

// command is a mirrors.Command in progress. Its problems become the obstacles of its outcome.
type command struct {
	mirrors.Command
	notes
	service *Service
	ctx     context.Context
	link    link.Link
	lease   string // the token of the link.Lease that the command holds, if any
	outcome mirrors.Outcome
}

var verbs = map[mirrors.Verb]struct {
	run      func(*command) error
	existing bool // the mirror must exist
}{
	mirrors.Create:   {(*command).create, false},
	mirrors.Alter:    {(*command).alter, true},
	mirrors.Pause:    {(*command).pause, true},
	mirrors.Resume:   {(*command).resume, true},
	mirrors.Delete:   {(*command).delete, true},
	mirrors.Promote:  {(*command).promote, true},
	mirrors.Failover: {(*command).failover, true},
	mirrors.Failback: {(*command).failback, false},
}

// answerCommand runs a command. One that has begun goes on if its client leaves.
func (s *Service) answerCommand(r *extension.Request, asked mirrors.Command) (mirrors.Outcome, error) {
	if !s.commands.TryAcquire(r.User(), 1) {
		return mirrors.Outcome{}, &wire.Error{Code: kerr.OperationNotAttempted, Message: "other mirror commands are in progress; try again"}
	}
	defer s.commands.Release(r.User(), 1)
	ctx, cancel := context.WithTimeout(s.ctx, mirrors.CommandTimeoutMs*time.Millisecond)
	defer cancel()
	c := &command{Command: asked, service: s, ctx: ctx}
	if err := c.run(r.Name); err != nil {
		return mirrors.Outcome{}, err
	}
	c.outcome.Obstacles, c.outcome.Warnings = c.Problems, c.Warnings
	if !c.DryRun && !c.blocked() {
		s.Logger.Info("mirror changed", "mirror", r.Name, "command", c.Verb, "topics", len(c.outcome.Topics), "user", r.User().String())
	}
	return c.outcome, nil
}

func (c *command) run(name string) error {
	im := c.service.Image()
	verb, known := verbs[c.Verb]
	l, exists := link.Get(im, name)
	switch {
	case !known:
		return invalid("unknown command %.20q", c.Verb)
	case verb.existing && !exists:
		return link.NotFound(name)
	}
	c.link = l
	c.link.Name = name
	return verb.run(c)
}

func invalid(format string, args ...any) error {
	return &wire.Error{Code: kerr.InvalidRequest, Message: fmt.Sprintf(format, args...)}
}

func (c *command) blocked() bool { return len(c.Problems) > 0 }

// commit sends a change of the link, unless the command has an obstacle or is a dry run.
func (c *command) commit(change link.Change) error {
	if c.blocked() || c.DryRun {
		return nil
	}
	_, err := c.service.Change(c.ctx, c.link, change)
	return err
}

func (c *command) pause() error { return c.commit(link.Change{Pause: true}) }

func (c *command) resume() error {
	if err := c.checkTopics(); err != nil {
		return err
	}
	return c.commit(link.Change{Resume: &link.Resumption{Topics: c.Topics, SkipDeleted: c.SkipDeleted}})
}

func (c *command) delete() error {
	if !c.DryRun {
		c.Warnings = c.service.thawAbandoned(c.ctx, c.link)
	}
	im := c.service.Image()
	for _, t := range c.link.TopicsIn(im, link.Copying) {
		c.outcome.Topics = append(c.outcome.Topics, mirrors.PlannedTopic{Name: t.Name, Partitions: len(t.Local(im).Partitions), Records: -1})
	}
	return c.commit(link.Change{Delete: &link.Deletion{Topics: c.DeleteTopics}})
}

// alter asks the source only if its address or credentials change, so that the throttle can be changed while it is down.
func (c *command) alter() error {
	if err := link.CheckSettings(c.link.Name, c.Settings); err != nil {
		return err
	}
	before := c.service.sourceOf(c.link)
	c.link.Settings = c.Settings
	if !before.Is(settingsOf(c.link)) {
		c.probeFromAllBrokers()
	}
	for _, t := range c.link.TopicsIn(c.service.Image(), link.Copying) {
		if !c.Settings.Topics.Matches(t.Name) {
			c.warn(t.Name, "the filter excludes the topic, but it is copied until you promote or delete it")
		}
	}
	return c.commit(link.Change{Settings: &c.Settings})
}

// probeFromAllBrokers checks that every broker has the credentials and reaches the source, since any may lead a partition.
func (c *command) probeFromAllBrokers() {
	q := nodeQuery{Probe: &probe{c.link.Settings.Source, c.link.Settings.ConfigFile, c.link.SourceClusterID}}
	c.service.askBrokers(c.ctx, c.link.Name, q, func(broker int32, _ nodeAnswer, err error) {
		if err != nil {
			c.problem("", "node %d cannot use the source: %v", broker, err)
		}
	})
}
