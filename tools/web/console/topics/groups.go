package topics

import (
	"maps"
	"net/http"
	"slices"

	"millrace/tools/client/admin"
	"millrace/tools/web/console/ui"
)

type groupsPage struct {
	ui.Sorted[groupRow]
	Incomplete bool
}

type groupRow struct {
	*admin.Group
	TopicLag int64
}

var groupTable = ui.Table[groupRow]{
	Text:  func(g groupRow) string { return g.Group.Group },
	Order: "group",
	Columns: ui.Columns[groupRow]{
		"group":   func(g groupRow) any { return g.Group.Group },
		"type":    func(g groupRow) any { return g.Type },
		"state":   func(g groupRow) any { return g.State },
		"members": func(g groupRow) any { return len(g.Members) },
		"lag":     func(g groupRow) any { return g.TopicLag },
	},
}

// showGroups describes every group, because the protocol cannot ask for those of a topic.
func showGroups(r *ui.Request, t topic) (ui.Response, error) {
	listed, err := admin.ListGroups(r.Context(), r.Client())
	if err != nil && len(listed) == 0 {
		return nil, err
	}
	data := groupsPage{Incomplete: err != nil}
	groups, err := admin.DescribeGroups(r.Context(), r.Client(), admin.GroupNames(listed)...)
	if err != nil {
		return nil, err
	}
	for _, name := range slices.Sorted(maps.Keys(groups)) {
		row := groupRow{Group: groups[name]}
		data.Incomplete = data.Incomplete || row.Err != nil
		if slices.Contains(row.Topics(), t.Name) {
			row.TopicLag = int64(row.Group.TopicLag(t.Name))
			data.Rows = append(data.Rows, row)
		}
	}
	data.Rows, data.List = groupTable.Page(r, data.Rows)
	var shown []*admin.Group
	for _, row := range data.Rows {
		shown = append(shown, row.Group)
	}
	admin.AddTiming(r.Context(), r.Client(), slices.Values(shown))
	return t.page("Groups", "groups.html", http.StatusOK, data), nil
}
