package cli

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"millrace/net/wait"
	"millrace/tools/client/admin"
	"millrace/tools/client/definitions"
	"millrace/tools/client/display"
	"millrace/tools/client/queues"
)

// addYesFlag adds the flag that answers session.confirm.
func addYesFlag(cmd *cobra.Command) {
	cmd.Flags().BoolP("yes", "y", false, "do not ask for confirmation")
}

// addDryRunFlag adds the flag with which a verb prints its plan and changes nothing.
func addDryRunFlag(cmd *cobra.Command) {
	cmd.Flags().Bool("dry-run", false, "show what would be done, and change nothing")
}

// addConfirmFlags adds --yes and --dry-run.
func addConfirmFlags(cmd *cobra.Command) {
	addYesFlag(cmd)
	addDryRunFlag(cmd)
}

// perform calls change if the user agrees to the action. In a dry run it does nothing.
func (s *session) perform(action string, change func() error) error {
	if s.dryRun {
		return nil
	}
	if err := s.confirm(action); err != nil {
		return err
	}
	return change()
}

// confirmAndDelete asks whether to delete what, calls remove, and shows the result. Only the question has the detail, which may be
// empty. A dry run only shows the result.
func (s *session) confirmAndDelete(result any, what, detail string, remove func() error) error {
	if err := s.perform("delete "+what+detail, remove); err != nil {
		return err
	}
	return s.showLine(result, "%s %s.", s.tense("Deleted", "delete"), what)
}

// confirm returns nil if the user agrees to an action, such as "delete topic orders". Without a terminal, only --yes
// agrees: a script's standard input is not meant as an answer.
func (s *session) confirm(action string) error {
	if s.yes {
		return nil
	}
	if name := s.connection.defaultName; name != "" {
		action += " (profile " + name + ")"
	} else if s.connection.actsAsNode() { // sudo drops a variable that named another cluster
		action += " (in the cluster of this machine)"
	}
	if !isTerminal(s.in) {
		return fmt.Errorf("this would %s; add --yes to confirm", action)
	}
	display.Fprintf(s.errOut, "%s%s? [y/N] ", strings.ToUpper(action[:1]), action[1:])
	line, err := wait.Result(s.ctx, func(done func(string, error)) {
		go func() { done(bufio.NewReader(s.in).ReadString('\n')) }()
	})
	if errors.Is(err, context.Canceled) {
		s.notef("")
		return err
	}
	if answer := strings.ToLower(strings.TrimSpace(line)); answer != "y" && answer != "yes" {
		return errors.New("not confirmed; nothing was changed")
	}
	return nil
}

// addFilterFlags adds the flags of a verb that can set the filter of a share group.
func addFilterFlags(cmd *cobra.Command) {
	cmd.Flags().Bool("force", false, "set a filter although its names do not fit the topic's schemas")
	addConfirmFlags(cmd)
}

// approveFilter refuses a filter with mistakes, and asks before one excludes waiting jobs.
func (s *session) approveFilter(r queues.FilterReview) error {
	if len(r.Mistakes) > 0 && !s.force {
		return fmt.Errorf("the filter was not set. %s To set it anyway, add --force", r.Objection())
	}
	if note := r.Note(); note != "" {
		s.notef("%s", note)
	}
	switch loss := r.Loss(); {
	case loss != "" && !s.dryRun && !s.yes:
		return s.confirm(loss)
	case loss != "":
		s.notef("Warning: The filter %s %s.", map[bool]string{true: "would", false: "will"}[s.dryRun], loss)
	case r.Sampled > 0:
		s.notef("The filter excludes none of %s.", plural(r.Sampled, "waiting job"))
	}
	return nil
}

// approveLosses says what changes of configs can cost, and asks if they put stored data at risk now.
func (s *session) approveLosses(alterations ...admin.Alteration) error {
	losses, err := definitions.Losses(s.ctx, s.client, s.manage, alterations...)
	if err != nil || len(losses) == 0 {
		return err
	}
	for _, l := range losses {
		s.notef("LOSS: %s", l.Text)
	}
	if s.dryRun || !definitions.AtRisk(losses) {
		return nil
	}
	return s.confirm("make a change that can lose data")
}
