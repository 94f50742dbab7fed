package cli

import (
	"errors"

	"github.com/spf13/cobra"

	"millrace/broker/feature/mirror/mirrors"
	"millrace/tools/client/mirroring"
)

func mirrorAlterCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "alter MIRROR",
		Short: "Change the source's address, the filters or the throttle of a mirror",
		Long: "Change the given settings, and keep the others. A list replaces the earlier one. The value none removes --exclude-topics,\n" +
			"--exclude-groups or --source-config, and a flag such as --no-acls=false turns an option off.\n\n" + sourceConfigHelp,
		Example: "  millrace mirror alter move --throttle 200MiB\n  millrace mirror alter move --topics '*' --exclude-topics none",
	}
	c, flags := mirrors.Command{Verb: mirrors.Alter}, addMirrorFlags(cmd)
	addDryRunFlag(cmd)
	return onlineFor(oneMirror, cmd, func(s *session, args []string) error {
		m, err := s.describeMirror(args[0], mirrors.OnlySettings)
		if err != nil {
			return err
		}
		c.Settings = m.Settings
		given, err := flags.apply(&c.Settings)
		switch {
		case err != nil:
			return err
		case !given:
			return errors.New("there is nothing to change; see `millrace mirror alter --help`")
		}
		return s.runMirrorCommand(m.Name, c, func(mirrorResult) {
			before, changed := mirroring.SettingRows(m.Settings), false
			for i, after := range mirroring.SettingRows(c.Settings) {
				if after != before[i] {
					s.printf("%s %s from %s to %s.", s.tense("Changed", "change"), after.Name, before[i].Value, after.Value)
					changed = true
				}
			}
			if !changed {
				s.printf("Mirror %s already has these settings.", m.Name)
			}
		})
	})
}
