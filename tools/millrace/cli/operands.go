package cli

import (
	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// operands declares what the leading arguments of a verb name. The zero value is for arguments that name nothing in the cluster.
type operands struct {
	count int // of such arguments, or unlimited
	// resource is their type in the ACL that explainDenial suggests. It is zero if they are not the names of resources.
	resource kmsg.ACLResourceType
	// topics returns the topics whose offline partitions the verb warns of. If it is nil, the verb warns of all.
	topics func(args []string) []string
	// names returns the shell's completions. It may be nil.
	names func(*session) []string
}

// arguments requires the operands, and accepts nothing after them.
func (o operands) arguments() cobra.PositionalArgs {
	if o.count == unlimited {
		return arguments(1, unlimited)
	}
	return arguments(o.count, o.count)
}

var (
	oneTopic        = operands{count: 1, resource: topicResource, topics: firstArgument, names: (*session).topicNames}
	manyTopics      = operands{count: unlimited, resource: topicResource, topics: allArguments, names: (*session).topicNames}
	oneQueue        = operands{count: 1, topics: queueAndDeadLetters, names: (*session).queueNames}
	oneQueueOrTopic = operands{count: 1, topics: queueAndDeadLetters, names: (*session).topicNames}
	oneGroup        = operands{count: 1, resource: groupResource, names: (*session).groupNames}
	twoGroups       = operands{count: 2, resource: groupResource, names: (*session).groupNames}
	manyGroups      = operands{count: unlimited, resource: groupResource, names: (*session).groupNames}
	oneTransaction  = operands{count: 1, resource: txnResource, names: (*session).transactionalIDs}
	oneMirror       = operands{count: 1, names: (*session).mirrorNames}
	oneRole         = operands{count: 1, names: (*session).roleNames}
)

func firstArgument(args []string) []string       { return args[:1] }
func allArguments(args []string) []string        { return args }
func queueAndDeadLetters(args []string) []string { return []string{args[0], "dlq." + args[0]} }
