package cli

import (
	"strings"

	"github.com/spf13/cobra"

	"millrace/broker/feature/mirror/mirrors"
	"millrace/tools/client/display"
	"millrace/tools/client/mirroring"
)

const noMirrors = "There are no mirrors. Create one with `millrace mirror create MIRROR --source HOST:PORT`."

const mirrorLagHelp = "LAG counts the offsets that the source was last seen to have beyond the copy. BEHIND is the age of the oldest change that\n" +
	"may be missing, and grows while the source cannot be reached."

func mirrorListCommand() *cobra.Command {
	return online(&cobra.Command{
		Use:     "list",
		Short:   "List the mirrors with their state and lag",
		Long:    "List the mirrors that copy into this cluster.\n\n" + mirrorLagHelp,
		Example: "  millrace mirror list\n  millrace mirror list --json | jq '.[].progress'",
	}, func(s *session, _ []string) error {
		all, err := request(s, mirroring.List, mirrors.WithProgress)
		if err != nil {
			return err
		}
		return s.show(all, func() {
			if len(all) == 0 {
				s.notef(noMirrors)
				return
			}
			for t, m := range tableOf(s, all, "MIRROR", "STATE", "PARTITIONS", "LAG", "BEHIND", "PROBLEMS", "SOURCE") {
				lag, behind := lagCells(m.State, m.Progress)
				if mirroring.LagUnknown(mirroring.State(m), m.Progress) {
					lag, behind = none, ""
				}
				t.row(m.Name, mirroring.State(m), mirroring.Partitions(m), lag, behind, len(m.Problems), strings.Join(m.Settings.Source, ","))
			}
		})
	})
}

// lagCells returns the columns LAG and BEHIND, which are empty for what is no longer a copy, and if they are unknown.
func lagCells(state mirrors.State, p mirrors.Progress) (lag optional, behind string) {
	if state == mirrors.Promoted || state == mirrors.Promoting || mirroring.LagUnknown(state, p) {
		return none, ""
	}
	return optional(p.LagRecords), display.Duration(p.LagMs)
}
