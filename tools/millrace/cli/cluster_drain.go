package cli

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/broker/cluster/controller/balance"
	"millrace/broker/feature/schema/schemaconfig"
	"millrace/broker/feature/tier/tierconfig"
	"millrace/tools/client/admin"
	"millrace/tools/client/placement"
)

func clusterDrainCommand() *cobra.Command {
	var cancel bool
	cmd := &cobra.Command{
		Use:   "drain NODE",
		Short: "Move all replicas off a broker and remove it from the cluster",
		Long: "Move all replicas off a broker, which may be dead, and unregister it. Its process then exits.\n" +
			"The controller carries out the moves, so they continue if this command is interrupted.",
		Example: "  millrace cluster drain 4 --dry-run\n  millrace cluster drain 4\n  millrace cluster drain 4 --cancel",
		Args:    arguments(1, 1),
	}
	addMoveFlags(cmd)
	addYesFlag(cmd)
	cmd.Flags().BoolVar(&cancel, "cancel", false, "keep the broker, and start no further moves")
	cmd.MarkFlagsMutuallyExclusive("cancel", "dry-run")
	return online(cmd, func(s *session, args []string) error {
		p, err := s.placement()
		if err != nil {
			return err
		}
		b, err := p.BrokerNamed(args[0])
		switch {
		case err != nil:
			return err
		case cancel:
			return s.cancelDrain(p, b)
		}
		return s.drain(p, b)
	})
}

func (s *session) cancelDrain(p *placement.State, b *balance.Broker) error {
	if !p.HasBalancer {
		return errKafkaCancel
	}
	if b.Mode != balance.Draining {
		return s.finish(p.NewReport(nil, placement.None), "finished", "Broker %d is not being drained.", b.ID)
	}
	if err := placement.SetDraining(s.ctx, s.client, false, b.ID); err != nil {
		return err
	}
	b.Mode = balance.Serving
	return s.finish(p.NewReport(nil, placement.None), "cancelled", "Cancelled the drain of broker %d. Run `millrace cluster balance` to give it replicas again.", b.ID)
}

func (s *session) drain(p *placement.State, b *balance.Broker) error {
	inProgress := b.Mode == balance.Draining
	report, err := p.PlanDrain(b.ID)
	if err == nil && p.HasBalancer {
		err = placement.CheckNotVoter(s.ctx, s.client, b.ID)
	}
	if err != nil && !inProgress { // otherwise awaitDrain reports what the drain waits for
		return fmt.Errorf("cannot drain broker %d: %w", b.ID, err)
	}
	s.printPlan(report, false)
	s.warnOfLostServices(p, b.ID)
	if s.dryRun {
		return s.finish(report, "planned", dryRunResult)
	}
	if !inProgress {
		if err := s.confirm(fmt.Sprintf("empty broker %d and remove it from the cluster", b.ID)); err != nil {
			return err
		}
	}
	if !p.HasBalancer {
		s.notef(kafkaNote)
		err = p.Start(s.ctx, s.client, report.Plan)
	} else if !inProgress || b.Status != balance.Unregistered { // a broker whose metadata lags may show a cancelled drain
		err = placement.SetDraining(s.ctx, s.client, true, b.ID)
	}
	switch {
	case err != nil:
		return fmt.Errorf("cannot drain broker %d: %w", b.ID, err)
	case s.noWait:
		return s.finish(report, "started", noWaitResult)
	case p.HasBalancer:
		if err := s.awaitDrain(b.ID); err != nil {
			return err
		}
		return s.finish(report, "finished", "Broker %d is empty and has left the cluster.", b.ID)
	}
	if err := s.awaitReassignments("draining", placement.All); err != nil {
		return err
	}
	return s.finish(report, "finished", "Moved the replicas off broker %d. Stop it, and then run `millrace cluster replace %[1]d`, which unregisters it.", b.ID)
}

// brokerServices maps a config to what a cluster has only while one of its brokers has that config.
var brokerServices = map[string]string{
	schemaconfig.RegistryListener: "the schema registry",
	schemaconfig.RegistryURL:      "the external schema registry",
	tierconfig.StoreURL:           "remote storage",
	"http.listen":                 "the console and the HTTP API",
}

// brokerConfigs returns no configs if the broker does not answer soon.
func (s *session) brokerConfigs(id int32, names ...string) admin.ConfigAnswer {
	ctx, cancel := context.WithTimeout(s.ctx, min(connectTimeout, s.timeout))
	defer cancel()
	query := admin.ConfigQuery{ResourceType: kmsg.ConfigResourceTypeBroker, ResourceName: fmt.Sprint(id), ConfigNames: names}
	if answers, _ := admin.ReadConfigs(ctx, s.client.Broker(int(id)), query); len(answers) > 0 {
		return answers[0]
	}
	return admin.ConfigAnswer{}
}

// warnOfLostServices names what the cluster loses with a broker. Brokers that are down or leave too count as having no service.
// The configs of a dead broker are unknown, so it may have had any service that the others lack.
func (s *session) warnOfLostServices(p *placement.State, leaving int32) {
	names := slices.Sorted(maps.Keys(brokerServices))
	answers, _ := admin.AskEach(p.Brokers, func(b balance.Broker) (admin.ConfigAnswer, error) {
		if b.Status != balance.Up || b.Mode == balance.Draining && b.ID != leaving {
			return admin.ConfigAnswer{}, nil
		}
		return s.brokerConfigs(b.ID, names...), nil
	})
	isDead := p.Broker(leaving) == nil || p.Broker(leaving).Status != balance.Up
	for _, name := range names {
		var providers []int32
		for i, b := range p.Brokers {
			if answers[i].Has(name) {
				providers = append(providers, b.ID)
			}
		}
		if slices.Equal(providers, []int32{leaving}) {
			s.notef("WARNING: with broker %d, the cluster loses %s; first restart another broker with %s.", leaving, brokerServices[name], name)
		} else if providers == nil && isDead && p.HasBalancer {
			s.notef("No running broker reports %s. If a dead one had %s, set that on another.", brokerServices[name], name)
		}
	}
}

func (s *session) awaitDrain(id int32) error {
	_, err := s.awaitMoves("draining", func(p *placement.State) (balance.Plan, bool) {
		rest, _ := balance.Drain(p.Cluster) // the controller reports the obstacle
		b := p.Broker(id)
		return rest, b == nil || b.Mode != balance.Draining
	})
	if err != nil {
		return err
	}
	p, err := s.awaitPlacement(func(*placement.State) bool { return true }) // the last one read the brokers before the goals
	if err != nil {
		return err
	}
	if p.Broker(id) != nil || p.ReplicasOn(id) > 0 {
		return fmt.Errorf("broker %d is still in the cluster, because its drain was cancelled or it has joined again; run this command again to remove it", id)
	}
	return nil
}
