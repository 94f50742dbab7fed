package cli

import (
	"fmt"
	"slices"

	"github.com/spf13/cobra"

	"millrace/tools/client/admin"
)

func groupDeleteCommand() *cobra.Command {
	var dryRun bool
	cmd := &cobra.Command{
		Use:               "delete GROUP...",
		Aliases:           []string{"rm"},
		Short:             "Delete groups and their offsets",
		Example:           "  millrace group delete billing",
		Args:              arguments(1, unlimited),
		ValidArgsFunction: complete(unlimited, (*session).groupNames),
	}
	addYesFlag(cmd)
	addDryRunFlag(cmd, &dryRun)
	return online(cmd, func(s *session, args []string) error { return deleteGroups(s, args, dryRun) })
}

func deleteGroups(s *session, names []string, dryRun bool) error {
	names = slices.Compact(slices.Sorted(slices.Values(names)))
	for _, name := range names {
		g, err := s.group(name)
		if err != nil {
			return err
		}
		if note := g.RedriveNote(); note != "" {
			s.notef("%s", note)
		}
		if err := requireNoMembers(g); err != nil {
			return err
		}
	}
	what := named("group", names)
	if !dryRun {
		if err := s.confirm("delete " + what + " with all offsets"); err != nil {
			return err
		}
		responses, err := s.admin.DeleteGroups(s.ctx, names...)
		if err != nil {
			return fmt.Errorf("delete %s: %w", what, err)
		}
		for _, r := range responses.Sorted() {
			if r.Err != nil {
				return fmt.Errorf("delete group %s: %w", r.Group, admin.WithMessage(r.Err, r.ErrMessage))
			}
		}
	}
	return s.show(deletion{names, !dryRun}, func() { s.printf("%s %s.", tense(dryRun, "Deleted", "delete"), what) })
}
