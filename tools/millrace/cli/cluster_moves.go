package cli

import (
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"millrace/broker/base/naming"
	"millrace/tools/client/health"
	"millrace/tools/client/placement"
)

func clusterMovesCommand() *cobra.Command {
	return onlineFor(oneTopic, &cobra.Command{
		Use:     "moves [TOPIC]",
		Short:   "List the partitions that are moving between brokers or disks",
		Example: "  millrace cluster moves",
		Args:    arguments(0, 1),
	}, func(s *session, args []string) error {
		p, chosen, err := s.placementOf(args, nil)
		if err != nil {
			return err
		}
		moves := p.Moves(chosen)
		return s.show(moves, func() {
			s.printMoves(moves, len(args) > 0)
			if h, err := health.Check(s.ctx, s.client); err == nil { // the list is useful without the reasons
				s.printList("Moves are waiting:", h.Waits)
			}
			if note := p.Restarts(); note != "" {
				s.printf("\n%s", note)
			}
		})
	})
}

// printMoves sums up the moves of internal topics, unless the user has named the topic.
func (s *session) printMoves(moves []placement.Move, named bool) {
	if len(moves) == 0 {
		s.printf("No move is in progress.")
		return
	}
	listed := slices.DeleteFunc(slices.Clone(moves), func(m placement.Move) bool { return !named && !naming.IsUserTopic(m.Topic) })
	for t, m := range tableOf(s, listed, "TOPIC", "PARTITION", "SIZE", "TO-COPY", "FROM", "TO", "LOG-DIRS") {
		dirs := convert(m.Dirs, func(d placement.DirMove) string { return fmt.Sprintf("%d:%s->%s", d.Broker, d.From, d.To) })
		t.row(m.Topic, m.Partition, m.Bytes, m.Remaining, m.From, m.To, strings.Join(dirs, ","))
	}
	if n := len(moves) - len(listed); n > 0 {
		s.printf("%s of internal topics, which --json lists", plural(n, "partition"))
	}
}
