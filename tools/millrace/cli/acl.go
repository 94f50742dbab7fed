package cli

import (
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/tools/client/admin"
)

func aclCommand() *cobra.Command {
	return parent("acl", "Say who may do what", "  millrace acl allow alice produce --topic orders\n  millrace acl list",
		aclAllowCommand(), aclDenyCommand(), aclListCommand(), aclDeleteCommand())
}

// listACLs returns the ACLs in the order in which they are printed.
func listACLs(acls []admin.ACL) []admin.ListedACL {
	return convert(slices.SortedFunc(slices.Values(acls), admin.CompareACLs), admin.ACL.Listed)
}

func (s *session) printACLs(acls []admin.ListedACL) {
	header := []any{"PRINCIPAL", "PERMISSION", "OPERATION", "RESOURCE", "NAME", "HOST"}
	if slices.ContainsFunc(acls, func(a admin.ListedACL) bool { return a.Warning != "" }) {
		header = append(header, "WARNING")
	}
	for t, a := range tableOf(s, acls, header...) {
		if a.Prefix {
			a.Name += "*"
		}
		t.row([]any{a.Principal, a.Permission, a.Operation, a.Resource, a.Name, a.Host, a.Warning}[:len(header)]...)
	}
}

// changedACLs is the result of a verb that adds or deletes ACLs.
type changedACLs struct {
	ACLs    []admin.ListedACL `json:"acls"`
	Applied bool              `json:"applied"`
}

func (s *session) showChangedACLs(acls []admin.ACL, past, infinitive string) error {
	result := changedACLs{listACLs(acls), !s.dryRun}
	return s.show(result, func() {
		s.printACLs(result.ACLs)
		s.printf("\n%s %s.", s.tense(past, infinitive), plural(len(acls), "ACL"))
	})
}

// aclFlags select resources and a host.
type aclFlags struct {
	names   map[kmsg.ACLResourceType]*[]string
	cluster bool
	host    string
}

func (f *aclFlags) add(cmd *cobra.Command) {
	f.names = map[kmsg.ACLResourceType]*[]string{
		topicResource: cmd.Flags().StringArrayP("topic", "t", nil, "the `TOPIC`, or a prefix followed by *; may be repeated"),
		groupResource: cmd.Flags().StringArrayP("group", "g", nil, "the `GROUP`, or a prefix followed by *; may be repeated"),
		txnResource:   cmd.Flags().StringArray("transactional-id", nil, "the transactional `ID`, or a prefix followed by *; may be repeated"),
	}
	cmd.Flags().BoolVar(&f.cluster, "cluster", false, "the cluster itself")
	cmd.Flags().StringVar(&f.host, "host", "", "only for clients at the IP `ADDRESS`")
	completeFlag(cmd, "topic", (*session).topicNames)
	completeFlag(cmd, "group", (*session).groupNames)
}

// resources returns the resources that the flags name.
func (f *aclFlags) resources() (resources []admin.Resource) {
	for kind, names := range f.names {
		for _, name := range *names {
			resources = append(resources, admin.ParseResource(kind, name))
		}
	}
	if f.cluster {
		resources = append(resources, admin.Cluster)
	}
	return resources
}

// selects reports whether an ACL has the flags' host, and matches one of their resources. Absent flags select everything.
func (f *aclFlags) selects(a admin.ACL, matches func(ofACL, named admin.Resource) bool) bool {
	resources := f.resources()
	matchesACL := func(r admin.Resource) bool { return matches(a.Resource, r) }
	return (f.host == "" || f.host == a.Host) && (resources == nil || slices.ContainsFunc(resources, matchesACL))
}

// parseOperations splits a comma-separated list of operations and short forms.
func parseOperations(list string) ([]string, error) {
	valid := admin.Operations()
	words := strings.Split(strings.ReplaceAll(strings.ToLower(list), "_", "-"), ",")
	for _, word := range words {
		if !slices.Contains(valid, word) {
			return nil, unknown("operation", word, valid, "use produce, consume, or one of those in `millrace acl allow --help`")
		}
	}
	return words, nil
}
