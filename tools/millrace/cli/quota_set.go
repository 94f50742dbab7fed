package cli

import (
	"errors"
	"fmt"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"

	"millrace/tools/client/admin"
)

func quotaSetCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "set ENTITY...",
		Short: "Set limits of a user, a client ID or an address",
		Long:  "Set limits, which apply on each broker. The value none removes a limit, and those not named stay.\n\n" + entityHelp,
		Example: "  millrace quota set user=alice --produce 10MiB --consume 20MiB\n" +
			"  millrace quota set 'user=*' client-id=importer --request-time 50\n" +
			"  millrace quota set 'ip=*' --connections 100",
		Args: arguments(1, 2),
	}
	for _, k := range admin.QuotaKinds {
		cmd.Flags().String(k.Name, "", k.Usage)
	}
	return online(cmd, func(s *session, args []string) error {
		entity, err := parseEntity(args)
		if err != nil {
			return err
		}
		if flagText(cmd, "connections") != "" && entity.Name("ip") == "" {
			return errors.New("--connections limits an address, not a user or a client ID; give ip=ADDRESS, or 'ip=*' for each address")
		}
		changes, err := quotaChanges(cmd)
		if err != nil {
			return err
		}
		q, err := s.manage.Quota(s.ctx, entity)
		if err == nil {
			err = s.manage.AlterQuota(s.ctx, q, changes)
		}
		if err != nil {
			return err
		}
		return s.show(q, func() { s.printQuotas([]admin.Quota{q}) })
	})
}

func quotaChanges(cmd *cobra.Command) (changes []kadm.AlterClientQuotaOp, err error) {
	for _, k := range admin.QuotaKinds {
		text := flagText(cmd, k.Name)
		if text == "" {
			continue
		}
		change := kadm.AlterClientQuotaOp{Key: k.Key, Remove: text == "none"}
		if !change.Remove {
			var ok bool
			if change.Value, ok = k.Parse(text); !ok {
				return nil, fmt.Errorf("invalid --%s %q; give %s", k.Name, text, k.Expected())
			}
		}
		changes = append(changes, change)
	}
	if len(changes) == 0 {
		return nil, errors.New("nothing to change; give a limit, such as --produce 10MiB")
	}
	return changes, nil
}
