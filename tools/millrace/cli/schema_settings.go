package cli

import (
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"millrace/tools/client/registry"
)

func schemaCompatibilityCommand() *cobra.Command {
	return schemaSettingCommand(registry.Compatibility, "LEVEL", &cobra.Command{
		Short: "Show or set the compatibility level of the registry or of a subject",
		Long: "Show or set the level that a new version must meet. A subject without its own has that of the registry.\n\n" +
			"  BACKWARD  The new schema can read records of the latest version. Update consumers first.\n" +
			"  FORWARD   The latest version can read records of the new schema. Update producers first.\n" +
			"  FULL      Both.\n" +
			"  NONE      Any change is allowed.\n\n" +
			"With _TRANSITIVE, as in FULL_TRANSITIVE, the same must hold for all earlier versions.",
		Example: "  millrace schema compatibility\n  millrace schema compatibility orders-value --set FULL_TRANSITIVE",
	})
}

func schemaModeCommand() *cobra.Command {
	cmd := &cobra.Command{
		Short: "Show or set the mode of the registry or of a subject",
		Long: "Show or set the mode. READWRITE is the default, READONLY refuses changes, and IMPORT takes schemas with the IDs that they have in\n" +
			"another registry. A subject without its own mode has that of the registry.",
		Example: "  millrace schema mode\n  millrace schema mode orders-value --set READONLY",
	}
	cmd.Flags().Bool("force", false, "allow IMPORT although there are schemas")
	return schemaSettingCommand(registry.Mode, "MODE", cmd)
}

func schemaSettingCommand(setting registry.Setting, placeholder string, cmd *cobra.Command) *cobra.Command {
	var value string
	var unset bool
	cmd.Use, cmd.Args = setting.Name+" [SUBJECT]", arguments(0, 1)
	cmd.Flags().StringVar(&value, "set", "", "change it to this `"+placeholder+"`")
	cmd.Flags().BoolVar(&unset, "unset", false, "return to the default")
	cmd.MarkFlagsMutuallyExclusive("set", "unset")
	offerValues(cmd, "set", setting.Values...)
	return withRegistry(cmd, func(s schemaSession, args []string) error {
		subject, value := strings.Join(args, ""), strings.ToUpper(value)
		if value != "" && !slices.Contains(setting.Values, value) {
			return unknown(setting.Noun, value, setting.Values, "use one of "+strings.Join(setting.Values, ", "))
		}
		if value != "" || unset {
			if err := s.registry.Set(s.ctx, setting, subject, value, s.force); err != nil {
				return err
			}
		}
		now, err := s.registry.Get(s.ctx, setting, subject)
		if err != nil {
			return err
		}
		if subject == "" {
			return s.showLine(map[string]any{setting.Name: now.Text}, "The registry has the %s %s.", setting.Noun, now.Text)
		}
		return s.show(map[string]any{"subject": subject, setting.Name: now.Text, "inherited": now.Inherited}, func() {
			if now.Inherited {
				now.Text += ", which is that of the registry"
			}
			s.printf("Subject %s has the %s %s.", subject, setting.Noun, now.Text)
		})
	})
}
