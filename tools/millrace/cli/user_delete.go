package cli

import (
	"fmt"

	"github.com/spf13/cobra"

	"millrace/tools/client/display"
)

func userDeleteCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:     "delete USER",
		Aliases: []string{"rm"},
		Short:   "Delete a user's passwords",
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
	all, err := s.manage.Users(s.ctx)
	if err == nil {
		err = checkUserExists(all, user)
	}
	if err != nil {
		return err
	}
	if user == s.connection.login.User {
		return fmt.Errorf("you are logged in as %s, and could lock yourself out; log in as another administrator", user)
	}
	if err := s.confirm("delete user " + user); err != nil {
		return err
	}
	if err := s.manage.DeleteUser(s.ctx, user, all[user]); err != nil {
		return err
	}
	if acls, _ := s.manage.ACLs(s.ctx, new("User:"+user)); len(acls) > 0 { // a cluster without an authorizer returns an error
		s.notef("A new user of that name would get the same rights. See `millrace acl list %s` and `millrace role list`.", display.ShellWord(user))
	}
	return s.show(deletion{args, true}, func() { s.printf("Deleted user %s.", user) })
}
