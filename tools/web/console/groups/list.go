package groups

import (
	"errors"
	"maps"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"millrace/tools/client/admin"
	"millrace/tools/client/display"
	"millrace/tools/web/console/ui"
)

var typeTabs = []ui.Link{
	{Label: "All", URL: "/groups"},
	{Label: "Classic", URL: "/groups?type=" + admin.ClassicGroup},
	{Label: "Consumer", URL: "/groups?type=" + admin.ConsumerGroup},
	{Label: "Share", URL: "/groups?type=" + admin.ShareGroup},
	{Label: "Streams", URL: "/groups?type=" + admin.StreamsGroup},
}

type groupList struct {
	Tabs       []ui.Link
	Tab        string
	Rows       []listedGroup
	List       ui.List
	Incomplete *ui.Problem
}

type listedGroup struct {
	Name, Type, State string
	Topics            []string         // the first ones
	MoreTopics        int              // the number of the others
	Members, Lag      display.Optional // unknown if the group could not be read
	Timing            *admin.Timing
	BeyondEnd         int
}

// listedTopics is the number of topics that a row names.
const listedTopics = 3

var groupTable = ui.Table[listedGroup]{
	Text:  func(g listedGroup) string { return g.Name },
	Order: "group",
	Columns: ui.Columns[listedGroup]{
		"group": func(g listedGroup) any { return g.Name },
		"state": func(g listedGroup) any { return g.State },
		"type":  func(g listedGroup) any { return g.Type },
	},
	Loaded: ui.Columns[listedGroup]{
		"topics":      func(g listedGroup) any { return g.Topics },
		"members":     func(g listedGroup) any { return g.Members },
		"lag":         func(g listedGroup) any { return g.Lag },
		"behind":      func(g listedGroup) any { return secondsBehind(g.Timing) },
		"last-commit": func(g listedGroup) any { return commitAge(g.Timing) },
		"catch-up":    func(g listedGroup) any { return catchUpSeconds(g.Timing) },
	},
}

func list(r *ui.Request) (ui.Response, error) {
	client, err := r.Caller().NewClient()
	if err != nil {
		return nil, err
	}
	ctx, cancel := r.Briefly()
	defer cancel()
	listed, err := admin.ListGroups(ctx, client)
	if shards, ok := errors.AsType[*kadm.ShardErrors](err); err != nil && (!ok || shards.AllFailed) {
		return nil, err
	}
	l := groupList{Tabs: typeTabs, Tab: typeTabs[0].Label, Incomplete: r.Explain(err)}
	for _, g := range listed.Sorted() {
		l.Rows = append(l.Rows, listedGroup{Name: g.Group, Type: strings.ToLower(g.GroupType), State: g.State, Members: display.None, Lag: display.None})
	}
	for _, tab := range typeTabs[1:] {
		if wanted := strings.ToLower(tab.Label); wanted == r.FormValue("type") {
			l.Tab, l.Rows = tab.Label, slices.DeleteFunc(l.Rows, func(g listedGroup) bool { return g.Type != wanted })
		}
	}
	table := groupTable
	table.Load = func(rows []listedGroup) {
		if err := addDetails(r, client, rows); err != nil {
			l.Incomplete = r.Explain(err)
		}
	}
	l.Rows, l.List = table.Page(r, l.Rows)
	return ui.Page{Title: "Groups", View: views.View("list.html"), Data: l, Live: l.List.Live("results")}, nil
}

func addDetails(r *ui.Request, client *kgo.Client, rows []listedGroup) error {
	var names []string
	for _, g := range rows {
		names = append(names, g.Name)
	}
	ctx, cancel := r.Briefly()
	defer cancel()
	described, err := admin.DescribeGroups(ctx, client, names...)
	admin.AddTiming(ctx, client, maps.Values(described))
	for i := range rows {
		if g := described[rows[i].Name]; g != nil && g.Err == nil {
			row, topics := &rows[i], g.Topics()
			row.Topics = slices.Clone(topics[:min(len(topics), listedTopics)])
			row.MoreTopics, row.Members, row.Lag = len(topics)-len(row.Topics), display.Optional(len(g.Members)), g.Lag
			row.Timing, row.BeyondEnd = g.Timing, g.BeyondEnd
		}
	}
	return err
}
