package cli

import (
	"errors"
	"fmt"
	"path"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"millrace/broker/cluster/controller/balance"
	"millrace/tools/client/placement"
)

type clusterMove struct {
	partitions, to []int32
	node, dir      string
	cancel, all    bool
}

func clusterMoveCommand() *cobra.Command {
	var v clusterMove
	cmd := &cobra.Command{
		Use:   "move TOPIC",
		Short: "Move a partition to other brokers or another disk, or cancel moves",
		Long: "Move a partition to the brokers in --to, or one broker's replicas to the log dir in --dir. Clients keep reading and\n" +
			"writing, and the move continues if this command is interrupted. `millrace cluster moves` lists the moves in progress.",
		Example: "  millrace cluster move orders --partition 0 --to 2,3,4\n  millrace cluster move orders --partition 0 --node 1 --dir /mnt/disk2/millrace\n" +
			"  millrace cluster move orders --partition 0 --cancel\n  millrace cluster move --all --cancel",
		Args: arguments(0, 1),
	}
	addPartitionFlag(cmd, &v.partitions)
	cmd.Flags().Int32SliceVar(&v.to, "to", nil, "the comma-separated `BROKERS` of all replicas, beginning with the preferred leader")
	cmd.Flags().Lookup("to").DefValue = ""
	cmd.Flags().StringVar(&v.node, "node", "", "with --dir: the `ID` of the broker")
	cmd.Flags().StringVar(&v.dir, "dir", "", "the log dir to move to, as the `PATH` that cluster status shows")
	cmd.Flags().BoolVar(&v.cancel, "cancel", false, "keep the partitions on their old brokers and log dirs; the preferred leader may change")
	cmd.Flags().BoolVar(&v.all, "all", false, "with --cancel or --dir: every topic")
	addMoveFlags(cmd)
	addYesFlag(cmd)
	return onlineFor(oneTopic, cmd, v.run)
}

func (v *clusterMove) run(s *session, args []string) error {
	toBrokers, toDir := len(v.to) > 0, v.dir != "" || v.node != ""
	switch {
	case v.all == (len(args) == 1):
		return errors.New("name one topic, or use --all")
	case v.cancel == (toBrokers || toDir) || toBrokers && toDir || toDir && (v.dir == "" || v.node == ""):
		return errors.New("give either --to, or --node and --dir, or --cancel")
	}
	p, chosen, err := s.placementOf(args, v.partitions)
	if err != nil {
		return err
	}
	if v.cancel {
		return s.cancelMoves(p, chosen)
	}
	plan, elected := v.planDir, placement.Selection(placement.None)
	if toBrokers {
		plan, elected = v.planBrokers, chosen
	}
	moves, err := plan(p, chosen)
	if err != nil {
		return err
	}
	report := p.NewReport(moves, elected)
	s.printPlan(report, !v.all)
	if s.dryRun {
		return s.finish(report, "planned", dryRunResult)
	}
	for _, m := range moves {
		from, to := p.Racks(m.From), p.Racks(m.To)
		if len(m.To) < len(m.From) {
			err = s.confirm(fmt.Sprintf("leave %s with %s instead of %d", m.PartitionID, plural(len(m.To), "replica"), len(m.From)))
		} else if to < from {
			err = s.confirm(fmt.Sprintf("leave %s in %s instead of %d", m.PartitionID, plural(to, "rack"), from))
		}
		if err != nil {
			return err
		}
	}
	if err := p.Start(s.ctx, s.client, moves); err != nil {
		return err
	}
	if s.noWait {
		return s.finish(report, "started", noWaitResult)
	}
	if p, err = v.await(s, chosen, plan); err != nil {
		return err
	}
	if err := p.RestoreLeaders(s.ctx, s.client, elected); err != nil {
		return err
	}
	if toBrokers {
		return s.finish(report, "finished", "The partition is on %s.", namedIDs("broker", v.to))
	}
	return s.finish(report, "finished", "The replicas are in %s.", v.dir)
}

func (v *clusterMove) planBrokers(p *placement.State, chosen placement.Selection) (balance.Plan, error) {
	partitions := p.Selected(chosen)
	if len(partitions) != 1 || v.all {
		return nil, errors.New("--to moves one partition; name its topic, and give --partition")
	}
	return balance.Assign(p.Cluster, map[balance.PartitionID][]int32{partitions[0].PartitionID: v.to})
}

func (v *clusterMove) planDir(p *placement.State, chosen placement.Selection) (balance.Plan, error) {
	b, err := p.BrokerNamed(v.node)
	if err != nil {
		return nil, err
	}
	if !slices.ContainsFunc(p.Selected(chosen), func(q *balance.Partition) bool { return q.IsOn(b.ID) }) {
		return nil, fmt.Errorf("broker %d has no replica of these partitions", b.ID)
	}
	return balance.AssignDir(p.Cluster, chosen, balance.Replica{Broker: b.ID, Dir: path.Clean(v.dir)})
}

// await waits for the end of the moves. A move also ends when it fails, or is cancelled or replaced, so nothing must remain to plan.
func (v *clusterMove) await(s *session, chosen placement.Selection, plan func(*placement.State, placement.Selection) (balance.Plan, error)) (*placement.State, error) {
	_, err := s.awaitMoves("copying", func(p *placement.State) (balance.Plan, bool) { return nil, len(p.Moves(chosen)) == 0 })
	if err != nil {
		return nil, err
	}
	began, arrived := time.Now(), false
	p, err := s.awaitPlacement(func(p *placement.State) bool {
		rest, err := plan(p, chosen)
		arrived = err == nil && len(rest) == 0 && len(p.Moves(chosen)) == 0
		return arrived || time.Since(began) > metadataLag
	})
	if err == nil && !arrived {
		err = errors.New("the move was cancelled or replaced, or a broker or disk has failed; see `millrace cluster status`, and run this command again")
	}
	return p, err
}

func (s *session) cancelMoves(p *placement.State, chosen placement.Selection) error {
	moves := p.Moves(chosen)
	if !s.dryRun {
		if err := p.Cancel(s.ctx, s.client, moves); err != nil {
			return fmt.Errorf("cancel the moves: %w", err)
		}
	}
	for _, note := range []string{placement.Reorders(moves), p.Restarts()} {
		if note != "" {
			s.notef("%s", note)
		}
	}
	return s.show(moves, func() {
		s.printMoves(moves, false)
		if len(moves) > 0 {
			s.printf("\n%s %s.", s.tense("Cancelled", "cancel"), plural(len(moves), "move"))
		}
	})
}
