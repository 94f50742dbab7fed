package cli

import (
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/spf13/cobra"

	"millrace/tools/client/health"
)

// stopCheckInterval is the time between two checks of `cluster can-stop --wait`.
const stopCheckInterval = time.Second

type stopVerdict struct {
	Node    int32 `json:"node"`
	CanStop bool  `json:"can_stop"`
	health.StopCheck
}

func clusterCanStopCommand() *cobra.Command {
	var timeout time.Duration
	var acceptOutage bool
	cmd := &cobra.Command{
		Use:   "can-stop NODE",
		Short: "Check that a node can be stopped without an outage",
		Long: "Check that, without NODE, every partition keeps its min.insync.replicas and a majority of the voters runs.\n" +
			"The exit status is 0 if so, and 1 otherwise. The command changes nothing and reserves nothing, so stop only one\n" +
			"node after each check.\n\n" +
			"A partition with a single replica is always offline while its node is stopped. So is a cluster with fewer than three\n" +
			"voters while one of them is stopped. --accept-outage lets the check pass in spite of such outages, which no waiting avoids.",
		Annotations: map[string]string{reportsOutages: "true"},
		Example:     "  millrace cluster can-stop 2\n  sudo millrace cluster can-stop 2 --wait 10m && sudo systemctl restart millrace",
		Args:        arguments(1, 1),
	}
	cmd.Flags().DurationVar(&timeout, "wait", 0, "wait this long for other nodes to return and catch up")
	cmd.Flags().BoolVar(&acceptOutage, "accept-outage", false, "ignore the partitions and the quorum if they have no replica to spare")
	return online(cmd, func(s *session, args []string) error {
		node, err := strconv.ParseUint(args[0], 10, 31)
		if err != nil {
			return fmt.Errorf("invalid node ID %q; `millrace cluster status` lists the nodes", args[0])
		}
		v, deadline := stopVerdict{Node: int32(node)}, time.Now().Add(timeout)
		err = s.poll(stopCheckInterval, func() (done bool, err error) {
			v.StopCheck, err = health.CheckStop(s.ctx, s.client, v.Node)
			blockedPermanently := len(v.Permanent) > 0 && !acceptOutage
			v.CanStop = len(v.Temporary) == 0 && !blockedPermanently
			return v.CanStop || blockedPermanently || !time.Now().Before(deadline), err
		})
		if err != nil {
			return err
		}
		return s.showChecked(v, v.CanStop, func() { s.printStopVerdict(v, acceptOutage) })
	})
}

func (s *session) printStopVerdict(v stopVerdict, acceptOutage bool) {
	switch {
	case v.CanStop && len(v.Permanent) == 0:
		s.printf("Node %d can stop without an outage.", v.Node)
	case v.CanStop:
		s.printf("Node %d can stop, with the outage that you accept:", v.Node)
	default:
		s.printf("Do not stop node %d now:", v.Node)
	}
	s.printEach("  %s", slices.Concat(v.Temporary, v.Permanent))
	if len(v.Permanent) > 0 && !acceptOutage {
		s.printf("Add replicas with `millrace topic alter TOPIC --replicas 3` and voters with `millrace cluster voter add`, or use --accept-outage.")
	}
}
