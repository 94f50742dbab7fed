package admin

import (
	"cmp"
	"context"
	"maps"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"millrace/broker/base/naming"
	"millrace/tools/client/display"
)

// ListedGroup is a row of a list of groups. AddDetails sets the fields from Members on.
type ListedGroup struct {
	Name      string           `json:"group"`
	Type      string           `json:"type"`
	State     string           `json:"state"`
	Members   display.Optional `json:"members"`
	Lag       display.Optional `json:"lag"`
	Timing    *Timing          `json:"timing,omitempty"`
	Topics    []string         `json:"topics,omitzero"`
	BeyondEnd int              `json:"offsets_beyond_end,omitzero"`
	Err       error            `json:"-"` // why the details are unknown
}

// ListGroups lists the groups of applications by name, which leaves out those of redrives. With an error, it returns those that it
// has found.
func ListGroups(ctx context.Context, client *kgo.Client) ([]ListedGroup, error) {
	listed, err := kadm.NewClient(client).ListGroups(ctx)
	rows := []ListedGroup{}
	for _, g := range listed.Sorted() {
		if !naming.IsRedriveGroup(g.Group) {
			rows = append(rows, ListedGroup{g.Group, strings.ToLower(g.GroupType), g.State, display.None, display.None, nil, []string{}, 0, nil})
		}
	}
	return rows, err
}

// GroupNames returns the names of groups.
func GroupNames(rows []ListedGroup) (names []string) {
	for _, g := range rows {
		names = append(names, g.Name)
	}
	return names
}

// AddDetails completes rows. A group that cannot be read does not affect the others.
func AddDetails(ctx context.Context, client *kgo.Client, rows []ListedGroup) error {
	groups, err := DescribeGroups(ctx, client, GroupNames(rows)...)
	AddTiming(ctx, client, maps.Values(groups))
	for i, row := range rows {
		switch g := groups[row.Name]; {
		case g == nil:
			rows[i].Err = cmp.Or[error](err, kerr.GroupIDNotFound)
		case g.Err != nil:
			rows[i].Err = g.Err
		default:
			rows[i] = ListedGroup{g.Group, g.Type, g.State, display.Optional(len(g.Members)), g.Lag, g.Timing, g.Topics(), g.BeyondEnd, nil}
		}
	}
	return err
}
