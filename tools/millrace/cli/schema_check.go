package cli

import (
	"fmt"

	"github.com/spf13/cobra"

	"millrace/broker/feature/schema/schemas"
	"millrace/tools/client/registry"
)

type checkedSchema struct {
	Subject    string   `json:"subject"`
	Level      string   `json:"compatibility,omitempty"`
	Compatible bool     `json:"compatible"`
	Reasons    []string `json:"reasons"`
}

func schemaCheckCommand() *cobra.Command {
	var file schemaFile
	var mustExist bool
	cmd := &cobra.Command{
		Use:   "check SUBJECT FILE",
		Short: "Test whether a schema is compatible with a subject",
		Long: "Test a schema against the compatibility level of a subject, and register nothing. If it is not compatible, the exit status is 1,\n" +
			"and each reason is a line with the rule and the field. Any valid schema is compatible with a subject that does not exist.\n\n" + schemaFileHelp,
		Example: "  millrace schema check orders-value order.avsc",
		Args:    arguments(2, 2),
	}
	file.addFlags(cmd)
	cmd.Flags().BoolVar(&mustExist, "must-exist", false, "fail if the subject does not exist, as after a typing error")
	return withRegistry(cmd, func(s schemaSession, args []string) error {
		d, err := file.read(s, args[1])
		if err != nil {
			return err
		}
		_, lookupErr := s.registry.Versions(s.ctx, args[0], false)
		if mustExist && lookupErr != nil {
			return s.explainMissing(args[0], lookupErr)
		}
		var verdict schemas.Verdict
		err = file.submit(s, args[0], &d, func() (err error) {
			verdict, err = s.registry.Check(s.ctx, args[0], d, file.normalize)
			return err
		})
		if err != nil {
			return fmt.Errorf("check %s: %w", args[1], err)
		}
		if registry.Refused(lookupErr, schemas.SubjectNotFound) {
			s.notef("Subject %s does not exist yet, so there is nothing to compare with.", args[0])
		}
		return s.showVerdict(args[0], args[1], verdict.Compatible, verdict.Messages)
	})
}

// showVerdict returns the exit status 1 unless the schema is compatible.
func (s schemaSession) showVerdict(subject, path string, compatible bool, reasons []string) error {
	level, _ := s.registry.Get(s.ctx, registry.Compatibility, subject) // the verdict stands without it
	against := subject
	if level.Text != "" {
		against += " at the level " + level.Text
	}
	return s.showChecked(checkedSchema{subject, level.Text, compatible, append([]string{}, reasons...)}, compatible, func() {
		if compatible {
			s.printf("%s is compatible with %s.", path, against)
			return
		}
		s.printf("%s is not compatible with %s:", path, against)
		s.printEach("  %s", reasons)
	})
}
