package cli

import (
	"fmt"
	"maps"
	"strings"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"

	"millrace/tools/client/admin"
)

type listedGroup struct {
	Group   string        `json:"group"`
	Type    string        `json:"type"`
	State   string        `json:"state"`
	Members optional      `json:"members"`
	Lag     optional      `json:"lag"`
	Timing  *admin.Timing `json:"timing,omitempty"`
	Topics  []string      `json:"topics"`

	BeyondEnd int `json:"offsets_beyond_end,omitzero"`
}

func groupListCommand() *cobra.Command {
	return online(&cobra.Command{
		Use:     "list [GROUP...]",
		Aliases: []string{"ls"},
		Short:   "List the groups with their lag",
		Example: "  millrace group list\n  millrace group list 'billing*'\n  millrace group list --json | jq '.[] | select(.lag > 1000)'",
		Args:    arguments(0, unlimited),
	}, listGroups)
}

func (s *session) listedGroups() (groups kadm.ListedGroups, err error) {
	err = s.retry(func() (err error) {
		groups, err = admin.ListGroups(s.ctx, s.client)
		return err
	})
	return groups, err
}

func listGroups(s *session, patterns []string) error {
	groups, err := s.listedGroups()
	if err != nil {
		return fmt.Errorf("list groups: %w", err)
	}
	matches := matcher(patterns...)
	maps.DeleteFunc(groups, func(name string, _ kadm.ListedGroup) bool { return !matches(name) })
	described, err := admin.DescribeGroups(s.ctx, s.client, groups.Groups()...)
	if err != nil {
		return fmt.Errorf("describe groups: %w", err)
	}
	admin.AddTiming(s.ctx, s.client, maps.Values(described))
	listed := []listedGroup{}
	for _, g := range groups.Sorted() {
		l := listedGroup{g.Group, strings.ToLower(g.GroupType), g.State, none, none, nil, []string{}, 0}
		if d := described[g.Group]; d != nil && d.Err == nil {
			l.Type, l.Members, l.Lag, l.Topics = d.Type, optional(len(d.Members)), d.Lag, d.Topics()
			l.Timing, l.BeyondEnd = d.Timing, d.BeyondEnd
		}
		listed = append(listed, l)
	}
	return s.show(listed, func() {
		t := s.table("GROUP", "TYPE", "STATE", "MEMBERS", "LAG", "BEHIND", "LAST-COMMIT", "CATCH-UP", "TOPICS")
		for _, l := range listed {
			behind, lastCommit, catchUp := timingCells(l.Timing)
			t.row(l.Group, l.Type, l.State, l.Members, l.Lag, behind, lastCommit, catchUp, joinFirst(l.Topics))
		}
		t.flush()
		for _, l := range listed {
			if l.BeyondEnd > 0 {
				printBeyondEnd(s, described[l.Group])
			}
		}
	})
}
