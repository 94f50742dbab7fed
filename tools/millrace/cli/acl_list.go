package cli

import (
	"slices"

	"github.com/spf13/cobra"

	"millrace/tools/client/admin"
)

func aclListCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "list [PRINCIPAL]",
		Short: "List the ACLs",
		Long: "List the ACLs, or those of one principal. With a resource, list those that apply to it, also by a prefix or by *.\n" +
			"A user also has the ACLs of the roles that `millrace role list` shows.",
		Example: "  millrace acl list\n  millrace acl list alice\n  millrace acl list --topic orders",
		Args:    arguments(0, 1),
	}
	var flags aclFlags
	flags.add(cmd)
	return online(cmd, func(s *session, args []string) error {
		var principal *string
		if len(args) > 0 {
			principal = new(admin.FullPrincipal(args[0]))
		}
		acls, err := s.manage.ACLs(s.ctx, principal)
		if err != nil {
			return err
		}
		listed := listACLs(slices.DeleteFunc(acls, func(a admin.ACL) bool {
			_, isMembership := a.MemberOf()
			return isMembership || !flags.selects(a, admin.Resource.Covers)
		}))
		return s.show(listed, func() { s.printACLs(listed) })
	})
}
