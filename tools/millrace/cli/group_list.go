package cli

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"
)

type listedGroup struct {
	Group   string   `json:"group"`
	State   string   `json:"state"`
	Members optional `json:"members"`
	Lag     optional `json:"lag"`
	Topics  []string `json:"topics"`
}

func groupListCommand() *cobra.Command {
	return online(&cobra.Command{
		Use:     "list",
		Aliases: []string{"ls"},
		Short:   "List the consumer groups with their lag",
		Example: "  millrace group list\n  millrace group list --json | jq '.[] | select(.lag > 1000)'",
		Args:    arguments(0, 0),
	}, listGroups)
}

func listGroups(s *session, _ []string) error {
	var groups kadm.ListedGroups
	err := s.retry(func() (err error) {
		groups, err = s.admin.ListGroups(s.ctx)
		return err
	})
	if err != nil {
		return fmt.Errorf("list groups: %w", err)
	}
	var lags kadm.DescribedGroupLags
	if len(groups) > 0 {
		if lags, err = s.admin.Lag(s.ctx, groups.Groups()...); err != nil {
			return fmt.Errorf("describe groups: %w", err)
		}
	}
	listed := []listedGroup{}
	for _, g := range groups.Sorted() {
		l := listedGroup{g.Group, g.State, none, none, []string{}}
		if lag, ok := lags[g.Group]; ok && lag.DescribeErr == nil {
			l.Members, l.Lag = optional(len(lag.Members)), totalLag(lag)
			l.Topics = append(l.Topics, slices.Sorted(maps.Keys(lag.Lag))...)
		}
		listed = append(listed, l)
	}
	return s.show(listed, func() {
		t := s.table("GROUP", "STATE", "MEMBERS", "LAG", "TOPICS")
		for _, l := range listed {
			t.row(l.Group, l.State, l.Members, l.Lag, strings.Join(l.Topics, ","))
		}
		t.flush()
	})
}
