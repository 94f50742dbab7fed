package cli

import (
	"fmt"
	"slices"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/tools/client/admin"
	"millrace/tools/client/display"
)

func aclDeleteCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "delete PRINCIPAL [OPERATIONS]",
		Short: "Delete ACLs of a user or a role",
		Long: "Delete the ACLs of a principal, both those that allow and those that deny. Operations and resources narrow the\n" +
			"choice. A resource selects only the ACLs with exactly that name or prefix.",
		Example: "  millrace acl delete alice produce --topic orders\n  millrace acl delete bob --yes",
		Args:    arguments(1, 2),
	}
	var flags aclFlags
	flags.add(cmd)
	addConfirmFlags(cmd)
	return online(cmd, func(s *session, args []string) error {
		acls, err := s.findACLs(&flags, args)
		if err != nil {
			return err
		}
		action := fmt.Sprintf("delete %s of %s", plural(len(acls), "ACL"), acls[0].Principal)
		if err := s.perform(action, func() error { return s.manage.DeleteACLs(s.ctx, acls) }); err != nil {
			return err
		}
		return s.showChangedACLs(acls, "Deleted", "delete")
	})
}

// findACLs returns at least one ACL, or an error.
func (s *session) findACLs(flags *aclFlags, args []string) (acls []admin.ACL, err error) {
	var words []string
	if len(args) > 1 {
		if words, err = parseOperations(args[1]); err != nil {
			return nil, err
		}
	}
	// Other tools can make ACLs for user:alice or for the literal name orders*. If one exists, the words that the list shows mean that one.
	principal := args[0]
	if acls, err = s.manage.ACLs(s.ctx, &principal); err == nil && len(acls) == 0 {
		principal = admin.FullPrincipal(principal)
		acls, err = s.manage.ACLs(s.ctx, &principal)
	}
	if err != nil {
		return nil, err
	}
	existing := map[admin.Resource]bool{}
	for _, a := range acls {
		existing[a.Resource] = true
	}
	sameResource := func(ofACL, named admin.Resource) bool {
		literal := admin.Resource{Type: named.Type, Pattern: kmsg.ACLResourcePatternTypeLiteral, Name: named.Name + "*"}
		if named.Pattern == kmsg.ACLResourcePatternTypePrefixed && existing[literal] {
			return ofACL == literal
		}
		return ofACL == named
	}
	acls = slices.DeleteFunc(acls, func(a admin.ACL) bool {
		meant := func(word string) bool { return admin.OperationOn(a.Resource.Type, word) == a.Listed().Operation }
		_, isMembership := a.MemberOf()
		return isMembership || !flags.selects(a, sameResource) || words != nil && !slices.ContainsFunc(words, meant)
	})
	if len(acls) == 0 {
		return nil, fmt.Errorf("%s has no such ACL; see `millrace acl list %s`", principal, display.ShellWord(args[0]))
	}
	return acls, nil
}
