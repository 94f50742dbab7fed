package cli

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"

	"millrace/broker/controller/balance"
	"millrace/tools/client/health"

	"millrace/tools/client/admin"
)

// moveFlags are the flags of the verbs that move replicas.
type moveFlags struct{ dryRun, noWait bool }

func (f *moveFlags) add(cmd *cobra.Command) {
	addDryRunFlag(cmd, &f.dryRun)
	cmd.Flags().BoolVar(&f.noWait, "no-wait", false, "start the moves and return at once")
}

// planReport is the result of a verb that moves replicas.
type planReport struct {
	State   string         `json:"state"` // planned, started, finished or cancelled
	Bytes   size           `json:"bytes_to_copy"`
	Brokers []brokerChange `json:"brokers"`
	Moves   []plannedMove  `json:"moves"`
}

type brokerChange struct {
	ID     int32      `json:"id"`
	Rack   string     `json:"rack"`
	State  string     `json:"state"`
	Before brokerLoad `json:"before"`
	After  brokerLoad `json:"after"`
}

type brokerLoad struct {
	Bytes     size `json:"bytes"`
	Replicas  int  `json:"replicas"`
	Leaders   int  `json:"leaders"`
	Preferred int  `json:"preferred_leaders"`
}

type plannedMove struct {
	Topic     string           `json:"topic"`
	Partition int32            `json:"partition"`
	Bytes     size             `json:"bytes"`
	From      []int32          `json:"from"`
	To        []int32          `json:"to"`
	LogDirs   map[int32]string `json:"log_dirs,omitempty"` // of the copies on brokers that have several
}

// newPlanReport describes a plan, after which the elected partitions get their preferred leaders.
func newPlanReport(p *placement, plan balance.Plan, elected func(*balance.Partition) bool) *planReport {
	r := &planReport{State: "planned", Bytes: size(plan.Bytes()), Moves: []plannedMove{}}
	before, after := p.Loads(), p.After(plan).Loads()
	leadersBefore, leadersAfter := p.leaders(nil, noPartition), p.leaders(plan, elected)
	load := func(l balance.Load, leaders int) brokerLoad {
		return brokerLoad{size(l.Bytes), l.Replicas, leaders, l.Leaders}
	}
	for _, b := range p.Brokers {
		r.Brokers = append(r.Brokers, brokerChange{b.ID, b.Rack, stateOf(&b), load(before[b.ID], leadersBefore[b.ID]), load(after[b.ID], leadersAfter[b.ID])})
	}
	for _, m := range plan {
		dirs := map[int32]string{}
		for _, to := range m.Copies() {
			if len(p.Broker(to.Broker).Disks) > 1 {
				dirs[to.Broker] = to.Dir
			}
		}
		r.Moves = append(r.Moves, plannedMove{m.Topic, m.Index, size(m.Bytes), balance.BrokerIDs(m.From), balance.BrokerIDs(m.To), dirs})
	}
	return r
}

// leaders counts the partitions that each broker will lead after a plan. A preferred leader that is down or in maintenance
// is not elected.
func (p *placement) leaders(plan balance.Plan, elected func(*balance.Partition) bool) map[int32]int {
	mayLead := func(r balance.Replica) bool {
		b := p.Broker(r.Broker)
		return b != nil && b.Status == balance.Up && b.Mode != balance.Maintenance
	}
	counts := map[int32]int{}
	for i, next := range p.After(plan).Partitions {
		now := &p.Partitions[i]
		leader, first := now.Leader, slices.IndexFunc(next.Replicas, mayLead)
		if leader >= 0 && first >= 0 && (first == 0 && elected(now) || !next.IsOn(leader)) {
			leader = next.Replicas[first].Broker
		}
		counts[leader]++
	}
	return counts
}

func stateOf(b *balance.Broker) string {
	switch {
	case b.Status != balance.Up && b.Mode != balance.Draining:
		return "down"
	case b.Mode == balance.Serving && !b.TakesReplicas():
		return "cordoned"
	}
	return health.StateOfMode(b.Mode)
}

// printPlan prints the plan as text, unless the result is to be JSON. Only a dry run lists the moves.
func (s *session) printPlan(r *planReport, dryRun bool) {
	if s.json {
		return
	}
	if dryRun && len(r.Moves) > 0 {
		t := s.table("TOPIC", "PARTITION", "SIZE", "FROM", "TO", "LOG-DIRS")
		for _, m := range r.Moves {
			var dirs []string
			for _, id := range m.To {
				if dir, ok := m.LogDirs[id]; ok {
					dirs = append(dirs, fmt.Sprintf("%d:%s", id, dir))
				}
			}
			t.row(m.Topic, m.Partition, m.Bytes, m.From, m.To, strings.Join(dirs, ","))
		}
		t.flush()
		s.printf("")
	}
	t := s.table("BROKER", "RACK", "STATE", "SIZE", "REPLICAS", "LEADERS")
	for _, b := range r.Brokers {
		t.row(b.ID, b.Rack, b.State, change(b.Before.Bytes, b.After.Bytes), change(b.Before.Replicas, b.After.Replicas), change(b.Before.Leaders, b.After.Leaders))
	}
	t.flush()
	if len(r.Moves) > 0 {
		s.printf("\nThe plan changes %s and copies %s.", plural(len(r.Moves), "partition"), r.Bytes)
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
func (s *session) finish(r *planReport, state, format string, args ...any) error {
	r.State = state
	return s.show(r, func() { s.printf(format, args...) })
}

const (
	dryRunResult = "This was a dry run; nothing was changed."
	noWaitResult = "Started. Run the same command again to follow the progress."
)

// awaitMoves shows the progress until remaining reports the end. remaining also returns the moves that have yet to start.
func (s *session) awaitMoves(label string, remaining func(*placement) (rest balance.Plan, done bool)) (*placement, error) {
	bar := s.progress(label)
	var total int64
	waits := waitNotes{checked: time.Now()}
	last, err := s.awaitPlacement(func(p *placement) bool {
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

// reassign starts all moves of a plan as plain reassignments.
func (s *session) reassign(p *placement, plan balance.Plan) error {
	for broker, req := range balance.LogDirRequests(p.Cluster, plan) {
		// The answer has an error for each replica that does not exist yet, although the broker remembers its log dir.
		if _, err := s.client.Broker(int(broker)).RetriableRequest(s.ctx, req); err != nil {
			return fmt.Errorf("choose the log dirs on broker %d: %w", broker, err)
		}
	}
	const batch = 5000 // Kafka's controller refuses a request that makes more than 10,000 records
	for moves := range slices.Chunk(plan, batch) {
		var req kadm.AlterPartitionAssignmentsReq
		for _, m := range moves {
			if m.Reassigns() {
				req.Assign(m.Topic, m.Index, balance.BrokerIDs(m.To))
			}
		}
		responses, err := s.admin.AlterPartitionAssignments(s.ctx, req)
		for _, r := range responses.Sorted() {
			err = cmp.Or(err, admin.WithMessage(r.Err, r.ErrMessage))
		}
		if err != nil {
			return fmt.Errorf("start the moves: %w", err)
		}
	}
	return nil
}

// awaitReassignments waits until none of the chosen partitions is moving, and then lets their preferred leaders lead.
func (s *session) awaitReassignments(label string, chosen func(*balance.Partition) bool) error {
	last, err := s.awaitMoves(label, func(p *placement) (balance.Plan, bool) {
		return nil, !slices.ContainsFunc(p.Partitions, func(q balance.Partition) bool { return q.Moving() && chosen(&q) })
	})
	if err != nil {
		return err
	}
	return s.electPreferred(last, chosen)
}

// electPreferred ignores the results for single partitions: where the preferred leader cannot lead, another one does.
func (s *session) electPreferred(p *placement, chosen func(*balance.Partition) bool) error {
	var set kadm.TopicsSet
	for i := range p.Partitions {
		if q := &p.Partitions[i]; chosen(q) {
			set.Add(q.Topic, q.Index)
		}
	}
	if len(set) == 0 {
		return nil
	}
	if _, err := s.admin.ElectLeaders(s.ctx, kadm.ElectPreferredReplica, set); err != nil {
		return fmt.Errorf("elect the preferred leaders: %w", err)
	}
	return nil
}

func anyPartition(*balance.Partition) bool { return true }
func noPartition(*balance.Partition) bool  { return false }

const kafkaNote = "This cluster has no balancer, so all moves start at once as plain reassignments, without a throttle."

var errKafkaCancel = errors.New("this cluster has no balancer; cancel its reassignments with kafka-reassign-partitions --cancel")
