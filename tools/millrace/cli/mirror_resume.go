package cli

import (
	"github.com/spf13/cobra"

	"millrace/broker/feature/mirror/mirrors"
)

func mirrorResumeCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "resume MIRROR",
		Short: "Continue a paused mirror, and retry its stopped partitions",
		Long: "End a pause, and let the stopped partitions try again. A partition stops again if the cause remains. --topics limits\n" +
			"the partitions that are retried; a pause always ends for the whole mirror.",
		Example: "  millrace mirror resume move\n  millrace mirror resume move --topics clicks --skip-deleted",
	}
	c := mirrors.Command{Verb: mirrors.Resume}
	addMirrorTopicsFlag(cmd, &c.Topics)
	cmd.Flags().BoolVar(&c.SkipDeleted, "skip-deleted", false, "accept, once, that the source has deleted or compacted records that were not copied")
	return onlineFor(oneMirror, cmd, func(s *session, args []string) error {
		return s.runMirrorCommand(args[0], c, func(r mirrorResult) {
			s.printf("Resumed mirror %s. Check it with `millrace mirror status %[1]s`.", r.Mirror)
		})
	})
}
