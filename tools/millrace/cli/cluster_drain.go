package cli

import (
	"fmt"
	"slices"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/broker/config"
	"millrace/broker/controller/balance"
	"millrace/tools/client/health"
)

func clusterDrainCommand() *cobra.Command {
	var flags moveFlags
	var cancel bool
	cmd := &cobra.Command{
		Use:   "drain NODE",
		Short: "Move all replicas off a broker and remove it from the cluster",
		Long: "Move all replicas off a broker, which may be dead, and unregister it. Its process then exits.\n" +
			"The controller carries out the moves, so they continue if this command is interrupted.",
		Example: "  millrace cluster drain 4 --dry-run\n  millrace cluster drain 4\n  millrace cluster drain 4 --cancel",
		Args:    arguments(1, 1),
	}
	flags.add(cmd)
	addYesFlag(cmd)
	cmd.Flags().BoolVar(&cancel, "cancel", false, "keep the broker, and start no further moves")
	cmd.MarkFlagsMutuallyExclusive("cancel", "dry-run")
	return online(cmd, func(s *session, args []string) error {
		p, err := s.placement()
		if err != nil {
			return err
		}
		b, err := p.brokerNamed(args[0])
		switch {
		case err != nil:
			return err
		case cancel:
			return s.cancelDrain(p, b)
		}
		return s.drain(p, b, flags)
	})
}

func (s *session) cancelDrain(p *placement, b *balance.Broker) error {
	if !p.HasBalancer {
		return errKafkaCancel
	}
	if b.Mode != balance.Draining {
		return s.finish(newPlanReport(p, nil, noPartition), "finished", "Broker %d is not being drained.", b.ID)
	}
	if err := s.alterGoal(kadm.SubtractConfig, config.DrainingBrokers, fmt.Sprint(b.ID)); err != nil {
		return err
	}
	b.Mode = balance.Serving
	return s.finish(newPlanReport(p, nil, noPartition), "cancelled", "Cancelled the drain of broker %d. Run `millrace cluster balance` to give it replicas again.", b.ID)
}

func (s *session) drain(p *placement, b *balance.Broker, flags moveFlags) error {
	inProgress := b.Mode == balance.Draining
	b.Mode = balance.Draining
	plan, err := balance.Drain(p.Cluster)
	if err == nil && p.HasBalancer {
		err = s.checkNotVoter(b.ID)
	}
	if err != nil && !inProgress { // otherwise awaitDrain reports what the drain waits for
		return fmt.Errorf("cannot drain broker %d: %w", b.ID, err)
	}
	report := newPlanReport(p, plan, func(*balance.Partition) bool { return len(plan) > 0 })
	s.printPlan(report, flags.dryRun)
	if flags.dryRun {
		return s.finish(report, "planned", dryRunResult)
	}
	if !inProgress {
		if err := s.confirm(fmt.Sprintf("empty broker %d and remove it from the cluster", b.ID)); err != nil {
			return err
		}
	}
	if !p.HasBalancer {
		s.notef(kafkaNote)
		err = s.reassign(p, plan)
	} else if !inProgress || b.Status != balance.Unregistered { // a broker whose metadata lags may show a cancelled drain
		err = s.alterGoal(kadm.AppendConfig, config.DrainingBrokers, fmt.Sprint(b.ID))
	}
	switch {
	case err != nil:
		return fmt.Errorf("cannot drain broker %d: %w", b.ID, err)
	case flags.noWait:
		return s.finish(report, "started", noWaitResult)
	case p.HasBalancer:
		return s.awaitDrain(b.ID, report)
	}
	if err := s.awaitReassignments("draining", anyPartition); err != nil {
		return err
	}
	return s.finish(report, "finished", "Moved the replicas off broker %d. Stop it, and then run `kafka-cluster.sh unregister --id %[1]d`.", b.ID)
}

func (s *session) checkNotVoter(id int32) error {
	isIt := func(v kmsg.DescribeQuorumResponseTopicPartitionReplicaState) bool { return v.ReplicaID == id }
	if quorum := health.Quorum(s.ctx, s.client); quorum != nil && slices.ContainsFunc(quorum.CurrentVoters, isIt) { // the controller checks too
		return fmt.Errorf("node %d is a voter of the metadata quorum; first run `millrace cluster voter remove %[1]d`", id)
	}
	return nil
}

func (s *session) awaitDrain(id int32, report *planReport) error {
	_, err := s.awaitMoves("draining", func(p *placement) (balance.Plan, bool) {
		rest, _ := balance.Drain(p.Cluster) // the controller reports the obstacle
		b := p.Broker(id)
		return rest, b == nil || b.Mode != balance.Draining
	})
	if err != nil {
		return err
	}
	p, err := s.awaitPlacement(func(*placement) bool { return true }) // the last one read the brokers before the goals
	if err != nil {
		return err
	}
	if p.Broker(id) != nil || p.replicasOn(id) > 0 {
		return fmt.Errorf("broker %d is still in the cluster, because its drain was cancelled or it has joined again; run this command again to remove it", id)
	}
	return s.finish(report, "finished", "Broker %d is empty and has left the cluster.", id)
}
