package queues

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"

	"github.com/twmb/franz-go/pkg/kgo"

	"millrace/broker/base/extension/counts"
	"millrace/broker/base/extension/workers"
	"millrace/broker/feature/queue/queueconfig"
	"millrace/broker/feature/schema/schemaconfig"
	"millrace/tools/client/admin"
	"millrace/tools/client/display"
)

// Queue is the description of a queue.
type Queue struct {
	Summary
	Settings        Settings `json:"settings"`
	DeadLetterTopic string   `json:"dead_letter_topic"` // empty if the group has none
	// Validation has the topic's configs schema.validation.key and schema.validation.value, unless they are none.
	Validation map[string]string `json:"validation,omitempty"`
	// Workers has at most workers.MaxListed entries, those with most jobs first.
	Workers          []Worker  `json:"workers"`
	WorkersTruncated bool      `json:"workers_truncated,omitzero"`
	Warnings         []Warning `json:"warnings"`
	Cautions         []string  `json:"cautions"` // see Settings.Cautions
}

// Warning is something that is broken or incomplete.
type Warning struct {
	Problem string `json:"problem"`
	Command string `json:"command"` // that corrects it, or shows more
}

func (q *Queue) warn(command, format string, args ...any) {
	q.Warnings = append(q.Warnings, Warning{fmt.Sprintf(format, args...), "millrace " + command})
}

// Describe returns a queue. It fails only if the configs cannot be read. Any other failure is among the warnings.
func Describe(ctx context.Context, client *kgo.Client, name string) (Queue, error) {
	p, err := readQueue(ctx, client, name)
	if err != nil {
		return Queue{}, err
	}
	q := Queue{
		Summary: Summary{Name: name}, Settings: p.settings(), DeadLetterTopic: p.group.text(letterTopicConfig),
		Workers: []Worker{}, Warnings: []Warning{}, Cautions: append([]string{}, p.settings().Cautions()...),
	}
	q.Validation = map[string]string{schemaconfig.KeyValidation: p.topic.text(schemaconfig.KeyValidation),
		schemaconfig.ValueValidation: p.topic.text(schemaconfig.ValueValidation)}
	maps.DeleteFunc(q.Validation, func(_, level string) bool { return level == "" || level == "none" })
	q.checkConfigs(p)
	q.checkLetters(p)
	ctx, cancel := context.WithTimeout(ctx, countTimeout)
	defer cancel()
	var counting sync.WaitGroup
	var jobs Jobs
	counting.Go(func() { jobs, err = Counts(ctx, client, name, name) })
	counting.Go(func() { q.Dead = countLetters(ctx, client, q.DeadLetterTopic) })
	var known workers.List
	var workersErr error
	counting.Go(func() { known, workersErr = askForWorkers(ctx, client, name) })
	members, described := q.checkGroups(ctx, client, p)
	q.checkOtherGroups(ctx, client, p)
	if warning := FilterWarning(ctx, client, name, q.Settings.Filter); warning != "" {
		q.warn("queue dead "+name, "%s", warning)
	}
	counting.Wait()
	q.Figures = jobs.figures()
	q.setWorkers(known, members)
	if workersErr != nil && described {
		q.warn("cluster status", "Some workers may not be listed: %v.", admin.Concise(workersErr))
	}
	q.checkKeys(jobs)
	if jobs.DelayedLackSpace {
		q.warn("cluster status", "A disk is too full to release or copy delayed jobs, so the finished jobs behind them are not deleted. "+
			"No job is lost. Add space, or free some in other topics.")
	}
	if err != nil {
		q.warn("cluster status", "The jobs could not be counted: %v.", admin.Concise(err))
	}
	q.checkLocks(jobs)
	return q, nil
}

// checkKeys warns of the first partition in which some keys hold up all others.
func (q *Queue) checkKeys(jobs Jobs) {
	if p := slices.IndexFunc(jobs.Partitions, func(c counts.Count) bool { return c.Stalled }); p >= 0 {
		q.warn(fmt.Sprintf("consume %s --partition %d --count 10", q.Name, p),
			"In partition %d, %d jobs wait for earlier ones with their key. That is the limit, so later jobs wait too, whatever their key. "+
				"The oldest jobs show which keys are busy.", p, jobs.Partitions[p].Blocked)
	}
}

func (p *parts) repairCommand() string { return "queue alter " + p.name + " --repair" }

func (q *Queue) checkConfigs(p *parts) {
	if p.isUnfinished() {
		q.warn("queue create "+p.name, "The queue has no settings for retries, because its creation was interrupted or it was made by hand. "+
			"This command completes it, with the flags that it should have.")
	}
	if p.group.text(isolationConfig) != "read_committed" {
		q.warn(p.repairCommand(), "Workers get the jobs of aborted transactions.")
	}
	for _, feature := range []string{"delay", "ttl"} {
		if !slices.Contains(p.topic.list(queueconfig.FeaturesConfig), feature) {
			q.warn(p.repairCommand(), "The topic lacks the feature %s, so it ignores the headers for that.", feature)
		}
	}
	q.checkLossyConfigs(p, p.name, p.topic)
}

// checkLossyConfigs warns of the configs that brokers refuse, but that version 1.0.0 has accepted.
func (q *Queue) checkLossyConfigs(p *parts, topic string, configs storedConfigs) {
	effects := queueconfig.LossyQueueConfigs(topic, configs.overrides())
	for _, name := range slices.Sorted(maps.Keys(effects)) {
		q.warn(p.repairCommand(), "Topic %s has %s=%s, which %s.", topic, name, configs.text(name), effects[name])
	}
}

func (q *Queue) checkLetters(p *parts) {
	warn := func(format string, args ...any) { q.warn(p.repairCommand(), format, args...) }
	if q.DeadLetterTopic == "" || q.DeadLetterTopic == p.name {
		warn("The queue has no dead-letter topic, so failed jobs hold up the queue.")
		return
	}
	if !p.group.isTrue(copyRecordConfig) || !p.group.isTrue(copyHeadersConfig) {
		warn("Dead letters would lack the content or the headers of their jobs, so failed jobs hold up the queue.")
	}
	switch {
	case p.lettersRefused != nil: // a worker need not have rights on it
	case p.letters == nil:
		warn("The dead-letter topic %s does not exist, so failed jobs hold up the queue.", p.letterTopic)
	case !p.letters.isTrue(deadLettersConfig):
		warn("Topic %s does not take dead letters, so failed jobs hold up the queue.", p.letterTopic)
	case !slices.Contains(p.letters.list(consumedConfig), RedriveGroup(p.letterTopic)):
		warn("The %s of topic %s lacks group %s, so dead letters can be deleted too early or sent back twice.",
			consumedConfig, p.letterTopic, RedriveGroup(p.letterTopic))
	case len(p.letterSize(0)) > 0:
		warn("Topic %s is too small for the dead letters of the largest jobs.", p.letterTopic)
	}
	q.checkLossyConfigs(p, p.letterTopic, p.letters)
}

// checkGroups returns the members of the queue's group, or false after a warning that it could not be described. It also warns of the
// groups that keep finished jobs from being deleted.
func (q *Queue) checkGroups(ctx context.Context, client *kgo.Client, p *parts) (members []admin.GroupMember, described bool) {
	listed := p.topic.list(consumedConfig)
	groups, err := admin.DescribeGroups(ctx, client, listed...)
	own := groups[p.name]
	if err == nil && own != nil {
		err = own.Err
	}
	switch {
	case err != nil:
		q.warn("group describe "+p.name, "The workers could not be listed: %v.", admin.Concise(err))
		return nil, false
	case own == nil:
		q.warn(p.repairCommand(), "The share group %s does not exist.", p.name)
	case own.Type != admin.ShareGroup:
		q.warn("group delete "+p.name, "Group %s is a %s group, so workers cannot join it, and what it commits is deleted.", p.name, own.Type)
	default:
		members = own.Members
		n, err := partitionsWithState(ctx, client, p.name, p.name)
		if err == nil && int64(n) < p.partitions {
			q.warn(p.repairCommand(), "The share group is not prepared for %s.", display.Plural(p.partitions-int64(n), "partition"))
		}
	}
	for _, name := range listed {
		if g := groups[name]; name != p.name && (g == nil || g.Err == nil && !g.HasOffsets(p.name)) {
			q.warn("topic alter "+p.name+" --set "+consumedConfig+"="+p.name, "No job is deleted, because %s lists group %s, which has not read the topic.", consumedConfig, name)
		}
	}
	return members, true
}

// AttemptLimit returns the number of attempts that a job of a queue has, and the topic that then takes it, if there is one.
func AttemptLimit(ctx context.Context, client *kgo.Client, name string) (attempts int, letterTopic string, err error) {
	found, refused, err := readConfigs(ctx, client, ofGroup(name, attemptsConfig, letterTopicConfig))
	if err != nil {
		return 0, "", err
	}
	return int(found[0].number(attemptsConfig)), found[0].text(letterTopicConfig), refused[0]
}
