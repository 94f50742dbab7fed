package groups

import (
	"cmp"
	"errors"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"

	"millrace/tools/client/admin"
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
	MoreTopics map[string]int // by group, the number of topics that its row leaves out
	List       ui.List
	Incomplete *ui.Problem
}

type listedGroup = admin.ListedGroup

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
	listed, err := admin.ListGroups(r.Briefly(), r.Client())
	if shards, ok := errors.AsType[*kadm.ShardErrors](err); err != nil && (!ok || shards.AllFailed) {
		return nil, err
	}
	l := groupList{Tabs: typeTabs, Tab: typeTabs[0].Label, Rows: listed, MoreTopics: map[string]int{}, Incomplete: r.Explain(err)}
	for _, tab := range typeTabs[1:] {
		if wanted := strings.ToLower(tab.Label); wanted == r.FormValue("type") {
			l.Tab, l.Rows = tab.Label, slices.DeleteFunc(l.Rows, func(g listedGroup) bool { return g.Type != wanted })
		}
	}
	table := groupTable
	table.Load = func(rows []listedGroup) {
		l.Incomplete = cmp.Or(r.Explain(admin.AddDetails(r.Briefly(), r.Client(), rows)), l.Incomplete)
		for i, g := range rows {
			rows[i].Topics = slices.Clone(g.Topics[:min(len(g.Topics), listedTopics)])
			l.MoreTopics[g.Name] = len(g.Topics) - len(rows[i].Topics)
		}
	}
	l.Rows, l.List = table.Page(r, l.Rows)
	return ui.Page{Title: "Groups", View: views.View("list.html"), Data: l, Live: l.List.Live("results")}, nil
}
