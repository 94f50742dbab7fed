package cli

import (
	"cmp"
	"errors"
	"strings"

	"github.com/spf13/cobra"

	"millrace/broker/feature/schema"
	"millrace/broker/feature/schema/schemas"
	"millrace/tools/client/display"
	"millrace/tools/client/registry"
)

type shownSchema struct {
	Subject    string             `json:"subject,omitempty"`
	Version    int32              `json:"version,omitempty"`
	ID         int32              `json:"id,omitempty"`
	GUID       string             `json:"guid,omitempty"`
	Type       schema.Type        `json:"type"`
	Deleted    bool               `json:"deleted,omitempty"`
	References []schema.Reference `json:"references,omitempty"`
	Text       string             `json:"schema"`
}

func schemaGetCommand() *cobra.Command {
	var version int32
	var id string
	cmd := &cobra.Command{
		Use:     "get [SUBJECT]",
		Short:   "Print a schema",
		Long:    "Print a schema in a form that `millrace schema register` takes. Its references go to standard error.",
		Example: "  millrace schema get orders-value > order.avsc\n  millrace schema get orders-value --version 1\n  millrace schema get --id 7",
		Args:    arguments(0, 1),
		PreRunE: func(cmd *cobra.Command, args []string) error {
			if (len(args) == 0) == (id == "") || id != "" && version != 0 {
				return errors.New("give a subject, with or without --version, or else --id")
			}
			return checkVersionFlag(cmd, version)
		},
	}
	cmd.Flags().Int32Var(&version, "version", 0, "print the version with this `NUMBER` (default the latest)")
	cmd.Flags().StringVar(&id, "id", "", "print the schema with this `ID` or GUID, as a record names it")
	return withRegistry(cmd, func(s schemaSession, args []string) error {
		if id != "" {
			v, err := s.registry.Schema(s.ctx, id)
			if err != nil {
				return err
			}
			return s.showSchema(v)
		}
		v, err := s.registry.Version(s.ctx, args[0], cmp.Or(version, registry.Latest))
		if err != nil {
			return s.explainMissing(args[0], err)
		}
		return s.showSchema(v)
	})
}

func (s schemaSession) showSchema(v schemas.Version) error {
	return s.show(shownSchema{v.Subject, v.Version, v.ID, v.GUID, v.Language(), v.Deleted, v.References, v.Text}, func() {
		if v.Deleted {
			s.notef("This version is soft-deleted.")
		}
		for _, r := range v.References {
			s.notef("It needs --reference %s", display.ShellWord(registry.FormatReference(r)))
		}
		text := registry.Pretty(v.Definition, schema.MaxBytes)
		if !strings.HasSuffix(text, "\n") && len(text) < schema.MaxBytes {
			text += "\n"
		}
		s.printExactly(text)
	})
}
