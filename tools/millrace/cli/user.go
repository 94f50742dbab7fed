package cli

import (
	"strings"

	"github.com/spf13/cobra"
)

func userCommand() *cobra.Command {
	list := online(&cobra.Command{
		Use:     "list",
		Short:   "List the users that have a SCRAM password",
		Example: "  millrace user list",
	}, listUsers)
	return parent("user", "Manage users and their passwords", "  millrace user create alice\n  millrace user list",
		userCreateCommand(), userPasswordCommand(), list, userDeleteCommand())
}

func (s *session) unknownUser(name string) error {
	return unknown("user", name, s.userNames(), "list the users with `millrace user list`")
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
	listed := convert(all.Names(), func(name string) listedUser { return listedUser{name, all.Mechanisms(name)} })
	return s.show(listed, func() {
		for t, l := range tableOf(s, listed, "USER", "MECHANISMS") {
			t.row(l.User, strings.Join(l.Mechanisms, ","))
		}
	})
}
