package cli

import (
	"cmp"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"millrace/broker/feature/schema/schemas"
	"millrace/tools/client/registry"
)

func schemaListCommand() *cobra.Command {
	var all, deleted bool
	cmd := &cobra.Command{
		Use:     "list [PREFIX]",
		Short:   "List the subjects with their latest versions",
		Example: "  millrace schema list\n  millrace schema list orders- --all",
		Args:    arguments(0, 1),
	}
	cmd.Flags().BoolVar(&all, "all", false, "list every version")
	cmd.Flags().BoolVar(&deleted, "deleted", false, "list every version, also the soft-deleted ones")
	return withRegistry(cmd, func(s schemaSession, args []string) error {
		listed := []listedSchema{}
		listing := registry.Listing{Prefix: strings.Join(args, ""), LatestOnly: !all && !deleted, Deleted: deleted}
		if err := s.registry.List(s.ctx, listing, func(v schemas.Version) { listed = append(listed, newListedSchema(v)) }); err != nil {
			return err
		}
		slices.SortFunc(listed, func(a, b listedSchema) int {
			return cmp.Or(cmp.Compare(a.Subject, b.Subject), cmp.Compare(a.Version, b.Version))
		})
		return s.show(listed, func() {
			if len(listed) == 0 {
				s.notef("No subjects. Create one with `millrace schema register SUBJECT FILE`.")
				return
			}
			s.printSchemas(listed)
		})
	})
}
