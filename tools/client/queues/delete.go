package queues

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/tools/client/admin"
	"millrace/tools/client/display"
	"millrace/tools/client/records"
)

// Deletion lists the parts of a queue that Delete removes.
type Deletion struct {
	Queue  string   `json:"queue"`
	Topics []string `json:"topics"`
	Groups []string `json:"groups"`
	// Jobs and DeadLetters are the numbers that the deletion drops. DeadLetters has no value if their topic stays.
	Jobs        display.Optional `json:"jobs"`
	DeadLetters display.Optional `json:"dead_letters"`
	// Others describes the records that the topics keep for other groups, and that are dropped too.
	Others []string `json:"others,omitempty"`
	// Kept explains each part that stays.
	Kept    []string `json:"kept"`
	Applied bool     `json:"applied"`

	*parts
	hasGroup, dropsLetters bool
	groupChanges           []admin.ConfigChange
}

// KeepsLetters reports whether the dead-letter topic stays.
func (d Deletion) KeepsLetters() bool { return d.letters != nil && !d.dropsLetters }

// Delete removes a queue's topic, its share group with its configs, and its dead-letter topic with the group that has sent
// letters back. A part that has another use stays. Delete may be repeated after any error, and then removes what is left.
//
// confirm, if not nil, sees what will be lost. Its error ends the call before anything is changed.
func Delete(ctx context.Context, client *kgo.Client, name string, confirm func(Deletion) error) (Deletion, error) {
	d, err := PlanDeletion(ctx, client, name)
	if err == nil && confirm != nil {
		err = confirm(d)
	}
	if err != nil {
		return d, err
	}
	err = runSteps(ctx, d.steps(client))
	d.Applied = err == nil
	return d, err
}

// steps begins with the topic, so that no job is ever delivered without its dead-letter topic. The configs go last, because they
// name that topic for a repeated call. A part that is already gone is no error.
func (d Deletion) steps(client *kgo.Client) []planStep {
	manage := admin.New(client, retryFor)
	var steps []planStep
	if d.topic != nil {
		steps = append(steps, removeTopic(manage, d.name))
	}
	if d.hasGroup {
		steps = append(steps, d.removeGroup(manage, d.name))
	}
	if d.dropsLetters { // a repeated call finds the group only through the topic
		steps = append(steps, d.removeGroup(manage, RedriveGroup(d.letterTopic)), removeTopic(manage, d.letterTopic))
	}
	return append(steps, func(ctx context.Context) error {
		return d.groupDenial(planRun{manage: manage}.alter(ctx, groupAlteration(d.name, d.groupChanges)))
	})
}

// PlanDeletion returns what Delete would do, or the reason why it would refuse.
func PlanDeletion(ctx context.Context, client *kgo.Client, name string) (d Deletion, err error) {
	d = Deletion{Queue: name, Topics: []string{}, Groups: []string{}, Kept: []string{}}
	if d.parts, err = readParts(ctx, client, name); err != nil {
		return d, err
	}
	if d.topic != nil && !d.isQueue() {
		return d, refuse(QueueNotFound, "topic %s is not a queue", name).advise("delete it with", "topic delete "+name)
	}
	if d.lettersRefused != nil {
		return d, d.lettersRefused
	}
	if d.topic != nil {
		d.Topics = append(d.Topics, name)
	}
	usesLetters, err := d.planGroup(ctx, client)
	if err != nil {
		return d, err
	}
	d.planLetters(ctx, client, usesLetters)
	if len(d.Topics)+len(d.Groups) == 0 {
		return d, refuse(QueueNotFound, "there is no queue %s", name).advise("list the queues with", "queue list")
	}
	ctx, cancel := context.WithTimeout(ctx, countTimeout)
	defer cancel()
	if d.topic != nil {
		d.Jobs, _ = countUnfinished(ctx, client, name) // a queue without a leader can be deleted too
		d.countOthers(ctx, client, name, d.topic, name)
	}
	switch {
	case d.dropsLetters:
		d.DeadLetters = countLetters(ctx, client, d.letterTopic)
		d.countOthers(ctx, client, d.letterTopic, d.letters, RedriveGroup(d.letterTopic))
	case d.KeepsLetters():
		d.DeadLetters = display.None
	}
	return d, nil
}

// countOthers notes the records of a topic if it keeps them for a group besides its own.
func (d *Deletion) countOthers(ctx context.Context, client *kgo.Client, topic string, configs storedConfigs, own string) {
	groups := slices.DeleteFunc(configs.list(consumedConfig), func(g string) bool { return g == own })
	if len(groups) == 0 {
		return
	}
	var r records.Range
	t, err := records.LookUp(ctx, client, topic, 0)
	if err == nil {
		r, err = records.ListRange(ctx, client, records.OffsetQuery{Topic: topic, Partitions: t.Partitions()})
	}
	var n int64
	for partition, end := range r.Ends {
		n += end - r.Starts[partition]
	}
	amount := "up to " + display.Plural(n, "record")
	if err != nil {
		amount = "an unknown number of records"
	}
	if err != nil || n > 0 {
		d.Others = append(d.Others, fmt.Sprintf("%s that topic %s keeps for group %s", amount, topic, strings.Join(groups, ", ")))
	}
}

// planGroup reports whether the group stays, and with it its use of the dead-letter topic.
func (d *Deletion) planGroup(ctx context.Context, client *kgo.Client) (stays bool, err error) {
	g, err := findGroup(ctx, client, d.name)
	switch others := otherTopics(g); {
	case err != nil:
		return false, err
	case g != nil && g.Type != admin.ShareGroup:
		d.Kept = append(d.Kept, fmt.Sprintf("Group %s stays, because it is a %s group.", d.name, g.Type))
		return d.group[letterTopicConfig].own, nil
	case len(others) > 0:
		d.Kept = append(d.Kept, fmt.Sprintf("Group %s stays with its configs, because it also reads topic %s.", d.name, others[0]))
		return true, nil
	case g != nil && len(g.Members) > 0:
		return false, refuse(QueueConflict, "queue %s has %s", d.name, display.Plural(len(g.Members), "worker")).
			advise("stop them first, and wait for the session timeout of any that was killed; see", "group describe "+d.name)
	}
	unset := wanted{}
	for name := range d.group {
		unset[name] = ""
	}
	if d.hasGroup, d.groupChanges = g != nil, d.group.changesTo(unset); d.hasGroup || len(d.groupChanges) > 0 {
		d.Groups = append(d.Groups, d.name)
	}
	check := planRun{&plan{parts: d.parts}, admin.New(client, retryFor), true}
	return false, d.groupDenial(check.alter(ctx, groupAlteration(d.name, d.groupChanges)))
}

func (d *Deletion) planLetters(ctx context.Context, client *kgo.Client, usedByOwnGroup bool) {
	if d.letters == nil {
		return
	}
	if d.lettersAreQueue() {
		d.Kept = append(d.Kept, fmt.Sprintf("Topic %s stays, because it is a queue itself.", d.letterTopic))
		return
	}
	if !d.letters.isTrue(deadLettersConfig) {
		d.Kept = append(d.Kept, fmt.Sprintf("Topic %s stays, because it does not take dead letters.", d.letterTopic))
		return
	}
	keep := func(reason string) {
		ctx, cancel := context.WithTimeout(ctx, countTimeout)
		defer cancel()
		d.Kept = append(d.Kept, fmt.Sprintf("Topic %s stays with %s, because %s. A new queue that uses the topic inherits its dead letters.",
			d.letterTopic, Quantity(countLetters(ctx, client, d.letterTopic), "dead letter"), reason))
	}
	user, err := otherUser(ctx, client, d.letterTopic, d.name)
	if usedByOwnGroup {
		user = d.name
	}
	switch {
	case user != "":
		keep("group " + user + " uses it")
	case err != nil:
		keep(fmt.Sprintf("another group may use it (%v)", err))
		d.Kept = append(d.Kept, fmt.Sprintf("If no group does, run `millrace topic delete %s`.", d.letterTopic))
	default:
		d.dropsLetters = true
		d.Topics, d.Groups = append(d.Topics, d.letterTopic), append(d.Groups, RedriveGroup(d.letterTopic))
	}
}

// otherUser returns a group other than except that has a topic as its dead-letter topic, or "" if there is none.
func otherUser(ctx context.Context, client *kgo.Client, topic, except string) (string, error) {
	users, err := LetterUsers(ctx, client)
	if i := slices.IndexFunc(users[topic], func(group string) bool { return group != except }); i >= 0 {
		return users[topic][i], nil
	}
	return "", err
}

// LetterUsers returns the groups by their dead-letter topics. With an error, it returns those that it could read.
func LetterUsers(ctx context.Context, client *kgo.Client) (map[string][]string, error) {
	listed, err := admin.ConfigResources(ctx, client, int8(kmsg.ConfigResourceTypeGroupConfig))
	if errors.Is(err, kerr.ClusterAuthorizationFailed) {
		return nil, &Denial{"describe-configs", "cluster", "", err}
	} else if err != nil {
		return nil, err
	}
	var groups []admin.ConfigQuery
	for _, r := range listed {
		groups = append(groups, ofGroup(r.Name, letterTopicConfig))
	}
	configs, refused, err := readConfigs(ctx, client, groups...)
	users := map[string][]string{}
	for i, c := range configs {
		if topic := c.text(letterTopicConfig); topic != "" {
			users[topic] = append(users[topic], groups[i].ResourceName)
		}
		if refused[i] != nil {
			err = asDenial(refused[i], "describe-configs", "group", "*")
		}
	}
	return users, err
}

func removeTopic(manage *admin.Client, topic string) planStep {
	return func(ctx context.Context) error {
		return asDenial(manage.DeleteTopicIfExists(ctx, topic), "delete", "topic", topic)
	}
}

// removeGroup waits briefly for a group to become empty, because EnsureGroup is a member for a moment.
func (d Deletion) removeGroup(manage *admin.Client, group string) planStep {
	return func(ctx context.Context) error {
		hasMembers := func(err error) bool { return errors.Is(err, kerr.NonEmptyGroup) }
		err := records.RetryWhile(ctx, leaveTimeout, hasMembers, func() error { return manage.DeleteGroup(ctx, group) })
		switch {
		case errors.Is(err, kerr.GroupIDNotFound):
			return nil
		case hasMembers(err):
			return refuse(QueueConflict, "the jobs are deleted, but group %s has new members", group).
				advise("stop them, and repeat", "queue delete "+d.name)
		}
		return asDenial(err, "delete", "group", group)
	}
}
