package queues

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"millrace/broker/base/config"
	"millrace/broker/base/naming"
	"millrace/tools/client/admin"
	"millrace/tools/client/display"
	"millrace/tools/client/records"
)

// finishTimeout is how long Create waits for another call to finish a queue, before it assumes that the call was interrupted.
const finishTimeout = 5 * time.Second

// CreateOptions are the options of Create.
type CreateOptions struct {
	// Adopt allows the use of an ordinary topic, whose records become jobs, and of a share group that reads other topics.
	Adopt  bool
	DryRun bool
	// Approve may be nil. A new filter is then set without a review.
	Approve FilterApproval
}

// Creation says what Create has done.
type Creation string

// The results of Create.
const (
	Created   Creation = "created"
	Adopted   Creation = "adopted"
	Completed Creation = "completed" // the queue lacked a part
	Unchanged Creation = "unchanged"
)

// Create makes a queue, or completes one that has the same settings. It may be repeated after any error. With a *Refusal or a
// *Denial, it has changed nothing, unless another client has created the topic at the same moment.
func Create(ctx context.Context, client *kgo.Client, name string, s Settings, o CreateOptions) (Creation, error) {
	s.Filter = strings.TrimSpace(s.Filter)
	if err := s.Check(); err != nil {
		return "", err
	}
	if strings.HasPrefix(name, "__") || naming.IsInternal(name) {
		return "", invalidSetting("name", "names that begin with __ are for internal topics")
	}
	if naming.IsRedriveGroup(name) {
		return "", invalidSetting("name", "names that begin with %s are for the groups that send dead letters back", naming.RedrivePrefix)
	}
	// Of several calls, only one can create a topic. The others start again, and compare their settings with its result.
	var result Creation
	err := records.RetryWhile(ctx, retryFor, func(err error) bool { return errors.Is(err, kerr.TopicAlreadyExists) }, func() (err error) {
		result, err = createOnce(ctx, client, name, s, o)
		return err
	})
	return result, err
}

func createOnce(ctx context.Context, client *kgo.Client, name string, s Settings, o CreateOptions) (Creation, error) {
	found, err := readParts(ctx, client, name)
	for deadline := time.Now().Add(finishTimeout); err == nil && found.isUnfinished() && !o.DryRun && time.Now().Before(deadline); {
		if err = records.Pause(ctx); err == nil {
			found, err = readParts(ctx, client, name)
		}
	}
	if err != nil {
		return "", err
	}
	g, err := findGroup(ctx, client, name)
	if err != nil {
		return "", err
	}
	err = cmp.Or(found.checkGroupType(g), found.checkLetterTopic(), found.checkAdoption(ctx, client, g, o.Adopt),
		found.checkNotLetterTopic(ctx, client), found.checkSettings(s))
	if err != nil {
		return "", err
	}
	p, err := planCreation(found, s)
	if err == nil {
		err = p.validate(ctx, client)
	}
	if err == nil && (!found.isQueue() || found.isUnfinished()) {
		err = o.Approve.ask(ctx, client, name, s.Filter, name)
	}
	if err != nil || o.DryRun {
		return p.creation(g), err
	}
	if err := p.apply(ctx, client); err != nil {
		return "", err
	}
	return p.creation(g), EnsureGroup(ctx, client, name, name)
}

func planCreation(found *parts, s Settings) (*plan, error) {
	p := &plan{parts: found}
	s.MaxJobBytes = cmp.Or(s.MaxJobBytes, found.jobBytes())
	if err := p.restore(s, !found.isQueue()); err != nil {
		return p, err
	}
	switch {
	case found.topic == nil:
		// The settings are stored only by the call that creates the topic. Until then, those of an earlier group must not
		// apply: its filter would drop jobs.
		unset := wanted{}
		for name := range s.groupConfigs() {
			unset[name] = ""
		}
		p.earlyChanges = append(p.earlyChanges, found.group.changesTo(unset)...)
		p.groupChanges = storedConfigs(nil).changesTo(s.groupConfigs())
	case !found.isQueue() || found.isUnfinished():
		p.groupChanges = found.group.changesTo(s.groupConfigs())
	}
	return p, nil
}

func (p *plan) creation(g *admin.Group) Creation {
	switch {
	case p.topic == nil:
		return Created
	case !p.isQueue():
		return Adopted
	case p.isEmpty() && g != nil:
		return Unchanged
	}
	return Completed
}

func (p *parts) checkGroupType(g *admin.Group) error {
	if g == nil || g.Type == admin.ShareGroup {
		return nil
	}
	return refuse(QueueConflict, "a queue needs the share group %s, but that is a %s group", p.name, g.Type).
		advise("choose another name, or stop its members and delete it with", "group delete "+p.name)
}

// checkNotLetterTopic refuses the name of another queue's dead-letter topic, even if that topic is missing at present. If the
// caller may not read that queue's configs, checkLetterTopic still keeps it from taking the new queue.
func (p *parts) checkNotLetterTopic(ctx context.Context, client *kgo.Client) error {
	owner, hasPrefix := strings.CutPrefix(p.name, strings.TrimSuffix(p.letterTopic, p.name))
	if !hasPrefix || owner == "" || p.isQueue() {
		return nil
	}
	found, _, err := readConfigs(ctx, client, ofGroup(owner, letterTopicConfig))
	if err != nil || found[0].text(letterTopicConfig) != p.name {
		return err
	}
	return refuse(QueueConflict, "topic %s cannot become a queue, because it takes the dead letters of %s; choose another name", p.name, owner)
}

// checkAdoption refuses to change a topic or a group that has another use, unless adopt allows it and no record is lost.
func (p *parts) checkAdoption(ctx context.Context, client *kgo.Client, g *admin.Group, adopt bool) error {
	notAdopted := func(reason, advice string) error {
		return refuse(NotAdopted, "%s", reason).advise("choose another name, or "+advice+" with", "queue create "+p.name+" --adopt")
	}
	switch others := otherTopics(g); {
	case p.isQueue():
		return nil
	case p.topic.text(config.ViewSource) != "" || p.topic.isTrue(deadLettersConfig) || slices.Contains(p.topic.list("cleanup.policy"), "compact"):
		return refuse(QueueConflict, "topic %s cannot become a queue, because it is a view, is compacted or takes dead letters; choose another name", p.name)
	case adopt:
		return p.checkPassedRecords(ctx, client, g)
	case p.topic != nil:
		return notAdopted("topic "+p.name+" exists and is not a queue; a client may have created it by using it", "make its records the first jobs")
	case p.letters != nil && !p.letters.isTrue(deadLettersConfig):
		return notAdopted("topic "+p.letterTopic+" exists and does not take dead letters", "use it for them")
	case len(others) > 0:
		return notAdopted("share group "+p.name+" reads topic "+others[0], "apply the queue's settings there too")
	}
	return nil
}

// checkPassedRecords refuses a topic with records below the group's start offsets. A queue would delete them at once, and a
// worker that began at the end of the topic has never seen them.
func (p *parts) checkPassedRecords(ctx context.Context, client *kgo.Client, g *admin.Group) error {
	if p.topic == nil || g == nil || !g.HasOffsets(p.name) {
		return nil
	}
	t, err := records.LookUp(ctx, client, p.name, 0)
	if err != nil {
		return err
	}
	r, err := records.ListRange(ctx, client, records.OffsetQuery{Topic: p.name, Partitions: t.Partitions()})
	if err != nil {
		return err
	}
	var passed int64
	for partition, start := range r.Starts {
		passed += max(int64(g.Lookup(p.name, partition).Committed)-start, 0)
	}
	if passed == 0 {
		return nil
	}
	return refuse(QueueConflict, "group %s has finished or skipped %s of topic %[1]s, which a queue would delete", p.name, display.Plural(passed, "record")).
		advise(fmt.Sprintf("first discard them with `millrace topic trim %s`, or have them delivered with", p.name), "group seek "+p.name+" --to start")
}

// checkSettings compares s with those settings of an existing topic that Create does not change.
func (p *parts) checkSettings(s Settings) error {
	if p.topic == nil {
		return nil
	}
	differences := p.settings().differences(s)
	keep := func(settings ...string) {
		differences = slices.DeleteFunc(differences, func(d Difference) bool { return !slices.Contains(settings, d.Setting) })
	}
	switch {
	case !p.isQueue():
		keep("partitions", "replicas")
		if len(differences) > 0 {
			return invalidSetting(differences[0].Setting, "topic %s has %s; leave this out, and change it afterwards", p.name, differences[0].Old)
		}
	case p.isUnfinished():
		keep("partitions", "replicas", "ttl", "priorities", "max-bytes", "max-job-bytes")
	}
	return refuseDifferences(p.name, differences)
}
