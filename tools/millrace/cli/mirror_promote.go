package cli

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kerr"

	"millrace/broker/feature/mirror/mirrors"
	"millrace/tools/client/mirroring"
)

const (
	defaultPromoteWait   = 2 * time.Minute
	promoteRetryInterval = time.Second
)

func mirrorPromoteCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "promote MIRROR",
		Short: "Make the copies writable, without losing a record",
		Long: "Make the copies writable once they have all that the source has. Stop the source's producers and consumers first. The\n" +
			"command checks that the source has stopped growing and has no open transaction, and copies the offsets of the groups a\n" +
			"last time. It makes the topics of a Millrace source read-only. Those of Kafka must get no record for 10 to 70 s.\n\n" +
			"While there are obstacles, it shows them and tries again until --wait ends. If the source is lost, use `millrace mirror failover`.",
		Example: "  millrace mirror promote move --dry-run\n  millrace mirror promote move\n  millrace mirror promote move --topics 'orders*' --wait 10m",
	}
	c, wait := mirrors.Command{Verb: mirrors.Promote}, duration(defaultPromoteWait)
	addMirrorTopicsFlag(cmd, &c.Topics)
	cmd.Flags().BoolVar(&c.IgnoreGroups, "ignore-groups", false, "promote although groups have members on the source, or have other offsets here")
	cmd.Flags().BoolVar(&c.KeepACLs, "keep-acls", false, "after a failback, promote although this cluster grants rights that the source does not")
	cmd.Flags().Var(&wait, "wait", "how long to try again while there are obstacles")
	addDryRunFlag(cmd)
	return onlineFor(oneMirror, cmd, func(s *session, args []string) error {
		r, err := s.promoteMirror(args[0], c, time.Now().Add(time.Duration(wait)))
		if err != nil {
			return err
		}
		if !s.dryRun && len(r.Obstacles) == 0 {
			if _, err := s.awaitPromotion(r.Mirror, c.Topics); err != nil {
				return err
			}
		}
		return s.showMirrorResult(r, func() { s.printPromotion(r) })
	})
}

// promoteMirror repeats the command until it has no obstacle or the deadline has passed. A dry run is not repeated.
func (s *session) promoteMirror(name string, c mirrors.Command, deadline time.Time) (r mirrorResult, err error) {
	var noted []string
	err = s.poll(promoteRetryInterval, func() (bool, error) {
		r, err = s.changeMirror(name, c)
		if errors.Is(err, kerr.OperationNotAttempted) {
			r.Obstacles, err = []mirrors.Note{{Message: err.Error()}}, nil
		}
		if err != nil || len(r.Obstacles) == 0 || s.dryRun || time.Now().After(deadline) {
			return true, err
		}
		if lines := mirroring.Lines(slices.Concat(r.Obstacles, r.Warnings)); !slices.Equal(lines, noted) {
			s.noteList("Not promoted yet; trying again:", lines)
			noted = lines
		}
		return false, nil
	})
	return r, err
}

// awaitPromotion returns the selected topics of a mirror once none of them is still being promoted.
func (s *session) awaitPromotion(name string, topics mirrors.Filter) (m mirrors.Mirror, err error) {
	deadline := time.Now().Add(s.timeout)
	err = s.poll(mirrorPollInterval, func() (bool, error) {
		if m, err = s.describeMirrorTopics(name, topics.Matches); err != nil {
			return false, fmt.Errorf("the promotion has begun, but its progress is unknown: %w", err)
		}
		var waiting []string
		for _, t := range m.Topics {
			if t.State != mirrors.Promoted && t.PromotedMs != 0 {
				waiting = append(waiting, t.Name)
			}
		}
		if len(waiting) > 0 && time.Now().After(deadline) {
			return false, fmt.Errorf("the promotion has begun, but these topics are not writable until their partitions have leaders and enough replicas: %s; "+
				"see `millrace mirror status %s`", mirroring.Names(waiting), name)
		}
		return len(waiting) == 0, nil
	})
	return m, err
}

func (s *session) printPromotion(r mirrorResult) {
	if len(r.Topics) == 0 {
		s.printf("Mirror %s has no such copies left to promote.", r.Mirror)
		return
	}
	s.printf("%s %s of mirror %s: %s.", s.tense("Promoted", "promote"), plural(len(r.Topics), "topic"), r.Mirror, mirroring.Names(plannedNames(r.Topics)))
	if !r.DryRun {
		s.printRestartAdvice()
	}
	s.printMissingUsers(r.Others.Users)
}

func (s *session) printRestartAdvice() {
	s.printf("Now restart their producers and consumers with bootstrap.servers=%s.", strings.Join(s.forApplications().brokers, ","))
	s.printf("A client that keeps running cannot change clusters, even if you move a DNS name.")
}
