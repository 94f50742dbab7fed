package cli

import (
	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kgo"

	"millrace/tools/millrace/top"
)

func topCommand() *cobra.Command {
	var once bool
	cmd := online(&cobra.Command{
		Annotations: map[string]string{reportsOutages: "true"},
		Use:         "top",
		Short:       "Watch throughput, latency, disks, topics and lag live",
		Long: "Watch the cluster live: its health, the throughput and latency of each broker, the busiest topics, the groups with\n" +
			"most lag, and the disks. Keys: 1 to 6 or Tab choose a page, s sorts by the next column, the arrows scroll, and q quits.\n\n" +
			"With --once or --json, or if the output is not a terminal, it prints the current figures and exits.",
		Example: "  millrace top\n  millrace top --json | jq '.status.nodes[].now.produce'",
	}, func(s *session, _ []string) error {
		source, err := top.NewSource(s.brokers, func(address string) (*kgo.Client, error) { return s.newClient(kgo.SeedBrokers(address)) })
		if err != nil {
			return err
		}
		defer source.Close()
		now, err := source.Snapshot(s.ctx)
		if err != nil {
			return err
		}
		if once || s.json || !isTerminal(s.in) || !isTerminal(s.out) {
			return s.show(now, func() { s.printLines(now.Text()) })
		}
		return top.Run(s.ctx, source, now, s.in, s.out)
	})
	cmd.Flags().BoolVar(&once, "once", false, "print the current figures and exit")
	return cmd
}
