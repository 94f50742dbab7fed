package cli

import (
	"fmt"

	"github.com/spf13/cobra"
)

func quotaDeleteCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:     "delete ENTITY...",
		Short:   "Remove all limits of a user, a client ID or an address",
		Long:    "Remove all limits of an entity. Any default then applies to it.\n\n" + entityHelp,
		Example: "  millrace quota delete user=alice",
		Args:    arguments(1, 2),
	}
	addYesFlag(cmd)
	return online(cmd, deleteQuota)
}

func deleteQuota(s *session, args []string) error {
	entity, err := parseEntity(args)
	if err != nil {
		return err
	}
	q, err := s.manage.Quota(s.ctx, entity)
	if err != nil {
		return err
	}
	if len(q.Limits) == 0 {
		return fmt.Errorf("%s has no quota; see `millrace quota list`", q.Entity)
	}
	return s.confirmAndDelete(deletion{[]string{q.Entity.String()}, true}, "the quota of "+q.Entity.String(), "", func() error {
		return s.manage.DeleteQuota(s.ctx, q)
	})
}
