package groups

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"

	"millrace/broker/base/metrics/status"
	"millrace/tools/client/admin"
	"millrace/tools/client/display"
	"millrace/tools/client/health"
	"millrace/tools/web/console/ui"
)

type groupPage struct {
	*admin.Group
	Name          string
	Period        ui.Period
	Tabs          []ui.Link
	Tab           string
	List          ui.List
	PartitionRows []admin.GroupPartition
	MemberRows    []admin.GroupMember
	MostLag       display.Optional
	Clients       map[string]string // the label of each member
	Delivery      *delivery
	Stuck         admin.Stuck
}

// maxStuckNotices is the number of stuck partitions that are explained above the table.
const maxStuckNotices = 3

var memberTable = ui.Table[admin.GroupMember]{
	Text: func(m admin.GroupMember) string { return m.ID + " " + m.Client + " " + m.Host },
	Columns: ui.Columns[admin.GroupMember]{
		"client":   func(m admin.GroupMember) any { return m.Client },
		"host":     func(m admin.GroupMember) any { return m.Host },
		"assigned": func(m admin.GroupMember) any { return groupPage{}.Assignment(m) },
		"member":   func(m admin.GroupMember) any { return m.ID },
	},
}

func (p groupPage) partitionTable() ui.Table[admin.GroupPartition] {
	type row = admin.GroupPartition
	return ui.Table[row]{
		Text:  func(p row) string { return fmt.Sprint(p.Topic, "-", p.Partition) },
		Order: "topic",
		Columns: ui.Columns[row]{
			"topic":       func(r row) any { return r.Topic },
			"partition":   func(r row) any { return r.Partition },
			"reader":      func(r row) any { return p.Reader(r) },
			"committed":   func(r row) any { return r.Committed },
			"end":         func(r row) any { return r.End },
			"lag":         func(r row) any { return r.Lag },
			"behind":      func(r row) any { return secondsBehind(r.Timing) },
			"last-commit": func(r row) any { return commitAge(r.Timing) },
			"catch-up":    func(r row) any { return catchUpSeconds(r.Timing) },
		},
	}
}

// Reader names the member that reads a partition, or counts them if there are several.
func (p groupPage) Reader(of admin.GroupPartition) string {
	switch len(of.Members) {
	case 0:
		return ""
	case 1:
		return cmp.Or(p.Clients[of.Members[0]], of.Members[0])
	}
	return display.Plural(len(of.Members), "member")
}

func show(r *ui.Request, g *admin.Group) (ui.Response, error) {
	admin.AddTiming(r.Context(), r.Client(), slices.Values([]*admin.Group{g}))
	p := groupPage{Group: g, Name: g.Group, Period: r.Period(), Clients: map[string]string{}, Delivery: readDelivery(r, g)}
	p.Tabs = []ui.Link{{Label: "Partitions", URL: groupURL(g.Group)}, {Label: "Members", URL: groupURL(g.Group) + "&tab=members"}}
	for _, m := range g.Members {
		p.Clients[m.ID] = m.Label()
	}
	if r.FormValue("tab") == "members" {
		p.Tab = "Members"
		p.MemberRows, p.List = memberTable.Page(r, g.Members)
	} else {
		p.Tab = "Partitions"
		p.PartitionRows, p.List = p.partitionTable().Page(r, g.Partitions)
	}
	for _, partition := range g.Partitions {
		p.MostLag = max(p.MostLag, partition.Lag)
	}
	p.Stuck = g.ExplainStuck(maxStuckNotices)
	return ui.Page{Title: display.Visible(g.Group), Breadcrumbs: []ui.Link{allGroups}, View: views.View("group.html"), Data: p, Live: []string{"summary", "results"}}, nil
}

// Assignment returns a line for each topic of a member, such as "orders: 0, 3".
func (groupPage) Assignment(m admin.GroupMember) (lines []string) {
	for _, topic := range slices.Sorted(maps.Keys(m.Assigned)) {
		numbers := fmt.Sprint(slices.Sorted(maps.Keys(m.Assigned[topic])))
		lines = append(lines, topic+": "+strings.ReplaceAll(strings.Trim(numbers, "[]"), " ", ", "))
	}
	return lines
}

func plots(r *ui.Request) (ui.Response, error) {
	name, period := r.FormValue("group"), r.Period()
	nodes, err := health.FetchStatus(r.Context(), r.Client(), status.Query{History: period.Length, Step: period.Step, Group: name})
	if err != nil {
		return nil, err
	}
	plot, lags := ui.Plot{Unit: ui.Count}, ui.Series{Name: "Records"}
	for _, g := range nodes.Groups() {
		for _, point := range g.History {
			if g.Name == name && point.Lag >= 0 {
				plot.Times, lags.Values = append(plot.Times, point.Time), append(lags.Values, float64(point.Lag))
			}
		}
	}
	plot.Series = []ui.Series{lags}
	if len(plot.Times) == 0 {
		plot.Note = "A broker with very many groups keeps a history only for those with most lag"
	}
	return ui.JSON{Value: ui.Plots{"lag": plot}}, nil
}

func remove(r *ui.Request) (ui.Response, error) {
	name := r.FormValue("group")
	err := r.Manage().DeleteGroup(r.Context(), name)
	switch {
	case errors.Is(err, kerr.NonEmptyGroup):
		return nil, stillActive(name, "only an empty group can be deleted")
	case errors.Is(err, kerr.GroupIDNotFound):
		return nil, unknownGroup(name)
	case err != nil:
		return nil, err
	}
	return ui.Redirect{URL: allGroups.URL, Flash: "Deleted group " + name + "."}, nil
}
