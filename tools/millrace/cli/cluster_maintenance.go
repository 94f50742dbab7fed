package cli

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"millrace/broker/cluster/controller/balance"
	"millrace/tools/client/placement"
)

type maintenanceReport struct {
	Broker      int32 `json:"broker"`
	Maintenance bool  `json:"maintenance"`
	// Leads lists the partitions that a broker in maintenance still leads.
	Leads []string `json:"leads,omitempty"`
}

func clusterMaintenanceCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "maintenance NODE on|off",
		Short: "Move leadership away from a broker, or back to it",
		Long: "A broker in maintenance keeps its replicas in sync, but leads only the partitions that no other broker can.\n" +
			"That lasts across its restarts, until maintenance is turned off.",
		Example: "  millrace cluster maintenance 2 on\n  millrace cluster maintenance 2 off",
		Args:    arguments(2, 2),
		ValidArgsFunction: func(_ *cobra.Command, args []string, _ string) ([]string, cobra.ShellCompDirective) {
			if len(args) == 1 {
				return []string{"on", "off"}, cobra.ShellCompDirectiveNoFileComp
			}
			return nil, cobra.ShellCompDirectiveNoFileComp
		},
	}
	return online(cmd, func(s *session, args []string) error {
		if args[1] != "on" && args[1] != "off" {
			return fmt.Errorf("unknown setting %q; use on or off", args[1])
		}
		p, err := s.placement()
		if err != nil {
			return err
		}
		b, err := p.BrokerNamed(args[0])
		switch {
		case err != nil:
			return err
		case !p.HasBalancer:
			return errors.New("this cluster has no maintenance mode; Apache Kafka moves a broker's leaderships only when the broker is stopped")
		case args[1] == "on":
			return s.beginMaintenance(b.ID)
		}
		return s.endMaintenance(b.ID)
	})
}

func (s *session) beginMaintenance(id int32) error {
	if err := placement.SetMaintenance(s.ctx, s.client, true, id); err != nil {
		return err
	}
	began := time.Now()
	p, err := s.awaitPlacement(func(p *placement.State) bool {
		willing := func(other int32) bool { b := p.Broker(other); return b != nil && b.Mode == balance.Serving }
		return time.Since(began) > s.timeout ||
			!slices.ContainsFunc(p.Partitions, func(q balance.Partition) bool { return q.Leader == id && slices.ContainsFunc(q.ISR, willing) })
	})
	if err != nil {
		return err
	}
	report := maintenanceReport{Broker: id, Maintenance: true}
	for _, q := range p.Partitions {
		if q.Leader == id {
			report.Leads = append(report.Leads, q.String())
		}
	}
	return s.show(report, func() {
		if len(report.Leads) == 0 {
			s.printf("Broker %d is in maintenance and leads no partitions.", id)
		} else {
			s.printf("Broker %d is in maintenance. It still leads %s that no other broker can take, such as %s.",
				id, plural(len(report.Leads), "partition"), report.Leads[0])
		}
	})
}

// endMaintenance returns the leaderships at once, instead of at the controller's next check. A broker that has just been
// restarted must first be in sync.
func (s *session) endMaintenance(id int32) error {
	if err := placement.SetMaintenance(s.ctx, s.client, false, id); err != nil {
		return err
	}
	prefers := placement.Preferring(id)
	behind := func(q balance.Partition) bool { return prefers(&q) && !slices.Contains(q.ISR, id) }
	began := time.Now()
	p, err := s.awaitPlacement(func(p *placement.State) bool {
		b := p.Broker(id)
		return b == nil || b.Status != balance.Up || time.Since(began) > s.timeout || !slices.ContainsFunc(p.Partitions, behind)
	})
	if err == nil {
		err = p.RestoreLeaders(s.ctx, s.client, prefers)
	}
	if err != nil {
		return err
	}
	if slices.ContainsFunc(p.Partitions, behind) {
		s.notef("Broker %d is not in sync yet. Run this command again later to return the remaining leaderships.", id)
	}
	return s.showLine(maintenanceReport{Broker: id}, "Broker %d is out of maintenance.", id)
}
