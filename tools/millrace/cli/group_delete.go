package cli

import (
	"slices"

	"github.com/spf13/cobra"
)

func groupDeleteCommand() *cobra.Command {
	var dryRun bool
	cmd := &cobra.Command{
		Use:     "delete GROUP...",
		Aliases: []string{"rm"},
		Short:   "Delete groups and their offsets",
		Example: "  millrace group delete billing",
		Args:    arguments(1, unlimited),
	}
	addYesFlag(cmd)
	addDryRunFlag(cmd, &dryRun)
	return onlineFor(manyGroups, cmd, func(s *session, args []string) error { return deleteGroups(s, args, dryRun) })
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
		for _, name := range names {
			if err := s.manage.DeleteGroup(s.ctx, name); err != nil {
				return err
			}
		}
	}
	return s.show(deletion{names, !dryRun}, func() { s.printf("%s %s.", tense(dryRun, "Deleted", "delete"), what) })
}
