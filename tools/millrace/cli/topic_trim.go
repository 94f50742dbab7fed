package cli

import (
	"errors"
	"fmt"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"millrace/tools/client/records"
)

type topicTrim struct {
	before     position
	partitions []int32
}

type trimmedTopic struct {
	Topic      string             `json:"topic"`
	Partitions []trimmedPartition `json:"partitions"`
	Deleted    bool               `json:"deleted"`
}

type trimmedPartition struct {
	Partition int32 `json:"partition"`
	OldStart  int64 `json:"old_start_offset"`
	NewStart  int64 `json:"new_start_offset"`
	End       int64 `json:"end_offset"`
}

func topicTrimCommand() *cobra.Command {
	var v topicTrim
	cmd := &cobra.Command{
		Use:     "trim TOPIC --before POSITION",
		Short:   "Delete the oldest records of a topic",
		Long:    "Delete the records before a position. Delayed messages that still wait are kept.\n\n" + positionHelp,
		Example: "  millrace topic trim orders --before \"7d ago\" --dry-run\n  millrace topic trim orders --before 1500 --partition 0\n  millrace topic trim orders --before end --yes",
	}
	cmd.Flags().Var(&v.before, "before", "the first record to keep")
	addPartitionFlag(cmd, &v.partitions)
	addConfirmFlags(cmd)
	return onlineFor(oneTopic, cmd, v.run)
}

func (v *topicTrim) run(s *session, args []string) error {
	if v.before.Kind == records.NoPosition {
		return errors.New(`--before is missing; for example, --before "7d ago" keeps a week, and --before end keeps nothing`)
	}
	r, err := s.logRangeOf(args[0], v.partitions)
	if err != nil {
		return err
	}
	starts, err := request(s, r.Resolve, v.before.Position)
	if err != nil {
		return err
	}
	result := trimmedTopic{Topic: r.Topic}
	var request kadm.Offsets
	var deleted, kept int64
	for _, p := range r.Partitions {
		result.Partitions = append(result.Partitions, trimmedPartition{p, r.Starts[p], starts[p], r.Ends[p]})
		if starts[p] > r.Starts[p] {
			request.AddOffset(r.Topic, p, starts[p], -1)
			deleted += starts[p] - r.Starts[p]
		}
	}
	what := plural(deleted, "record") + " of topic " + r.Topic
	if result.Deleted = !s.dryRun && deleted > 0; result.Deleted {
		if err := s.confirm("delete " + what); err != nil {
			return err
		}
		responses, err := deleteRecords(s, request)
		if err != nil {
			return err
		}
		kept = result.noteLowWatermarks(responses)
		what = plural(deleted-kept, "record") + " of topic " + r.Topic
	}
	return s.show(result, func() {
		for t, p := range tableOf(s, result.Partitions, "PARTITION", "OLD-START", "NEW-START", "END") {
			t.row(p.Partition, p.OldStart, p.NewStart, p.End)
		}
		s.printf("\n%s %s.", s.tense("Deleted", "delete"), what)
		if kept > 0 {
			s.printf("\nKept %s, because delayed messages wait among them. To drop those, use `millrace queue cancel`.", plural(kept, "record"))
		}
	})
}

// noteLowWatermarks lowers the new start offsets that the leaders have not reached, and returns the sum of the differences.
func (t *trimmedTopic) noteLowWatermarks(responses kadm.DeleteRecordsResponses) (kept int64) {
	for i := range t.Partitions {
		p := &t.Partitions[i]
		if r, ok := responses.Lookup(t.Topic, p.Partition); ok && r.LowWatermark < p.NewStart {
			kept += p.NewStart - r.LowWatermark
			p.NewStart = r.LowWatermark
		}
	}
	return kept
}

func deleteRecords(s *session, before kadm.Offsets) (kadm.DeleteRecordsResponses, error) {
	responses, err := s.manage.DeleteRecords(s.ctx, before)
	if err != nil {
		return nil, fmt.Errorf("delete records: %w", err)
	}
	for _, r := range responses.Sorted() {
		if errors.Is(r.Err, kerr.PolicyViolation) {
			if mirror := s.settingsOf(r.Topic).Mirror; mirror != "" {
				return nil, fmt.Errorf("topic %s is a copy that mirror %s writes; trim it on the source, and the copy follows", r.Topic, mirror)
			}
			if s.isRegistryStorage(r.Topic) {
				return nil, fmt.Errorf("topic %s is internal, and the schema registry needs its records; see `millrace schema delete`", r.Topic)
			}
			return nil, fmt.Errorf("topic %s is only compacted; allow trimming with `millrace topic alter %[1]s --set cleanup.policy=compact,delete`, which also applies its retention", r.Topic)
		}
		if r.Err != nil {
			return nil, fmt.Errorf("delete records of %s-%d: %w", r.Topic, r.Partition, r.Err)
		}
	}
	return responses, nil
}
