package cli

import (
	"github.com/spf13/cobra"

	"millrace/broker/feature/mirror/mirrors"
)

func mirrorPauseCommand() *cobra.Command {
	return onlineFor(oneMirror, &cobra.Command{
		Use:   "pause MIRROR",
		Short: "Stop copying until the mirror is resumed",
		Long: "Stop copying until `millrace mirror resume`. The copies can still be read. If the source meanwhile deletes records that\n" +
			"have not been copied, their partitions stop when the mirror is resumed.",
		Example: "  millrace mirror pause move",
	}, func(s *session, args []string) error {
		return s.runMirrorCommand(args[0], mirrors.Command{Verb: mirrors.Pause}, func(r mirrorResult) {
			s.printf("Paused mirror %s. Continue with `millrace mirror resume %[1]s`.", r.Mirror)
		})
	})
}
