package cli

import (
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"millrace/tools/client/admin"
)

func quotaCommand() *cobra.Command {
	list := online(&cobra.Command{
		Use:     "list",
		Short:   "List the quotas",
		Example: "  millrace quota list",
	}, func(s *session, _ []string) error {
		quotas, err := s.manage.Quotas(s.ctx)
		if err != nil {
			return err
		}
		return s.show(quotas, func() { s.printQuotas(quotas) })
	})
	return parent("quota", "Limit what clients may use", "  millrace quota set user=alice --produce 10MiB\n  millrace quota list",
		quotaSetCommand(), list, quotaDeleteCommand())
}

const entityHelp = "ENTITY is user=NAME, client-id=ID, both separated by a space, or ip=ADDRESS. The name '*' stands for each one that has\n" +
	"no quota of its own, and '\\*' for the one whose name is an asterisk."

func parseEntity(args []string) (admin.Entity, error) {
	entity := admin.Entity{}
	for _, arg := range args {
		kind, name, _ := strings.Cut(arg, "=")
		if name == "" || !slices.Contains(admin.EntityTypes, kind) {
			return nil, fmt.Errorf("invalid entity %q; write user=NAME, client-id=ID or ip=ADDRESS", arg)
		}
		entity.Set(kind, name)
	}
	return entity, nil
}

func (s *session) printQuotas(quotas []admin.Quota) {
	headings := []any{"USER", "CLIENT-ID", "IP"}
	for _, k := range admin.QuotaKinds {
		headings = append(headings, strings.ToUpper(k.Name))
	}
	for t, q := range tableOf(s, quotas, headings...) {
		cells := slices.Repeat([]any{""}, len(headings))
		for i, kind := range admin.EntityTypes {
			cells[i] = q.Entity.Name(kind)
		}
		for i, k := range admin.QuotaKinds {
			if value, ok := q.Limits[k.Key]; ok {
				cells[len(admin.EntityTypes)+i] = k.Format(value)
			}
		}
		t.row(cells...)
	}
}
