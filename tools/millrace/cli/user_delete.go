package cli

import (
	"errors"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kerr"

	"millrace/tools/client/display"
)

func userDeleteCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "delete USER",
		Short: "Delete a user's passwords",
		Long: "Delete a user's passwords, so that the user cannot log in again. Open connections stay open, and the user's ACLs,\n" +
			"roles and quotas stay. To cut off the connections too, run `millrace client close user=USER`.",
		Example:           "  millrace user delete alice",
		Args:              arguments(1, 1),
		ValidArgsFunction: complete(1, (*session).userNames),
	}
	addYesFlag(cmd)
	return online(cmd, deleteUser)
}

func deleteUser(s *session, args []string) error {
	user := args[0]
	err := s.manage.DeleteUser(s.ctx, user, s.connection.login.User, func() error { return s.confirm("delete user " + user) })
	if errors.Is(err, kerr.ResourceNotFound) {
		return s.unknownUser(user)
	} else if err != nil {
		return err
	}
	if acls, _ := s.manage.ACLs(s.ctx, new("User:"+user)); len(acls) > 0 { // a cluster without an authorizer returns an error
		s.notef("A new user of that name would get the same rights. See `millrace acl list %s` and `millrace role list`.", display.ShellWord(user))
	}
	return s.showLine(deletion{args, true}, "Deleted user %s.", user)
}
