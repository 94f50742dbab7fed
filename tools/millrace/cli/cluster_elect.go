package cli

import (
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"millrace/broker/base/naming"
	"millrace/broker/cluster/controller/balance"
	"millrace/tools/client/placement"
)

func clusterElectCommand() *cobra.Command {
	var partitions []int32
	var unclean bool
	cmd := &cobra.Command{
		Use:   "elect [TOPIC]",
		Short: "Return leaderships to the preferred leaders, or force leaders for offline partitions",
		Long: "Make the first replica of each partition its leader, where it is in sync. That copies and loses nothing.\n\n" +
			"With --unclean, give each offline partition the running replica with the most recent log as its leader. That can lose\n" +
			"acknowledged records, so the command first shows each replica's log and what would be lost, and asks. New records get the offsets\n" +
			"of the lost ones, and consumers can skip them.",
		Example: "  millrace cluster elect\n  millrace cluster elect --unclean --dry-run\n  millrace cluster elect orders --partition 0 --unclean",
		Args:    arguments(0, 1),
	}
	addPartitionFlag(cmd, &partitions)
	cmd.Flags().BoolVar(&unclean, "unclean", false, "elect leaders for offline partitions, even if records are lost")
	addConfirmFlags(cmd)
	return onlineFor(oneTopic, cmd, func(s *session, args []string) error {
		p, chosen, err := s.placementOf(args, partitions)
		switch {
		case err != nil:
			return err
		case unclean:
			return s.electUnclean(p, chosen)
		}
		return s.electPreferred(p, chosen)
	})
}

// placementOf reads the placement, and selects partitions of the topic in args, or of all topics if args is empty.
func (s *session) placementOf(args []string, partitions []int32) (*placement.State, placement.Selection, error) {
	if len(args) == 0 && len(partitions) > 0 {
		return nil, nil, errors.New("--partition needs a topic")
	}
	p, err := s.placement()
	if err != nil || len(args) == 0 {
		return p, placement.All, err
	}
	count := int32(len(p.Selected(placement.Select(args[0]))))
	if count == 0 {
		if _, err := s.topic(args[0]); err != nil {
			return nil, nil, err
		}
		return nil, nil, fmt.Errorf("topic %s has no partitions of its own; if it is a view, name its source", args[0])
	}
	if i := slices.IndexFunc(partitions, func(index int32) bool { return index < 0 || index >= count }); i >= 0 {
		return nil, nil, fmt.Errorf("topic %s has no partition %d; use 0 to %d", args[0], partitions[i], count-1)
	}
	return p, placement.Select(args[0], partitions...), nil
}

type preferredElection struct {
	Topic     string   `json:"topic"`
	Partition int32    `json:"partition"`
	Leader    optional `json:"old_leader"`
	Preferred int32    `json:"preferred_leader"`
	Obstacle  string   `json:"obstacle,omitempty"`
}

func (s *session) electPreferred(p *placement.State, chosen placement.Selection) (err error) {
	displaced := p.Selected(func(q *balance.Partition) bool { return chosen(q) && q.Leader != q.Replicas[0].Broker })
	var failed map[balance.PartitionID]error
	if !s.dryRun {
		if failed, err = placement.Elect(s.ctx, s.client, kadm.ElectPreferredReplica, displaced); err != nil {
			return err
		}
	}
	results, elected := []preferredElection{}, 0
	for _, q := range displaced {
		r := preferredElection{q.Topic, q.Index, optional(q.Leader), q.Replicas[0].Broker, ""}
		switch b, refusal := p.Broker(r.Preferred), failed[q.PartitionID]; {
		case !s.dryRun && refusal == nil:
		case q.Leader < 0:
			r.Obstacle = "the partition is offline; see --unclean"
		case b == nil || b.Status != balance.Up:
			r.Obstacle = "the preferred leader is down"
		case b.Mode != balance.Serving:
			r.Obstacle = "the preferred leader's state is " + placement.StateOf(b)
		case !slices.Contains(q.ISR, b.ID):
			r.Obstacle = "the preferred leader is not in sync"
		case refusal != nil:
			r.Obstacle = refusal.Error()
		}
		if r.Obstacle == "" {
			elected++
		}
		results = append(results, r)
	}
	return s.showChecked(results, len(failed) == 0, func() {
		if len(results) == 0 {
			s.printf("Every partition has its preferred leader.")
			return
		}
		for t, r := range tableOf(s, results, "TOPIC", "PARTITION", "LEADER", "PREFERRED", "OBSTACLE") {
			t.row(r.Topic, r.Partition, r.Leader, r.Preferred, r.Obstacle)
		}
		s.printf("\n%s %d of %s.", s.tense("Elected", "elect"), elected, plural(len(results), "preferred leader"))
	})
}

type uncleanElections struct {
	Partitions []placement.Offline `json:"partitions"`
	Elected    bool                `json:"elected"`
}

func (s *session) electUnclean(p *placement.State, chosen placement.Selection) error {
	offline, err := p.Survey(s.ctx, s.client, chosen)
	if err != nil {
		return err
	}
	result := uncleanElections{Partitions: offline}
	if len(offline) == 0 {
		return s.showLine(result, "No partition is offline.")
	}
	s.printOffline(offline)
	possible := slices.DeleteFunc(slices.Clone(offline), func(o placement.Offline) bool { return o.Leader == none })
	var stranded error
	if n := len(offline) - len(possible); n > 0 {
		stranded = fmt.Errorf("no replica runs for %s; start one, or give the records up with `millrace cluster replace`", plural(n, "partition"))
	}
	if s.dryRun {
		return s.showLine(result, "%s", dryRunResult)
	}
	if len(possible) == 0 {
		return stranded
	}
	if err := s.confirm(fmt.Sprintf("elect leaders for %s, and %s", plural(len(possible), "partition"), describeLoss(possible))); err != nil {
		return err
	}
	if p, err = s.checkLogsUnchanged(possible); err != nil {
		return err
	}
	if err := s.forceLeaders(p.Selected(among(possible))); err != nil {
		return err
	}
	result.Elected = true
	return errors.Join(s.showLine(result, "Elected leaders for %s.", plural(len(possible), "partition")), stranded)
}

// maxInternalRows is the number of an internal topic's offline partitions that are listed beside those of other topics.
const maxInternalRows = 3

// printOffline prints each replica's log and what each partition would lose, unless the result is to be JSON.
func (s *session) printOffline(offline []placement.Offline) {
	listed, summaries := summarizeInternal(offline)
	if len(listed) > 0 {
		s.printReplicaLogs(listed)
	}
	if len(summaries) > 0 {
		s.printf("Internal topics, whose partitions `millrace cluster elect TOPIC --unclean --dry-run` lists:")
		s.printEach("  %s", summaries)
		s.printf("")
	}
}

// summarizeInternal replaces the partitions of each large internal topic with a sentence, so that the user's topics can be seen.
func summarizeInternal(offline []placement.Offline) (listed []placement.Offline, summaries []string) {
	internal := map[string][]placement.Offline{}
	for _, o := range offline {
		if !naming.IsUserTopic(o.Topic) && o.Leader != none {
			internal[o.Topic] = append(internal[o.Topic], o)
		}
	}
	oneTopic := !slices.ContainsFunc(offline, func(o placement.Offline) bool { return o.Topic != offline[0].Topic })
	maps.DeleteFunc(internal, func(_ string, all []placement.Offline) bool { return oneTopic || len(all) <= maxInternalRows })
	for _, topic := range slices.Sorted(maps.Keys(internal)) {
		all := internal[topic]
		summaries = append(summaries, fmt.Sprintf("elections in %s of %s would %s", plural(len(all), "partition"), topic, describeLoss(all)))
	}
	return slices.DeleteFunc(slices.Clone(offline), func(o placement.Offline) bool { return internal[o.Topic] != nil && o.Leader != none }), summaries
}

func (s *session) printReplicaLogs(offline []placement.Offline) {
	for t, o := range tableOf(s, offline, "PARTITION", "BROKER", "ELIGIBLE", "LAST-EPOCH", "LOG-END", "OUTCOME") {
		for _, l := range o.Logs {
			eligible := "no"
			if l.Crashed {
				eligible = "crashed"
			} else if l.Eligible {
				eligible = "yes"
			}
			t.row(o.ID(), l.Broker, eligible, l.Epoch, l.End, outcome(o, l))
		}
	}
	s.printf("")
}

func outcome(o placement.Offline, l placement.ReplicaLog) string {
	switch {
	case l.End == none && o.Leader == none:
		return "down, and no other replica runs"
	case l.End == none:
		return "down"
	case optional(l.Broker) != o.Leader:
		return "follows"
	case o.Lost == none: // after an earlier unclean election, a replica that is down can have other records at lower offsets
		return fmt.Sprintf("leads; loses any records from offset %d on, and any of a later epoch", int64(l.End))
	case o.Lost > 0:
		return "leads; loses at least " + plural(int64(o.Lost), "record")
	}
	return "leads; no replica has more records"
}

// describeLoss continues a sentence that begins with "this would".
func describeLoss(offline []placement.Offline) string {
	var lost int64
	var silent []int32
	for _, o := range offline {
		lost += max(0, int64(o.Lost))
		silent = append(silent, o.Silent()...)
	}
	switch {
	case len(silent) > 0:
		brokers := namedIDs("broker", slices.Compact(sortedIDs(silent)))
		return fmt.Sprintf("lose the records that only %s can have (their number cannot be known)", brokers)
	case lost > 0:
		return "lose at least " + plural(lost, "record")
	}
	return "keep the most recent log of each (records that all replicas have lost cannot be counted)"
}

func namedIDs(noun string, ids []int32) string {
	if len(ids) > 1 {
		noun += "s"
	}
	return noun + " " + joinIDs(ids)
}

func among(offline []placement.Offline) placement.Selection {
	ids := map[balance.PartitionID]bool{}
	for _, o := range offline {
		ids[o.ID()] = true
	}
	return func(q *balance.Partition) bool { return ids[q.PartitionID] }
}

// checkLogsUnchanged fails unless the logs are still those that the user has seen. The controller chooses among the replicas
// that run at the election, and the best one may have stopped while the question was open.
func (s *session) checkLogsUnchanged(shown []placement.Offline) (*placement.State, error) {
	p, err := s.placement()
	if err != nil {
		return nil, err
	}
	now, err := p.Survey(s.ctx, s.client, among(shown))
	if err == nil && !slices.EqualFunc(shown, now, func(a, b placement.Offline) bool { return slices.Equal(a.Logs, b.Logs) }) {
		err = errors.New("the replicas have changed since they were listed, so nothing was done; run this command again")
	}
	return p, err
}

// forceLeaders holds unclean elections. It repeats those that a change of the controller has cancelled, or whose replica is new.
func (s *session) forceLeaders(partitions []*balance.Partition) error {
	return s.manage.Retry(s.ctx, func() error {
		failed, err := placement.Elect(s.ctx, s.client, kadm.ElectLiveReplica, partitions)
		for _, q := range partitions {
			if refusal := failed[q.PartitionID]; refusal != nil && !errors.Is(refusal, kerr.UnknownTopicOrPartition) {
				return fmt.Errorf("elect a leader for %s: %w", q, refusal)
			}
		}
		return err
	})
}
