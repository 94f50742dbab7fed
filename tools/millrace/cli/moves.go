package cli

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"millrace/broker/cluster/controller/balance"
	"millrace/tools/client/health"
	"millrace/tools/client/placement"
)

// addMoveFlags adds the flags of the verbs that move replicas.
func addMoveFlags(cmd *cobra.Command) {
	addDryRunFlag(cmd)
	cmd.Flags().Bool("no-wait", false, "start the moves and return at once")
}

// printPlan prints the plan as text, unless the result is to be JSON. It lists the moves if the user has named their partitions.
// Otherwise only a dry run does, without those of internal topics.
func (s *session) printPlan(r *placement.Report, named bool) {
	moves := r.UserMoves()
	if named {
		moves = r.Moves
	}
	if (named || s.dryRun) && len(moves) > 0 {
		for t, m := range tableOf(s, moves, "TOPIC", "PARTITION", "SIZE", "FROM", "TO", "LOG-DIRS") {
			var dirs []string
			for _, id := range m.To {
				if dir, ok := m.LogDirs[id]; ok {
					dirs = append(dirs, fmt.Sprintf("%d:%s", id, dir))
				}
			}
			t.row(m.Topic, m.Partition, m.Bytes, m.From, m.To, strings.Join(dirs, ","))
		}
		s.printf("")
	}
	for t, b := range tableOf(s, r.Brokers, "BROKER", "RACK", "STATE", "SIZE", "REPLICAS", "LEADERS") {
		t.row(b.ID, b.Rack, b.State, change(b.Before.Bytes, b.After.Bytes), change(b.Before.Replicas, b.After.Replicas), change(b.Before.Leaders, b.After.Leaders))
	}
	if len(r.Moves) > 0 {
		s.printf("\n%s", r.Summary())
	} else {
		s.printf("")
	}
}

func change[T comparable](before, after T) string {
	if before == after {
		return fmt.Sprint(before)
	}
	return fmt.Sprintf("%v->%v", before, after)
}

// finish prints the report as JSON, or else one line.
func (s *session) finish(r *placement.Report, state, format string, args ...any) error {
	r.State = state
	return s.showLine(r, format, args...)
}

const (
	dryRunResult = "This was a dry run; nothing was changed."
	noWaitResult = "Started. Run the same command again to follow the progress."
)

// awaitMoves shows the progress until remaining reports the end. remaining also returns the moves that have yet to start.
func (s *session) awaitMoves(label string, remaining func(*placement.State) (rest balance.Plan, done bool)) (*placement.State, error) {
	bar := s.progress(label)
	var total int64
	waits := waitNotes{checked: time.Now()}
	last, err := s.awaitPlacement(func(p *placement.State) bool {
		rest, done := remaining(p)
		partitions, bytes := len(rest), rest.Bytes()
		for i := range p.Partitions {
			if q := &p.Partitions[i]; q.Moving() {
				partitions, bytes = partitions+1, bytes+q.BytesToCopy
			}
		}
		if !done {
			for _, reason := range waits.poll(s) {
				bar.clear()
				s.notef("%s%s.", strings.ToUpper(reason[:1]), reason[1:])
			}
		}
		total = max(total, bytes)
		bar.update(total-bytes, total, fmt.Sprintf("%s, %s to go", plural(partitions, "partition"), size(bytes)))
		return done
	})
	bar.clear()
	if s.ctx.Err() != nil {
		s.notef("The cluster continues with the moves. Run the same command again to follow them.")
	}
	return last, err
}

// waitCheckInterval is how often a verb that follows moves looks for the reasons why they wait.
const waitCheckInterval = time.Second

// waitNotes finds the reasons why moves wait. A partition whose move has just started or ended can seem to be blocked, so a
// reason counts only if two checks in a row have it.
type waitNotes struct {
	checked time.Time
	seen    map[string]int // in how many checks in a row
}

// poll returns the reasons that have just begun to count.
func (w *waitNotes) poll(s *session) (reasons []string) {
	if time.Since(w.checked) < waitCheckInterval {
		return nil
	}
	h, err := health.Check(s.ctx, s.client)
	w.checked = time.Now()
	if err != nil { // awaitPlacement reports an error that lasts
		return nil
	}
	seen := map[string]int{}
	for _, reason := range h.Waits {
		seen[reason] = w.seen[reason] + 1
		if seen[reason] == 2 && reason != "" {
			reasons = append(reasons, reason)
		}
	}
	w.seen = seen
	return reasons
}

// awaitReassignments waits until none of the chosen partitions is moving, and then lets their preferred leaders lead.
func (s *session) awaitReassignments(label string, chosen func(*balance.Partition) bool) error {
	last, err := s.awaitMoves(label, func(p *placement.State) (balance.Plan, bool) {
		return nil, !slices.ContainsFunc(p.Partitions, func(q balance.Partition) bool { return q.Moving() && chosen(&q) })
	})
	if err != nil {
		return err
	}
	return last.RestoreLeaders(s.ctx, s.client, chosen)
}

const kafkaNote = "This cluster has no balancer, so all moves start at once as plain reassignments, without a throttle."

var errKafkaCancel = errors.New("this cluster has no balancer; cancel its reassignments with `millrace cluster move --cancel --all`")

// placementInterval is how often a verb that waits for moves looks at the cluster.
const placementInterval = 300 * time.Millisecond

func (s *session) placement() (*placement.State, error) { return placement.Read(s.ctx, s.client) }

// awaitPlacement looks at the cluster until done returns true, and returns what it saw last. Brokers may fail and
// restart meanwhile, so an error ends the wait only when it has lasted for the session's timeout.
func (s *session) awaitPlacement(done func(*placement.State) bool) (last *placement.State, err error) {
	seen := time.Now()
	err = s.poll(placementInterval, func() (bool, error) {
		p, err := s.placement()
		if err != nil {
			if time.Since(seen) < s.timeout {
				return false, nil
			}
			return false, err
		}
		last, seen = p, time.Now()
		return done(p), nil
	})
	return last, err
}
