package cli

import (
	"fmt"

	"github.com/spf13/cobra"

	"millrace/broker/feature/mirror/mirrors"
	"millrace/tools/client/mirroring"
)

func mirrorDeleteCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "delete MIRROR",
		Short: "Delete a mirror",
		Long: "Delete a mirror. Its promoted topics stay, and so do the ACLs and quotas that it has copied. A mirror that still copies\n" +
			"topics can only be deleted together with those copies. Nothing on the source is deleted.\n\n" +
			"Keep a promoted mirror for as long as you may want a failback, which needs to know where the copy ended.",
		Example: "  millrace mirror delete move\n  millrace mirror delete trial --delete-topics --yes",
	}
	c := mirrors.Command{Verb: mirrors.Delete}
	cmd.Flags().BoolVar(&c.DeleteTopics, "delete-topics", false, "also delete the copies that are not promoted")
	addConfirmFlags(cmd)
	return onlineFor(oneMirror, cmd, func(s *session, args []string) error {
		plan, err := s.changeMirror(args[0], mirrors.Command{Verb: mirrors.Delete, DeleteTopics: c.DeleteTopics, DryRun: true})
		switch {
		case err != nil:
			return err
		case len(plan.Topics) > 0 && !c.DeleteTopics:
			return fmt.Errorf("the mirror still copies %s; keep the copies with `millrace mirror promote %s` or `millrace mirror failover %[2]s`, "+
				"or delete them too with --delete-topics", mirroring.Names(plannedNames(plan.Topics)), plan.Mirror)
		case s.dryRun:
			return s.showMirrorResult(plan, func() { s.printf("Would delete %s.", deletedMirror(plan)) })
		}
		action := "delete " + deletedMirror(plan)
		if len(plan.Topics) == 0 {
			action += ", after which its source cannot fail back"
		}
		if err := s.confirm(action); err != nil {
			return err
		}
		return s.runMirrorCommand(args[0], c, func(r mirrorResult) { s.printf("Deleted %s.", deletedMirror(r)) })
	})
}

func deletedMirror(r mirrorResult) string {
	if len(r.Topics) == 0 {
		return "mirror " + r.Mirror
	}
	return fmt.Sprintf("mirror %s with %s (%s)", r.Mirror, plural(len(r.Topics), "topic"), mirroring.Names(plannedNames(r.Topics)))
}
