package cli

import (
	"cmp"
	"errors"
	"fmt"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
)

func groupCommand() *cobra.Command {
	return parent("group", "Inspect, rewind and delete consumer groups",
		"  millrace group list\n  millrace group describe billing",
		groupListCommand(),
		groupDescribeCommand(),
		groupSeekCommand(),
		groupDeleteCommand(),
	)
}

// findGroup returns a group with its lag. exists is false if the coordinator does not know the group.
func (s *session) findGroup(name string) (g kadm.DescribedGroupLag, exists bool, err error) {
	err = s.retry(func() error {
		groups, err := s.admin.Lag(s.ctx, name)
		g = groups[name]
		return cmp.Or(err, g.Error())
	})
	// Older brokers describe an unknown group as dead.
	if errors.Is(err, kerr.GroupIDNotFound) || err == nil && g.State == "Dead" {
		return g, false, nil
	}
	if err != nil {
		return g, false, fmt.Errorf("describe group %s: %w", name, err)
	}
	return g, true, nil
}

// group returns an existing group with its lag.
func (s *session) group(name string) (kadm.DescribedGroupLag, error) {
	g, exists, err := s.findGroup(name)
	if err == nil && !exists {
		err = unknown("group", name, s.groupNames(), "list the groups with `millrace group list`")
	}
	return g, err
}

func requireNoMembers(g kadm.DescribedGroupLag) error {
	if len(g.Members) == 0 {
		return nil
	}
	return fmt.Errorf("group %s has %s; stop its consumers first (`millrace group describe %[1]s` lists them)", g.Group, plural(len(g.Members), "member"))
}

// totalLag is unknown if the lag of any existing partition is.
func totalLag(g kadm.DescribedGroupLag) (total optional) {
	if g.Error() != nil {
		return none
	}
	for _, p := range g.Lag.Sorted() {
		if p.Lag < 0 && !errors.Is(p.Err, kerr.UnknownTopicOrPartition) {
			return none
		}
		total += optional(max(p.Lag, 0))
	}
	return total
}

// committedOffsets returns a group's offsets of one topic.
func (s *session) committedOffsets(group, topic string) (offsets, error) {
	var fetched kadm.OffsetResponses
	err := s.retry(func() (err error) {
		fetched, err = s.admin.FetchOffsets(s.ctx, group)
		return cmp.Or(err, fetched.Error())
	})
	if err != nil && !errors.Is(err, kerr.GroupIDNotFound) {
		return nil, fmt.Errorf("read the offsets of group %s: %w", group, err)
	}
	committed := offsets{}
	for p, o := range fetched[topic] {
		if o.At >= 0 {
			committed[p] = o.At
		}
	}
	return committed, nil
}
