package cli

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"millrace/net/wire"
	"millrace/tools/client/admin"
	"millrace/tools/client/definitions"
)

// addOnlyFlag returns a function that returns the selected sections.
func addOnlyFlag(cmd *cobra.Command) func() ([]string, error) {
	only := cmd.Flags().StringSlice("only", nil, "only these `SECTIONS`: "+strings.Join(definitions.Sections, ", "))
	offerValues(cmd, "only", definitions.Sections...)
	return func() ([]string, error) {
		for _, name := range *only {
			if !slices.Contains(definitions.Sections, name) {
				return nil, unknown("section", name, definitions.Sections, "use some of "+strings.Join(definitions.Sections, ", "))
			}
		}
		if len(*only) == 0 {
			return definitions.Sections, nil
		}
		return *only, nil
	}
}

// withoutAdvice keeps the session from replacing a denial, which already names the missing right.
func withoutAdvice(err error, advice string) error {
	if isDenial(err) {
		return &wire.Error{Message: fmt.Sprintf("%v; %s", admin.Concise(err), advice)}
	}
	return err
}

func exportCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "export",
		Short: "Print the topics, queues, configs, schemas, ACLs and quotas as YAML",
		Long: "Print the file for `millrace apply`. It has no records, users or secrets. The command fails, and prints nothing,\n" +
			"unless you may read everything in the selected sections. An item that no file can hold is named under `omitted`.",
		Example: "  millrace export > cluster.yaml\n  millrace export --only acls,roles",
	}
	only := addOnlyFlag(cmd)
	return online(cmd, func(s *session, _ []string) error {
		sections, err := only()
		if err != nil {
			return err
		}
		if s.json {
			return errors.New("the file is always YAML; leave out --json")
		}
		text, notes, err := definitions.Export(s.ctx, s.client, s.manage, sections)
		if err != nil {
			return withoutAdvice(err, "the file would be incomplete, so get that right or select other sections with --only")
		}
		s.noteEach("%s", notes)
		return s.printFile(text)
	})
}
