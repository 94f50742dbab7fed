package cli

import (
	"fmt"
	"slices"

	"github.com/spf13/cobra"

	"millrace/broker/feature/mirror/mirrors"
	"millrace/tools/client/mirroring"
)

func mirrorFailbackCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "failback MIRROR --source HOST:PORT",
		Short: "Make the old cluster a copy of the one that has taken over",
		Long: "Run this against the OLD cluster. --source names the cluster on which MIRROR was promoted or failed over. The topics here\n" +
			"become copies of those there, and only the new records are copied.\n\n" +
			"The records that the other cluster never received are cut from each topic, and saved in a topic TOPIC.cut-TIME. The\n" +
			"command waits for that; the brokers finish it if the command is interrupted. To move the clients back afterwards, run\n" +
			"`millrace mirror promote` here.\n\n" + sourceConfigHelp,
		Example: "  millrace mirror failback dr --brokers east-1:9092 --source west-1:9092 --dry-run\n" +
			"  millrace mirror failback dr --brokers east-1:9092 --source west-1:9092",
		Args: arguments(1, 1),
	}
	c, flags := mirrors.Command{Verb: mirrors.Failback}, addMirrorSourceFlags(cmd)
	addMirrorTopicsFlag(cmd, &c.Topics)
	addConfirmFlags(cmd)
	return online(cmd, func(s *session, args []string) (err error) {
		if c.Settings, err = flags.settings(); err != nil {
			return err
		}
		return s.confirmMirrorChange(args[0], c, "TO-CUT", failbackAction, s.failBack)
	})
}

func failbackAction(plan mirrorResult) string {
	return fmt.Sprintf("turn %s here into read-only copies of cluster %s, and move %s to other topics",
		plural(len(plan.Topics), "topic"), plan.SourceClusterID, recordsText(plan.Topics))
}

func (s *session) failBack(name string, c mirrors.Command) error {
	r, err := s.changeMirror(name, c)
	if err != nil {
		return err
	}
	var m mirrors.Mirror
	if len(r.Obstacles) == 0 {
		if m, err = s.awaitCut(name, plannedNames(r.Topics)); err != nil {
			return err
		}
		r.Status = m.Topics
	}
	return s.showMirrorResult(r, func() {
		s.printf("Mirror %s now copies %s from cluster %s.", name, plural(len(r.Topics), "topic"), r.SourceClusterID)
		cuts := mirroring.Cuts(m)
		if len(cuts) == 0 {
			s.printf("Nothing had to be cut.")
		}
		s.printList("Cut by the failback:", cuts)
		if i := slices.IndexFunc(m.Topics, func(t mirrors.Topic) bool { return t.CutTopic != "" }); i >= 0 {
			s.printf("\nRead the saved records with `millrace consume %s --json`, and send again those that you need.", m.Topics[i].CutTopic)
		}
		s.printf("\nTo move the clients back, run `millrace mirror status %s --wait` and `millrace mirror promote %[1]s` here.", name)
	})
}

// awaitCut returns the named topics of a mirror once the failback has finished with their records.
func (s *session) awaitCut(name string, topics []string) (m mirrors.Mirror, err error) {
	slices.Sort(topics)
	selects := func(topic string) bool {
		_, found := slices.BinarySearch(topics, topic)
		return found
	}
	bar := s.progress("Saving and cutting")
	defer bar.clear()
	var noted []string
	err = s.poll(mirrorPollInterval, func() (bool, error) {
		if m, err = s.describeMirrorTopics(name, selects); err != nil {
			return false, fmt.Errorf("the failback has begun, but its progress is unknown: %w", err)
		}
		if stopped := mirroring.Reasons(m, mirrors.Stopped); len(stopped) > 0 {
			return false, fmt.Errorf("the failback has begun, but partitions have stopped: %s; see `millrace mirror status %s`", stopped[0], name)
		}
		if failing := mirroring.Reasons(m, mirrors.Failing); !slices.Equal(failing, noted) {
			bar.clear()
			s.noteList("Waiting for partitions that are failing:", failing)
			noted = failing
		}
		var done, total int64
		for _, t := range m.Topics {
			for _, p := range t.Partitions {
				total++
				if p.State != mirrors.Cutting && p.State != mirrors.Failing {
					done++
				}
			}
		}
		bar.update(done, total, plural(total-done, "partition"))
		return done == total, nil
	})
	return m, err
}
