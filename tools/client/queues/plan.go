package queues

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"millrace/broker/base/config"
	"millrace/broker/base/naming"
	"millrace/broker/feature/queue/queueconfig"
	"millrace/tools/client/admin"
)

// plan holds the changes that Create or Alter makes, in the order in which they are applied. After each of them, jobs are
// as safe as before it.
type plan struct {
	*parts
	newLetters    *admin.NewTopic
	letterChanges []admin.ConfigChange
	earlyChanges  []admin.ConfigChange // of the group
	newTopic      *admin.NewTopic
	// These two are stored together.
	topicChanges, groupChanges []admin.ConfigChange
	growTo                     int64 // partitions, or 0
}

func (p *plan) isEmpty() bool {
	return p.newLetters == nil && p.newTopic == nil && p.growTo == 0 &&
		len(p.letterChanges)+len(p.earlyChanges)+len(p.topicChanges)+len(p.groupChanges) == 0
}

func newTopicWith(name string, partitions, replicas int64, configs wanted) *admin.NewTopic {
	t := &admin.NewTopic{Name: name, Partitions: int32(cmp.Or(partitions, 1)), Replicas: int16(cmp.Or(replicas, admin.BrokerDefault))}
	for _, change := range storedConfigs(nil).changesTo(configs) {
		t.Configs = append(t.Configs, change.Name+"="+*change.Value)
	}
	return t
}

// jobBytes returns the MaxJobBytes of a topic for which none is given.
func (p *parts) jobBytes() int64 {
	limit := p.topic.number(batchBytesConfig)
	if !p.topic[batchBytesConfig].own {
		limit &^= 1<<10 - 1 // Kafka's default is 1 MiB and 12 bytes
	}
	return min(max(limit, leastJobBytes), mostJobBytes)
}

// letterSize returns the max.message.bytes that the dead-letter topic needs for jobs of jobBytes, and for the jobs that the
// queue already has. The result is empty if the topic's limit is high enough.
func (p *parts) letterSize(jobBytes int64) wanted {
	needed := deadLetterBytes(max(jobBytes, p.topic.number(batchBytesConfig)&^(1<<10-1)))
	if p.letters.number(batchBytesConfig) >= needed {
		return wanted{}
	}
	return wanted{batchBytesConfig: fmt.Sprint(needed)}
}

// restore adds the changes that give a queue with the settings s its topic's configs, its dead-letter topic and the group configs
// that all queues have. With dropLossy it also removes the configs that can lose unfinished jobs and dead letters.
func (p *plan) restore(s Settings, dropLossy bool) error {
	if err := naming.ValidateTopicName(p.letterTopic); err != nil {
		return invalidSetting("name", "the dead-letter topic would need a name of %d characters that is not valid: %v", len(p.letterTopic), err)
	}
	if p.lettersRefused != nil {
		return p.lettersRefused
	}
	if err := p.checkLetterTopic(); err != nil {
		return err
	}
	if p.letters.text(config.ViewSource) != "" {
		return refuse(QueueConflict, "topic %s cannot take the dead letters, because it is a view; delete it, or choose another name", p.letterTopic)
	}
	topic, letters := s.topicConfigs(p.topic.list(queueconfig.FeaturesConfig)), p.letterSize(s.MaxJobBytes)
	topic[consumedConfig] = strings.Join(including(p.topic.list(consumedConfig), p.name), ",")
	letters[consumedConfig] = strings.Join(including(p.letters.list(consumedConfig), RedriveGroup(p.letterTopic)), ",")
	letters[deadLettersConfig] = "true"
	if dropLossy {
		topic.dropLossy(p.name, p.topic)
		letters.dropLossy(p.letterTopic, p.letters)
	}
	if p.letters == nil {
		p.newLetters = newTopicWith(p.letterTopic, 1, cmp.Or(p.replicas, s.Replicas), letters)
	} else {
		p.letterChanges = p.letters.changesTo(letters)
	}
	if p.topic == nil {
		p.newTopic = newTopicWith(p.name, s.Partitions, s.Replicas, topic)
	} else {
		p.topicChanges = p.topic.changesTo(topic)
	}
	p.earlyChanges = p.group.changesTo(safeGroupConfigs(p.letterTopic))
	return nil
}

// dropLossy removes those of a topic's configs that can lose jobs once it has the wanted ones.
func (w wanted) dropLossy(topic string, stored storedConfigs) {
	next := stored.overrides()
	maps.Copy(next, w)
	for name := range queueconfig.LossyQueueConfigs(topic, next) {
		w[name] = ""
	}
}

// validate returns the error that apply would have, as far as the cluster can tell without changing anything.
func (p *plan) validate(ctx context.Context, client *kgo.Client) error {
	if p.newLetters != nil || len(p.earlyChanges) > 0 {
		if err := requireDeadLetters(ctx, client); err != nil {
			return err
		}
	}
	r := planRun{p, admin.New(client, retryFor), true}
	steps := []planStep{r.createTopic, r.alterTopic, r.grow, r.prepareLetters, r.validateGroup}
	return blameSetting(runSteps(ctx, steps))
}

// apply carries out a plan that has been validated.
func (p *plan) apply(ctx context.Context, client *kgo.Client) error {
	return runSteps(ctx, p.steps(client))
}

func (p *plan) steps(client *kgo.Client) []planStep {
	r := planRun{p, admin.New(client, retryFor), false}
	return []planStep{r.prepareLetters, r.prepareGroup, r.createTopic, r.storeSettings, r.grow}
}

// planStep is one change, or its validation.
type planStep func(context.Context) error

func runSteps(ctx context.Context, steps []planStep) error {
	for _, step := range steps {
		if err := step(ctx); err != nil {
			return err
		}
	}
	return nil
}

// requireDeadLetters fails if the cluster would ignore the group's dead-letter topic.
func requireDeadLetters(ctx context.Context, client *kgo.Client) error {
	if level, err := admin.FeatureLevel(ctx, client, naming.ShareFeature); err != nil || level >= 2 {
		return err
	}
	return refuse(QueueConflict, "a queue needs share groups with dead letters, but the cluster's feature %s is below 2", naming.ShareFeature)
}

// planRun sends the requests of a plan. A step for which the plan has no change does nothing.
type planRun struct {
	*plan
	manage *admin.Client
	dryRun bool
}

func (r planRun) create(ctx context.Context, t *admin.NewTopic, listedGroup string) error {
	if t == nil {
		return nil
	}
	err := r.manage.Retry(ctx, func() error {
		_, _, err := r.manage.CreateTopic(ctx, *t, r.dryRun)
		return err
	})
	return topicDenial(err, "create,read", t.Name, listedGroup)
}

// topicDenial names the right that a change of a topic lacks. Listing a group in its configs needs Read on both.
func topicDenial(err error, operation, topic, listedGroup string) error {
	if errors.Is(err, kerr.GroupAuthorizationFailed) {
		return asDenial(err, "read", "group", listedGroup)
	}
	return asDenial(err, operation, "topic", topic)
}

// rightsToChange returns the operations on a topic that changes of its configs need.
func rightsToChange(changes []admin.ConfigChange) string {
	if slices.ContainsFunc(changes, func(c admin.ConfigChange) bool { return c.Name == consumedConfig }) {
		return "alter-configs,read"
	}
	return "alter-configs"
}

func (r planRun) alter(ctx context.Context, alterations ...admin.Alteration) error {
	alterations = slices.DeleteFunc(alterations, func(a admin.Alteration) bool { return len(a.Changes) == 0 })
	if len(alterations) == 0 {
		return nil
	}
	return r.manage.Retry(ctx, func() error { return r.manage.AlterScopes(ctx, r.dryRun, alterations...) })
}

func topicAlteration(topic string, changes []admin.ConfigChange) admin.Alteration {
	return admin.Alteration{Scope: admin.Scope{Topic: topic}, Changes: changes}
}

func groupAlteration(group string, changes []admin.ConfigChange) admin.Alteration {
	return admin.Alteration{Scope: admin.Scope{Group: group}, Changes: changes}
}

func (r planRun) prepareLetters(ctx context.Context) error {
	if err := r.create(ctx, r.newLetters, RedriveGroup(r.letterTopic)); err != nil {
		return err
	}
	err := r.alter(ctx, topicAlteration(r.letterTopic, r.letterChanges))
	return topicDenial(err, rightsToChange(r.letterChanges), r.letterTopic, RedriveGroup(r.letterTopic))
}

func (r planRun) prepareGroup(ctx context.Context) error {
	return r.groupDenial(r.alter(ctx, groupAlteration(r.name, r.earlyChanges)))
}

func (r planRun) createTopic(ctx context.Context) error { return r.create(ctx, r.newTopic, r.name) }

func (r planRun) alterTopic(ctx context.Context) error {
	end := r.endOfOrder()
	err := r.alterBoth(ctx, end)
	if len(end) > 0 && errors.Is(err, kerr.GroupAuthorizationFailed) {
		return r.groupDenial(err)
	}
	return topicDenial(err, rightsToChange(r.topicChanges), r.name, r.name)
}

func (r planRun) storeSettings(ctx context.Context) error { return r.alterBoth(ctx, r.groupChanges) }

// alterBoth sends the topic's changes and some of the group's in one request. The controller checks them in their order, and
// refuses priorities together with order by key, so the change that turns one of them off comes first.
func (r planRun) alterBoth(ctx context.Context, groupChanges []admin.ConfigChange) error {
	topic, group := topicAlteration(r.name, r.topicChanges), groupAlteration(r.name, groupChanges)
	if len(r.endOfOrder()) > 0 {
		return r.alter(ctx, group, topic)
	}
	return r.alter(ctx, topic, group)
}

// endOfOrder returns the change that turns order by key off, if the plan has one.
func (p *plan) endOfOrder() []admin.ConfigChange {
	return slices.DeleteFunc(slices.Clone(p.groupChanges), func(c admin.ConfigChange) bool { return c.Name != orderedConfig || c.Value != nil })
}

func (r planRun) grow(ctx context.Context) error {
	if r.growTo == 0 {
		return nil
	}
	// checkChange has found an ordered queue empty.
	return asDenial(r.manage.GrowTopic(ctx, r.name, int(r.growTo), r.dryRun, naming.CheckedTag), "alter", "topic", r.name)
}

// validateGroup checks both changes of the group's configs as one.
func (r planRun) validateGroup(ctx context.Context) error {
	byName := map[string]admin.ConfigChange{}
	for _, change := range slices.Concat(r.earlyChanges, r.groupChanges) {
		byName[change.Name] = change
	}
	err := r.alterBoth(ctx, slices.Collect(maps.Values(byName)))
	// The controller may refuse a dead-letter topic that is not ready yet. The rights have been checked by then.
	if errors.Is(err, kerr.InvalidConfig) && (r.newLetters != nil || len(r.letterChanges) > 0) {
		for _, name := range []string{letterTopicConfig, copyRecordConfig, copyHeadersConfig, expiredConfig} {
			byName[name] = admin.ConfigChange{Name: name}
		}
		err = r.alterBoth(ctx, slices.Collect(maps.Values(byName)))
	}
	return r.groupDenial(err)
}

// groupDenial names the right that a change of the group's configs lacks.
func (p *parts) groupDenial(err error) error {
	switch {
	case errors.Is(err, kerr.ClusterAuthorizationFailed): // dead letters with content could copy any topic that the group reads
		return &Denial{"alter-configs", "cluster", "", err}
	case errors.Is(err, kerr.TopicAuthorizationFailed):
		return asDenial(err, "write,create", "topic", p.letterTopic)
	}
	return asDenial(err, "read,alter-configs", "group", p.name)
}
