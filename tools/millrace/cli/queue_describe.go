package cli

import (
	"maps"
	"slices"

	"github.com/spf13/cobra"

	"millrace/tools/client/queues"
)

func queueDescribeCommand() *cobra.Command {
	return onlineFor(oneQueue, &cobra.Command{
		Use:   "describe QUEUE",
		Short: "Show a queue's jobs, workers and settings",
		Long: "Show how many jobs a queue has, its workers and its settings, and warn of anything that is broken.\n\n" + figuresHelp + "\n\n" +
			"A worker is listed while it holds jobs (HELD), and for 70 seconds after it has asked for some (LAST ASKED). Those that use\n" +
			"the HTTP API or `millrace queue work` have no MEMBER, and share a row if they have the same user, host and client ID.",
		Example: "  millrace queue describe jobs\n  millrace queue describe jobs --json | jq .ready",
	}, describeQueue)
}

const figuresHelp = "READY jobs wait for a worker, LOCKED ones are with a worker, RETRYING ones wait for their next attempt, and DELAYED ones\n" +
	"for their time. DEAD counts the dead letters. OLDEST is the age of the oldest job that is not delayed."

const expiredJobsNote = "An expired job gets its dead letter when a worker reaches it, or when the jobs before it have finished or expired."

func describeQueue(s *session, args []string) error {
	q, err := queues.Describe(s.ctx, s.client, args[0])
	if err != nil {
		return err
	}
	return s.show(q, func() {
		s.printQueues([]queues.Summary{q.Summary})
		if q.DeadLettering > 0 {
			s.printf("Failed or expired jobs that have no dead letter yet: %s", q.DeadLettering)
			if q.Settings.DeadLetterExpired {
				s.printf("%s", expiredJobsNote)
			}
		}
		if q.DeadLetterObstacle != "" {
			s.printf("They cannot be written: %s", q.DeadLetterObstacle)
		}
		s.printf("")
		t := s.table("SETTING", "VALUE")
		for _, f := range queues.Fields {
			t.row(f.Name, f.Text(q.Settings))
		}
		t.row("dead-letter-topic", q.DeadLetterTopic)
		for _, name := range slices.Sorted(maps.Keys(q.Validation)) {
			t.row(name, q.Validation[name])
		}
		t.flush()
		for t, w := range sectionOf(s, q.Workers, "USER", "HOST", "CLIENT", "HELD", "LAST ASKED", "MEMBER") {
			t.row(w.User, w.Host, w.Client, w.Held, inSeconds(w.LastSeenMs), w.ID)
		}
		if q.WorkersTruncated {
			s.notef("These are the %d workers that hold most jobs.", len(q.Workers))
		}
		for _, w := range q.Warnings {
			s.printf("\nWarning: %s\n  %s", w.Problem, w.Command)
		}
	})
}

func (s *session) printQueues(all []queues.Summary) {
	estimated := false
	for t, q := range tableOf(s, all, "QUEUE", "READY", "LOCKED", "RETRYING", "DELAYED", "DEAD", "OLDEST", "DELIVERED/S", "ACCEPTED/S") {
		oldest := inSeconds(optional(q.OldestAgeMs))
		if q.OldestAgeAtLeast {
			oldest = ">=" + oldest
		}
		t.row(q.Name, q.Ready, q.Locked, q.Retrying, q.Delayed, q.Dead, oldest, q.DeliveryRate, q.AcceptRate)
		estimated = estimated || !q.Exact && q.Ready >= 0
	}
	if estimated {
		s.notef("READY may be too high, because a leader is still counting.")
	}
}

// queueNames is for suggestions, so it returns nothing after an error.
func (s *session) queueNames() []string {
	names, _ := queues.Names(s.ctx, s.client)
	return names
}
