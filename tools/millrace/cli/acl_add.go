package cli

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/broker/base/config"
	"millrace/tools/client/admin"
	"millrace/tools/client/queues"
)

func aclAllowCommand() *cobra.Command {
	return aclAddCommand(kmsg.ACLPermissionTypeAllow, &cobra.Command{
		Use:   "allow PRINCIPAL OPERATIONS",
		Short: "Allow a user or a role to do something",
		Example: "  millrace acl allow alice produce --topic orders\n" +
			"  millrace acl allow bob consume --topic 'orders.*' --group billing\n" +
			"  millrace acl allow carol consume --queue jobs\n" +
			"  millrace acl allow Role:operators describe,alter --cluster",
	})
}

func aclDenyCommand() *cobra.Command {
	return aclAddCommand(kmsg.ACLPermissionTypeDeny, &cobra.Command{
		Use:     "deny PRINCIPAL OPERATIONS",
		Short:   "Forbid something, whatever other ACLs allow",
		Example: "  millrace acl deny bob consume --topic orders.payments\n  millrace acl deny '*' all --topic '*' --host 10.0.0.66",
	})
}

func aclAddCommand(permission kmsg.ACLPermissionType, cmd *cobra.Command) *cobra.Command {
	cmd.Long = cmd.Short + ".\n\n" +
		"PRINCIPAL is a user's name, '*' for all users, or Role:NAME. OPERATIONS is a comma-separated list of:\n" +
		"  produce  write to topics, and with transactional IDs\n" +
		"  consume  read topics, and as a member of groups\n" +
		"and of Kafka's operations:"
	for _, kind := range admin.ResourceKinds {
		cmd.Long += fmt.Sprintf("\n  %-18s  %s", "--"+kind.Name, kind.Operations)
	}
	cmd.Args = arguments(2, 2)
	var flags aclFlags
	var queueNames []string
	flags.add(cmd)
	cmd.Flags().StringArrayVarP(&queueNames, "queue", "q", nil, "with produce, consume or describe, the `QUEUE`, or a prefix followed by *; may be repeated")
	completeFlag(cmd, "queue", (*session).queueNames)
	addDryRunFlag(cmd)
	return online(cmd, func(s *session, args []string) error {
		operations, err := parseOperations(args[1])
		if err != nil {
			return err
		}
		grant := admin.Grant{Principal: admin.FullPrincipal(args[0]), Permission: permission, Operations: operations, Resources: flags.resources(), Host: flags.host}
		acls, err := queues.ACLs(grant, queueNames)
		if errors.Is(err, admin.ErrNoResource) {
			return fmt.Errorf("%w; give --topic, --group, --queue, --transactional-id or --cluster", err)
		}
		if err = cmp.Or(err, admin.CheckNewACLs(acls)); err == nil && !s.dryRun {
			err = s.manage.CreateACLs(s.ctx, acls)
		}
		if err != nil {
			return err
		}
		defer s.noteUnknownUser(grant.Principal)
		return s.showChangedACLs(acls, "Added", "add")
	})
}

// noteUnknownUser is only a note, because the users of certificates and tokens cannot be listed.
func (s *session) noteUnknownUser(principal string) {
	name, isUser := strings.CutPrefix(principal, "User:")
	if !isUser || name == "*" || name == "ANONYMOUS" || strings.ContainsAny(name, "=@") { // the last two are in certificates and in Kerberos
		return
	}
	users := s.userNames()
	if len(users) > 0 && !slices.Contains(users, name) {
		s.notef("No user %s has a password; those who do include %s. If the name is a mistake, use `millrace acl delete`.",
			name, cmp.Or(config.Nearest(name, slices.Values(users)), joinFirst(users)))
	}
}
