package cli

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"millrace/tools/client/admin"
)

type nodeLogLevel struct {
	Node  int32  `json:"node"`
	Level string `json:"level"`
}

func clusterLogLevelCommand() *cobra.Command {
	var nodes []int32
	cmd := &cobra.Command{
		Use:   "log-level [LEVEL]",
		Short: "Show or change the log level of running nodes",
		Long: "Show the log level of all live brokers, or set it to debug, info, warn or error. A change lasts until the node\n" +
			"restarts. For a node that is only a controller, give both --node and --controller.",
		Example: "  millrace cluster log-level\n  millrace cluster log-level debug --node 2\n" +
			"  millrace cluster log-level debug --node 9 --controller 10.0.0.9:9093",
		Args:              arguments(0, 1),
		ValidArgsFunction: cobra.FixedCompletions([]string{"debug", "info", "warn", "error"}, cobra.ShellCompDirectiveNoFileComp),
	}
	cmd.Flags().Int32SliceVar(&nodes, "node", nil, "only the node with this `ID`; may be repeated")
	addControllerFlag(cmd)
	return online(cmd, func(s *session, args []string) (err error) {
		if !cmd.Flags().Changed(controllerFlag) {
			nodes, err = s.liveBrokersAmong(nodes)
		} else if len(nodes) != 1 {
			err = errors.New("--controller needs --node with the ID of that controller")
		}
		if err != nil {
			return err
		}
		levels := []nodeLogLevel{}
		var failures []error // one node that fails must not leave the others at the old level
		for _, node := range nodes {
			if level, err := s.logLevel(node, args); err != nil {
				failures = append(failures, err)
			} else {
				levels = append(levels, nodeLogLevel{node, level})
			}
		}
		if len(levels) == 0 && len(failures) > 0 {
			return failures[0]
		}
		return errors.Join(append(failures, s.show(levels, func() {
			for t, l := range tableOf(s, levels, "NODE", "LEVEL") {
				t.row(l.Node, l.Level)
			}
		}))...)
	})
}

// liveBrokersAmong returns wanted if all of them are live brokers, or all live brokers if wanted is empty.
func (s *session) liveBrokersAmong(wanted []int32) ([]int32, error) {
	live, err := admin.BrokerIDs(s.ctx, s.client)
	if err != nil || len(wanted) == 0 {
		return live, err
	}
	for _, id := range wanted {
		if !slices.Contains(live, id) {
			return nil, fmt.Errorf("no live broker has the ID %d; for a node that is only a controller, add --controller HOST:PORT", id)
		}
	}
	return wanted, nil
}

// logLevel sets the level of a node if args has one, and returns the level in effect.
func (s *session) logLevel(node int32, args []string) (string, error) {
	if len(args) == 0 {
		return s.manage.LogLevel(s.ctx, node)
	}
	return strings.ToLower(args[0]), s.manage.SetLogLevel(s.ctx, node, args[0])
}
