package queues

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"

	"millrace/broker/feature/queue/queueconfig"
	"millrace/tools/client/admin"
	"millrace/tools/client/display"
)

// AlterOptions are the options of Alter.
type AlterOptions struct {
	// Repair also restores the parts and the configs that every queue has, and removes the configs that can lose jobs.
	Repair bool
	DryRun bool
	// Approve may be nil. A new filter is then set without a review.
	Approve FilterApproval
	// Review, if not nil, sees the changes of configs. Its error ends the call before anything is changed.
	Review func(...admin.Alteration) error
}

// Alteration says what Alter has done.
type Alteration struct {
	Queue   string       `json:"queue"`
	Changes []Difference `json:"changes"`
	Applied bool         `json:"applied"`
}

// Alter applies change to a queue's current settings, and writes only the settings that differ. All settings but
// the partitions change in one step. With a *Refusal or a *Denial, it has changed nothing.
func Alter(ctx context.Context, client *kgo.Client, name string, change func(*Settings) error, o AlterOptions) (Alteration, error) {
	found, err := readQueue(ctx, client, name)
	if err != nil {
		return Alteration{}, err
	}
	old := found.settings()
	next := old
	if err := change(&next); err != nil {
		return Alteration{}, err
	}
	next.Filter, next.MaxJobBytes = strings.TrimSpace(next.Filter), cmp.Or(next.MaxJobBytes, leastJobBytes)
	next.Partitions, next.Replicas = cmp.Or(next.Partitions, old.Partitions), cmp.Or(next.Replicas, old.Replicas)
	if err := found.checkChange(ctx, client, old, next); err != nil {
		return Alteration{}, err
	}
	p, err := planAlteration(found, old, next, o.Repair)
	if err == nil {
		err = p.validate(ctx, client)
	}
	if err == nil && next.Filter != old.Filter {
		err = o.Approve.ask(ctx, client, name, next.Filter, name)
	}
	if err == nil && o.Review != nil {
		err = o.Review(topicAlteration(name, p.topicChanges), groupAlteration(name, slices.Concat(p.earlyChanges, p.groupChanges)),
			topicAlteration(p.letterTopic, p.letterChanges))
	}
	if err == nil && !o.DryRun {
		err = p.apply(ctx, client)
	}
	if err == nil && !o.DryRun && (p.growTo > 0 || o.Repair) {
		err = EnsureGroup(ctx, client, name, name)
	}
	result := Alteration{name, old.differences(next), err == nil && !o.DryRun}
	if next.LockMs == 0 && found.group[lockConfig].own {
		result.Changes = append(result.Changes, Difference{"lock", FieldNamed("lock").Text(old), "the cluster's default"})
	}
	return result, err
}

// AlterConfigs changes the configs of any scope after the reviews that Alter has. o.Review must not be nil.
func AlterConfigs(ctx context.Context, client *kgo.Client, manage *admin.Client, a admin.Alteration, o AlterOptions) error {
	if err := o.Approve.AskForChanges(ctx, client, a.Scope, a.Changes); err != nil {
		return err
	}
	if err := o.Review(a); err != nil {
		return err
	}
	return manage.AlterScopes(ctx, o.DryRun, a)
}

// GrowTopic adds partitions to a topic. It refuses a queue, because the order of its keys and its group need the care of Alter.
func GrowTopic(ctx context.Context, client *kgo.Client, topic string, total int, dryRun bool) error {
	settings, err := DescribeTopics(ctx, client, topic)
	if err != nil {
		return err
	}
	if settings[topic].Queue {
		return refuse(QueueConflict, "topic %s is a queue", topic).advise("use", fmt.Sprint("queue alter ", topic, " --partitions ", total))
	}
	return admin.New(client, retryFor).GrowTopic(ctx, topic, total, dryRun)
}

// FieldNamed returns the element of Fields with the given name, which must exist.
func FieldNamed(name string) Field {
	return Fields[slices.IndexFunc(Fields, func(f Field) bool { return f.Name == name })]
}

func (p *parts) checkChange(ctx context.Context, client *kgo.Client, old, next Settings) error {
	checked := next
	if next.MaxJobBytes == old.MaxJobBytes { // a queue that was made by hand may have any limit
		checked.MaxJobBytes = 0
	}
	switch err := checked.Check(); {
	case err != nil:
		return err
	case next.Replicas != old.Replicas:
		return invalidSetting("replicas", "changing them copies data").
			advise("for this topic and for "+p.letterTopic+", use", "topic alter "+p.name+" --replicas "+FieldNamed("replicas").Text(next))
	case next.Partitions < old.Partitions:
		return invalidSetting("partitions", "the queue has %d, and partitions cannot be removed", old.Partitions)
	case next.Partitions == old.Partitions || !next.Ordered:
		return nil
	}
	jobs, err := countUnfinished(ctx, client, p.name)
	if err != nil {
		return err
	}
	if jobs != 0 {
		return invalidSetting("partitions", "the queue is ordered and has %s, which later jobs with the same key could overtake in a new partition; "+
			"stop the producers, and let the workers finish first", display.Plural(int64(jobs), "job"))
	}
	// This comes second, because a job counts as unfinished until its dead letter is written.
	dead, err := p.hasLetters(ctx, client)
	if dead {
		return invalidSetting("partitions", "the queue is ordered and has dead letters, which would return to their old partition and run "+
			"at the same time as later jobs with the same key; send them back or discard them first").advise("list them with", "queue dead "+p.name)
	}
	return err
}

// hasLetters reports whether the queue has dead letters that could be sent back.
func (p *parts) hasLetters(ctx context.Context, client *kgo.Client) (bool, error) {
	if p.letters == nil && p.lettersRefused == nil {
		return false, nil
	}
	for q := (DeadLetterQuery{Topic: p.letterTopic, Selection: Source{Topic: p.name}, Limit: 1}); ; {
		page, err := DeadLetters(ctx, client, q)
		if err != nil || len(page.Letters) > 0 || page.Next == "" {
			return len(page.Letters) > 0, err
		}
		q.Cursor = page.Next
	}
}

func planAlteration(found *parts, old, next Settings, repair bool) (*plan, error) {
	p := &plan{parts: found}
	if next.Partitions > old.Partitions {
		p.growTo = next.Partitions
	}
	p.groupChanges = found.group.changesTo(changed(old.groupConfigs(), next.groupConfigs()))
	if next.MaxJobBytes == old.MaxJobBytes && repair {
		next.MaxJobBytes = found.jobBytes()
	}
	if repair {
		return p, p.restore(next, true)
	}
	features := found.topic.list(queueconfig.FeaturesConfig)
	before, after := old.topicConfigs(features), next.topicConfigs(features)
	if next.TTLMs != old.TTLMs { // a queue that was made by hand may lack the feature
		delete(before, queueconfig.FeaturesConfig)
	}
	p.topicChanges = found.topic.changesTo(changed(before, after))
	if next.MaxJobBytes > old.MaxJobBytes && found.letters != nil {
		p.letterChanges = found.letters.changesTo(found.letterSize(next.MaxJobBytes))
	}
	if next.MaxJobBytes > old.MaxJobBytes {
		return p, found.lettersRefused
	}
	return p, nil
}

// changed returns the configs whose values differ. Writing only those keeps a concurrent change of another setting.
func changed(before, after wanted) wanted {
	maps.DeleteFunc(after, func(name, value string) bool { return before[name] == value })
	return after
}
