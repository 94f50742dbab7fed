package cli

import (
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"millrace/tools/client/admin"
)

func roleCommand() *cobra.Command {
	add := onlineFor(oneRole, &cobra.Command{
		Use:   "add ROLE USER...",
		Short: "Make users members of a role",
		Long: "Make users members of a role. Members have the rights that `millrace acl allow Role:ROLE` gives. A role needs no\n" +
			"creation: it exists while it has members or ACLs. Roles have no effect in Apache Kafka.",
		Example: "  millrace role add analysts alice bob\n  millrace acl allow Role:analysts consume --topic 'orders.*' --group '*'",
		Args:    arguments(2, unlimited),
	}, addMembers)
	remove := onlineFor(oneRole, &cobra.Command{
		Use:     "remove ROLE USER...",
		Short:   "Take users out of a role",
		Example: "  millrace role remove analysts bob",
		Args:    arguments(2, unlimited),
	}, removeMembers)
	list := online(&cobra.Command{
		Use:     "list",
		Short:   "List the roles and their members",
		Long:    "List the roles. Members by a token's claim are not listed. `millrace acl list Role:ROLE` shows a role's rights.",
		Example: "  millrace role list",
	}, listRoles)
	destroy := onlineFor(oneRole, &cobra.Command{
		Use:     "delete ROLE",
		Short:   "Delete a role with its memberships and ACLs",
		Example: "  millrace role delete analysts",
	}, deleteRole)
	addYesFlag(destroy)
	return parent("role", "Give several users the same rights", "  millrace role add analysts alice\n  millrace role list", add, remove, list, destroy)
}

// roleNames is for suggestions, so it returns nothing after an error.
func (s *session) roleNames() []string {
	all, _ := s.manage.Roles(s.ctx)
	return all.Names()
}

// role returns an existing role.
func (s *session) role(name string) (admin.Role, error) {
	all, err := s.manage.Roles(s.ctx)
	if _, ok := all[name]; !ok && err == nil {
		err = unknown("role", name, all.Names(), "list the roles with `millrace role list`")
	}
	return all[name], err
}

// changedMembers is the result of adding or removing members.
type changedMembers struct {
	Role    string   `json:"role"`
	Members []string `json:"members"`
}

func parseMembers(args []string) (result changedMembers, acls []admin.ACL) {
	result.Role = admin.RoleName(args[0])
	for _, user := range args[1:] {
		result.Members, acls = append(result.Members, admin.FullPrincipal(user)), append(acls, admin.Membership(result.Role, user))
	}
	return result, acls
}

func addMembers(s *session, args []string) error {
	result, acls := parseMembers(args)
	if err := s.manage.CreateACLs(s.ctx, acls); err != nil {
		return err
	}
	return s.showLine(result, "Added %s to role %s.", strings.Join(result.Members, ", "), result.Role)
}

func removeMembers(s *session, args []string) error {
	result, acls := parseMembers(args)
	r, err := s.role(result.Role)
	if err != nil {
		return err
	}
	for _, a := range acls {
		if !slices.Contains(r.Memberships, a) {
			return fmt.Errorf("%s is not a member of role %s; see `millrace role list`", a.Principal, result.Role)
		}
	}
	if err := s.manage.DeleteACLs(s.ctx, acls); err != nil {
		return err
	}
	return s.showLine(result, "Removed %s from role %s.", strings.Join(result.Members, ", "), result.Role)
}

type listedRole struct {
	Role    string   `json:"role"`
	ACLs    int      `json:"acls"`
	Members []string `json:"members"`
}

func listRoles(s *session, _ []string) error {
	all, err := s.manage.Roles(s.ctx)
	if err != nil {
		return err
	}
	listed := convert(all.Names(), func(name string) listedRole { return listedRole{name, len(all[name].Rights), all[name].Members()} })
	return s.show(listed, func() {
		for t, l := range tableOf(s, listed, "ROLE", "ACLS", "MEMBERS") {
			t.row(l.Role, l.ACLs, strings.Join(l.Members, ","))
		}
	})
}

func deleteRole(s *session, args []string) error {
	name := admin.RoleName(args[0])
	r, err := s.role(name)
	if err != nil {
		return err
	}
	what := fmt.Sprintf("role %s with %s and %s", name, plural(len(r.Memberships), "membership"), plural(len(r.Rights), "ACL"))
	return s.confirmAndDelete(deletion{[]string{name}, true}, what, "", func() error {
		return s.manage.DeleteACLs(s.ctx, slices.Concat(r.Memberships, r.Rights))
	})
}
