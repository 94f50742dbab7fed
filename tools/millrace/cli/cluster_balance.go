package cli

import (
	"math"

	"github.com/spf13/cobra"

	"millrace/broker/cluster/controller/balance"
	"millrace/tools/client/placement"
)

func clusterBalanceCommand() *cobra.Command {
	var cancel bool
	cmd := &cobra.Command{
		Use:   "balance",
		Short: "Even out bytes, replicas and leaders across brokers and disks",
		Long: "Even out bytes, replicas and leaders across brokers and disks, with as few moves as possible.\n" +
			"The controller carries out the moves, so they continue if this command is interrupted.",
		Example: "  millrace cluster balance --dry-run\n  millrace cluster balance\n  millrace cluster balance --cancel",
	}
	addMoveFlags(cmd)
	cmd.Flags().BoolVar(&cancel, "cancel", false, "start no further moves of a balance in progress")
	cmd.MarkFlagsMutuallyExclusive("cancel", "dry-run")
	return online(cmd, func(s *session, _ []string) error {
		p, err := s.placement()
		switch {
		case err != nil:
			return err
		case cancel:
			return s.cancelBalance(p)
		}
		return s.balance(p)
	})
}

func (s *session) cancelBalance(p *placement.State) error {
	if !p.HasBalancer {
		return errKafkaCancel
	}
	if !p.Balancing {
		return s.finish(p.NewReport(nil, placement.None), "finished", "No balance is in progress.")
	}
	if err := placement.SetBalancing(s.ctx, s.client, false); err != nil {
		return err
	}
	return s.finish(p.NewReport(nil, placement.None), "cancelled", "Cancelled the balance. The moves that have started will finish.")
}

func (s *session) balance(p *placement.State) error {
	report := p.PlanBalance()
	s.printPlan(report, false)
	for _, b := range p.Brokers {
		if !b.TakesReplicas() {
			s.notef("Broker %d is left out, because its state is %s.", b.ID, placement.StateOf(&b))
		}
	}
	if s.dryRun {
		return s.finish(report, "planned", dryRunResult)
	}
	var err error
	if p.HasBalancer {
		// Even without moves the request has an effect: it returns the leaderships to the preferred leaders.
		err = placement.SetBalancing(s.ctx, s.client, true)
	} else {
		if len(report.Plan) > 0 {
			s.notef(kafkaNote)
		}
		err = p.Start(s.ctx, s.client, report.Plan)
	}
	switch {
	case err != nil:
	case s.noWait:
		return s.finish(report, "started", noWaitResult)
	case p.HasBalancer:
		_, err = s.awaitMoves("balancing", func(p *placement.State) (balance.Plan, bool) {
			return balance.Balance(p.Cluster, balance.Requested), !p.Balancing
		})
	default:
		err = s.awaitReassignments("balancing", placement.All)
	}
	if err != nil {
		return err
	}
	return s.finishBalance(report)
}

// finishBalance checks the result, because the controller also ends a balance that was cancelled or makes no progress.
func (s *session) finishBalance(report *placement.Report) error {
	p, err := s.awaitPlacement(func(*placement.State) bool { return true })
	if err != nil {
		return err
	}
	if rest := balance.Balance(p.Cluster, balance.Requested); len(rest) > 0 {
		return s.finish(report, "finished", "The balance has ended, but another one would change %s. It was cancelled, or the cluster has changed meanwhile.",
			plural(len(rest), "partition"))
	}
	if percent := sizeSpreadPercent(p); percent > 10 {
		return s.finish(report, "finished", "The cluster is as balanced as its partitions, racks and disks allow. One broker's size is %.0f %% from the mean.", percent)
	}
	return s.finish(report, "finished", "The cluster is balanced.")
}

// sizeSpreadPercent returns the largest distance of a broker's bytes from the mean.
func sizeSpreadPercent(p *placement.State) (percent float64) {
	var sizes []float64
	var sum float64
	loads := p.Loads()
	for _, b := range p.Brokers {
		if b.TakesReplicas() {
			sizes, sum = append(sizes, float64(loads[b.ID].Bytes)), sum+float64(loads[b.ID].Bytes)
		}
	}
	for _, bytes := range sizes {
		if sum > 0 {
			percent = max(percent, 100*math.Abs(bytes*float64(len(sizes))/sum-1))
		}
	}
	return percent
}
