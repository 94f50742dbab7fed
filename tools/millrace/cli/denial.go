package cli

import (
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/net/wire"
	"millrace/tools/client/admin"
	"millrace/tools/client/display"
	"millrace/tools/client/queues"
)

const (
	topicResource   = kmsg.ACLResourceTypeTopic
	groupResource   = kmsg.ACLResourceTypeGroup
	txnResource     = kmsg.ACLResourceTypeTransactionalId
	clusterResource = kmsg.ACLResourceTypeCluster
)

// deniedResources says which type of resource an error code is about.
var deniedResources = map[error]kmsg.ACLResourceType{
	kerr.TopicAuthorizationFailed:           topicResource,
	kerr.GroupAuthorizationFailed:           groupResource,
	kerr.TransactionalIDAuthorizationFailed: txnResource,
	kerr.ClusterAuthorizationFailed:         clusterResource,
}

// needs are the operations, as `acl allow` takes them, that a verb performs on each type of resource.
type needs map[kmsg.ACLResourceType]string

// verbNeeds has an entry for each verb that does more than describe, or for its parent.
var verbNeeds = map[string]needs{
	"produce":              {topicResource: "produce"},
	"consume":              {topicResource: "consume", groupResource: "consume"},
	"topic create":         {topicResource: "create,describe,describe-configs"},
	"topic describe":       {topicResource: "describe,describe-configs"},
	"topic alter":          {topicResource: "describe,alter-configs", clusterResource: "alter,describe-configs"},
	"topic add-partitions": {topicResource: "alter"},
	"topic trim":           {topicResource: "delete"},
	"topic delete":         {topicResource: "delete"},
	"queue":                {topicResource: "read"},
	"queue cancel":         {topicResource: "delete"},
	"queue work":           {topicResource: "consume", groupResource: "consume"},
	"trace":                {topicResource: "read"},
	"group seek":           {topicResource: "consume", groupResource: "consume"},
	"group delete":         {groupResource: "delete"},
	"group copy-offsets":   {topicResource: "consume", groupResource: "consume"},
	"group delete-offsets": {topicResource: "consume", groupResource: "delete,describe"},
	"cluster elect":        {clusterResource: "alter,describe-configs"},
	"cluster move":         {clusterResource: "alter,describe-configs"},
	"cluster moves":        {clusterResource: "describe,describe-configs"},
	"txn list":             {topicResource: "read"},
	"txn abort":            {topicResource: "read", txnResource: "write", clusterResource: "alter"},
	"client close":         {clusterResource: "alter"},
	"config get":           {topicResource: "describe,describe-configs", groupResource: "describe-configs", clusterResource: "describe-configs"},
	"config set":           {topicResource: "describe,alter-configs", groupResource: "alter-configs", clusterResource: "alter-configs"},
	"cluster":              {clusterResource: "alter,alter-configs"},
	"cluster self-test":    {clusterResource: "alter"},
	"cluster log-level":    {clusterResource: "alter-configs"},
	"cluster can-stop":     {topicResource: "describe,describe-configs"},
	"cluster status":       {},
	"cluster voter list":   {},
	"mirror":               {clusterResource: "alter"},
	"mirror list":          {},
	"mirror status":        {},
	"tier claim":           {clusterResource: "alter"},
	"backup":               {clusterResource: "alter,alter-configs"},
	"backup list":          {clusterResource: "alter"},
	"backup verify":        {clusterResource: "alter"},
	"backup delete":        {clusterResource: "alter"},
	"restore":              {clusterResource: "alter"},
	"verify":               {topicResource: "read,describe-configs"},
	"user":                 {clusterResource: "alter"},
	"user list":            {},
	"acl":                  {clusterResource: "alter"},
	"acl list":             {},
	"role":                 {clusterResource: "alter"},
	"role list":            {},
	"quota":                {clusterResource: "alter-configs"},
	"quota list":           {clusterResource: "describe-configs"},
}

func needsOf(cmd *cobra.Command) needs {
	for words := strings.Fields(cmd.CommandPath())[1:]; len(words) > 0; words = words[:len(words)-1] {
		if n, ok := verbNeeds[strings.Join(words, " ")]; ok {
			return n
		}
	}
	return nil
}

func isDenial(err error) bool {
	code, ok := errors.AsType[*kerr.Error](err)
	return ok && deniedResources[code] != kmsg.ACLResourceTypeUnknown
}

// explainDenial replaces the text of a denial with the command that would allow the verb.
func (s *session) explainDenial(o operands, cmd *cobra.Command, args []string, err error) error {
	if denial, ok := errors.AsType[*queues.Denial](err); ok {
		return &wire.Error{Message: deniedUnless(denial.Command(s.connection.principal()))}
	}
	if !isDenial(err) {
		return err
	}
	code, _ := errors.AsType[*kerr.Error](err)
	denied, n := deniedResources[code], needsOf(cmd)
	if denied == clusterResource && cmd.Name() == "produce" { // InitProducerId needs the right to write to any topic
		denied = topicResource
	}
	operations := cmp.Or(n[denied], "describe")
	if operations == "consume" && (cmd.Name() == "work" || cmd.Name() == "consume" && flagText(cmd, "share") == args[0]) {
		return &wire.Error{Code: err, Message: deniedUnless(display.AllowCommand(s.connection.principal(), operations, display.ResourceFlag("queue", args[0])))}
	}
	var flags []string
	for _, kind := range admin.ResourceKinds {
		names := o.resourceNames(cmd, args, kind)
		switch {
		case kind.Type == denied && (kind.Type == clusterResource || len(names) == 0):
			flags = append(flags, display.ResourceFlag(kind.Name, strings.ToUpper(kind.Name)))
		case kind.Type == denied || n[kind.Type] == operations:
			for _, name := range names {
				flags = append(flags, display.ResourceFlag(kind.Name, name))
			}
		}
	}
	return &wire.Error{Code: err, Message: deniedUnless(display.AllowCommand(s.connection.principal(), operations, flags...))}
}

func deniedUnless(command string) string {
	return "permission denied; an administrator can allow this with `" + command + "`"
}

// resourceNames returns the resources of one kind that a command line names.
func (o operands) resourceNames(cmd *cobra.Command, args []string, kind admin.ResourceKind) []string {
	if kind.Type == o.resource && len(args) > 0 {
		if o.count == unlimited {
			return args
		}
		return args[:o.count]
	}
	if f := cmd.Flags().Lookup(kind.Name); f != nil {
		if list, ok := f.Value.(pflag.SliceValue); ok {
			return list.GetSlice()
		}
	}
	names := []string{flagText(cmd, kind.Name)}
	if kind.Type == groupResource {
		names = append(names, flagText(cmd, "share"))
	}
	return slices.DeleteFunc(names, func(name string) bool { return name == "" })
}

// principal returns the name under which the broker knows this client, or a placeholder if only the broker can tell.
func (c connection) principal() string {
	if c.login.User != "" && !c.login.Delegated {
		return c.login.User
	}
	if c.login.Mechanism != "" {
		return "PRINCIPAL"
	}
	if loaded, err := readCredentials(c, c.tls.Load); err == nil && loaded.ClientCertificate() != nil {
		// This is the default mapping. The broker may have rules of its own.
		name, _ := loaded.Principal(tls.ConnectionState{VerifiedChains: [][]*x509.Certificate{{loaded.ClientCertificate()}}})
		return cmp.Or(name, "PRINCIPAL")
	}
	return "ANONYMOUS"
}
