package cli

import (
	"strings"

	"github.com/spf13/cobra"

	"millrace/tools/client/admin"
)

func userCommand() *cobra.Command {
	list := online(&cobra.Command{
		Use:     "list",
		Aliases: []string{"ls"},
		Short:   "List the users that have a SCRAM password",
		Example: "  millrace user list",
		Args:    arguments(0, 0),
	}, listUsers)
	return parent("user", "Manage users and their passwords", "  millrace user create alice\n  millrace user list",
		userCreateCommand(), userPasswordCommand(), list, userDeleteCommand())
}

func checkUserExists(u admin.Users, name string) error {
	if u[name] == nil {
		return unknown("user", name, u.Names(), "list the users with `millrace user list`")
	}
	return nil
}

// userNames is for suggestions, so it returns nothing after an error.
func (s *session) userNames() []string {
	all, _ := s.manage.Users(s.ctx)
	return all.Names()
}

type listedUser struct {
	User       string   `json:"user"`
	Mechanisms []string `json:"mechanisms"`
}

func listUsers(s *session, _ []string) error {
	all, err := s.manage.Users(s.ctx)
	if err != nil {
		return err
	}
	listed := []listedUser{}
	for _, name := range all.Names() {
		l := listedUser{User: name}
		for _, m := range all[name] {
			l.Mechanisms = append(l.Mechanisms, m.String())
		}
		listed = append(listed, l)
	}
	return s.show(listed, func() {
		t := s.table("USER", "MECHANISMS")
		for _, l := range listed {
			t.row(l.User, strings.Join(l.Mechanisms, ","))
		}
		t.flush()
	})
}
