package cli

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"millrace/broker/feature/mirror/mirrors"
	"millrace/tools/client/mirroring"
)

// mirrorPollInterval is the time between two questions of a verb that waits for a mirror.
const mirrorPollInterval = 250 * time.Millisecond

func mirrorCommand() *cobra.Command {
	return parent("mirror", "Copy another cluster at the same offsets, and take over from it",
		"  millrace mirror create move --source kafka-1:9092\n  millrace mirror status move --wait\n  millrace mirror promote move",
		mirrorCreateCommand(),
		mirrorListCommand(),
		mirrorStatusCommand(),
		mirrorAlterCommand(),
		mirrorPauseCommand(),
		mirrorResumeCommand(),
		mirrorPromoteCommand(),
		mirrorFailoverCommand(),
		mirrorFailbackCommand(),
		mirrorDeleteCommand(),
	)
}

// mirrorResult is the result of a verb that changes a mirror.
type mirrorResult struct {
	Mirror string `json:"mirror"`
	DryRun bool   `json:"dry_run,omitempty"`
	mirrors.Outcome
	// Status has the topics of a failover or a failback, as they are afterwards.
	Status []mirrors.Topic `json:"status,omitempty"`
}

func (s *session) changeMirror(name string, c mirrors.Command) (mirrorResult, error) {
	c.DryRun = c.DryRun || s.dryRun
	outcome, err := mirroring.Run(s.ctx, s.clientOptions(), name, c)
	return mirrorResult{Mirror: name, DryRun: c.DryRun, Outcome: outcome}, err
}

// confirmMirrorChange shows the plan of a command, and calls run if it has no obstacle and the user agrees to its action. heading is
// as for printPlanned.
func (s *session) confirmMirrorChange(name string, c mirrors.Command, heading string, action func(plan mirrorResult) string,
	run func(string, mirrors.Command) error) error {
	trial := c
	trial.DryRun = true
	plan, err := s.changeMirror(name, trial)
	if err != nil {
		return err
	}
	if s.dryRun || len(plan.Obstacles) > 0 {
		return s.showMirrorResult(plan, func() {
			s.printPlanned(plan.Topics, heading)
			s.printf("Would %s.", action(plan))
		})
	}
	if !s.yes {
		s.onStandardError().printPlanned(plan.Topics, heading)
		s.noteList("Warnings:", mirroring.Lines(plan.Warnings))
	}
	if err := s.confirm(action(plan)); err != nil {
		return err
	}
	return run(name, c)
}

// runMirrorCommand sends a command and shows its result. text is as for showMirrorResult.
func (s *session) runMirrorCommand(name string, c mirrors.Command, text func(mirrorResult)) error {
	r, err := s.changeMirror(name, c)
	if err != nil {
		return err
	}
	return s.showMirrorResult(r, func() { text(r) })
}

// showMirrorResult calls text only if the command had no obstacle, and otherwise returns an error.
func (s *session) showMirrorResult(r mirrorResult, text func()) error {
	obstacles := mirroring.Lines(r.Obstacles)
	err := s.show(r, func() {
		if len(obstacles) == 0 {
			text()
		} else {
			s.printf("Obstacles:")
		}
		s.printEach("  %s", obstacles)
		s.printList("Warnings:", mirroring.Lines(r.Warnings))
	})
	if err != nil || len(obstacles) == 0 {
		return err
	}
	return fmt.Errorf("nothing was changed because of %s", plural(len(obstacles), "obstacle"))
}

// noteList is printList for what is not part of the result.
func (s *session) noteList(heading string, lines []string) {
	if len(lines) > 0 {
		s.notef("%s", heading)
	}
	s.noteEach("  %s", lines)
}

func (s *session) describeMirror(name string, detail mirrors.Detail) (mirrors.Mirror, error) {
	ctx, cancel := context.WithTimeout(s.ctx, s.timeout)
	defer cancel()
	return mirroring.Describe(ctx, s.client, name, detail)
}

// describeMirrorTopics describes the partitions of only the topics that a filter selects.
func (s *session) describeMirrorTopics(name string, selects func(topic string) bool) (mirrors.Mirror, error) {
	m, err := s.describeMirror(name, mirrors.WithPartitions)
	m.Topics = slices.DeleteFunc(m.Topics, func(t mirrors.Topic) bool { return !selects(t.Name) })
	return m, err
}

// mirrorNames is for suggestions, so it returns nothing after an error.
func (s *session) mirrorNames() []string {
	all, _ := request(s, mirroring.List, mirrors.OnlySettings)
	return convert(all, func(m mirrors.Mirror) string { return m.Name })
}

// addMirrorTopicsFlag adds the flag that limits a verb to some topics of a mirror.
func addMirrorTopicsFlag(cmd *cobra.Command, f *mirrors.Filter) {
	cmd.Flags().StringSliceVar(&f.Include, "topics", nil, "only the topics that match `PATTERN,...`, in which * stands for any text")
	completeFlag(cmd, "topics", (*session).topicNames)
}

func plannedNames(topics []mirrors.PlannedTopic) []string {
	return convert(topics, func(t mirrors.PlannedTopic) string { return t.Name })
}

// plannedRecords returns the sum of the known counts, and whether all are known.
func plannedRecords(topics []mirrors.PlannedTopic) (records int64, known bool) {
	known = true
	for _, t := range topics {
		records, known = records+max(t.Records, 0), known && t.Records >= 0
	}
	return records, known
}

func recordsText(topics []mirrors.PlannedTopic) string {
	records, known := plannedRecords(topics)
	switch {
	case known:
		return plural(records, "record")
	case records > 0:
		return "at least " + plural(records, "record")
	}
	return "an unknown number of records"
}

func countText(n int64) string {
	if n < 0 {
		return "unknown"
	}
	return fmt.Sprint(n)
}

// printPlanned prints the topics of a command. heading names their counts of records.
func (s *session) printPlanned(topics []mirrors.PlannedTopic, heading string) {
	if len(topics) == 0 {
		return
	}
	for t, topic := range tableOf(s, topics, "TOPIC", "PARTITIONS", heading) {
		t.row(topic.Name, topic.Partitions, countText(topic.Records))
	}
	s.printf("")
}

// onStandardError returns a session that prints what precedes a question, which is not part of the result.
func (s *session) onStandardError() *session {
	other := *s
	other.out, other.json = s.errOut, false
	return &other
}
