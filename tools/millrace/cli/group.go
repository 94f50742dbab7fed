package cli

import (
	"fmt"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"

	"millrace/tools/client/admin"
	"millrace/tools/client/records"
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

// retryAtCoordinator is retry with a new client for each attempt. For the requests that read groups, franz-go keeps using
// a coordinator that it can no longer connect to.
func (s *session) retryAtCoordinator(request func(*session) error) error {
	return s.retry(func() (err error) {
		attempt := *s
		if attempt.client, err = s.newClient(); err != nil {
			return err
		}
		defer attempt.client.Close()
		attempt.admin = kadm.NewClient(attempt.client)
		return request(&attempt)
	})
}

// findGroup returns a group with its lag. If the coordinator does not know the group, it returns an empty one.
func (s *session) findGroup(name string) (g *admin.Group, exists bool, err error) {
	err = s.retryAtCoordinator(func(s *session) (err error) {
		g, exists, err = admin.FindPartition(s.ctx, s.client, name)
		return err
	})
	if err != nil {
		return g, false, fmt.Errorf("describe group %s: %w", name, err)
	}
	return g, exists, nil
}

// group returns an existing group with its lag.
func (s *session) group(name string) (*admin.Group, error) {
	g, exists, err := s.findGroup(name)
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

// committedOffsets returns a group's offsets of one topic.
func (s *session) committedOffsets(group, topic string) (committed offsets, err error) {
	err = s.retryAtCoordinator(func(s *session) (err error) {
		committed, err = records.Committed(s.ctx, s.client, group, topic)
		return err
	})
	return committed, err
}
