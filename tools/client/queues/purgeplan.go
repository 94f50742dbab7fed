package queues

import (
	"context"
	"fmt"

	"github.com/twmb/franz-go/pkg/kgo"

	"millrace/tools/client/display"
)

// PurgePlan says what the purge of a queue drops.
type PurgePlan struct {
	Queue       string `json:"queue"`
	Topic       string `json:"topic"`
	DeadLetters bool   `json:"dead_letters"`
	// Count is the number of jobs or dead letters when the plan was made.
	Count   display.Optional `json:"count"`
	Applied bool             `json:"applied"`
}

// PlanPurge returns the plan to drop a queue's jobs, or else its dead letters.
func PlanPurge(ctx context.Context, client *kgo.Client, name string, deadLetters bool) (*PurgePlan, error) {
	p, err := readQueue(ctx, client, name)
	if err != nil {
		return nil, err
	}
	counting, cancel := context.WithTimeout(ctx, countTimeout)
	defer cancel()
	if !deadLetters {
		jobs, _ := countUnfinished(counting, client, name) // the purge reports a partition without a leader
		return &PurgePlan{Queue: name, Topic: name, Count: jobs}, nil
	}
	if p.lettersRefused != nil {
		return nil, p.lettersRefused
	}
	if !p.group[letterTopicConfig].own || !p.letters.isTrue(deadLettersConfig) {
		return nil, refuse(QueueConflict, "queue %s has no dead-letter topic", name).advise("see", "queue describe "+name)
	}
	if p.lettersAreQueue() {
		return nil, refuse(QueueConflict, "topic %s is a queue itself", p.letterTopic).advise("drop its jobs too with", "queue purge "+p.letterTopic)
	}
	user, err := otherUser(ctx, client, p.letterTopic, name)
	if err != nil {
		return nil, fmt.Errorf("check whether topic %s has the dead letters of other groups: %w", p.letterTopic, err)
	}
	if user != "" {
		return nil, refuse(QueueConflict, "topic %s also has the dead letters of group %s", p.letterTopic, user).
			advise("drop them all with", "topic trim "+p.letterTopic+" --before end")
	}
	return &PurgePlan{Queue: name, Topic: p.letterTopic, DeadLetters: true, Count: countLetters(counting, client, p.letterTopic)}, nil
}

// Apply drops what the topic has now, which may be more than the plan has counted.
func (p *PurgePlan) Apply(ctx context.Context, client *kgo.Client) error {
	_, err := Purge(ctx, client, p.Topic)
	p.Applied = err == nil
	return asDenial(err, "delete", "topic", p.Topic)
}

// String returns a text such as "3 jobs of queue mail".
func (p *PurgePlan) String() string {
	noun := "job"
	if p.DeadLetters {
		noun = "dead letter"
	}
	return fmt.Sprintf("%s of queue %s", Quantity(p.Count, noun), p.Queue)
}
