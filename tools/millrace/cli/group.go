package cli

import (
	"fmt"

	"github.com/spf13/cobra"

	"millrace/tools/client/admin"
)

func groupCommand() *cobra.Command {
	return parent("group", "Inspect, rewind and delete groups of every type",
		"  millrace group list\n  millrace group describe billing",
		groupListCommand(),
		groupDescribeCommand(),
		groupSeekCommand(),
		groupCopyOffsetsCommand(),
		groupDeleteOffsetsCommand(),
		groupDeleteCommand(),
	)
}

// group returns an existing group with its lag.
func (s *session) group(name string) (*admin.Group, error) {
	g, exists, err := s.manage.Group(s.ctx, name)
	if err == nil && !exists {
		err = unknown("group", name, s.groupNames(), "list the groups with `millrace group list`")
	}
	return g, err
}

// killedMembers follows a refusal that the members of a group cause.
const killedMembers = "One that was killed counts until its session times out, by default after 45 s"

func requireNoMembers(g *admin.Group) error {
	if len(g.Members) == 0 {
		return nil
	}
	return fmt.Errorf("group %s has %s; stop its consumers first (`millrace group describe %[1]s` lists them). %[3]s",
		g.Group, plural(len(g.Members), "member"), killedMembers)
}
