package groups

import (
	"errors"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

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
	List       ui.List
	Incomplete *ui.Problem
}

type listedGroup struct {
	Name, Type, State string
	Details           *admin.Group // nil if the group could not be read
}

func list(r *ui.Request) (ui.Response, error) {
	client, err := r.Caller().NewClient()
	if err != nil {
		return nil, err
	}
	ctx, cancel := r.Briefly()
	defer cancel()
	listed, err := kadm.NewClient(client).ListGroups(ctx)
	if shards, ok := errors.AsType[*kadm.ShardErrors](err); err != nil && (!ok || shards.AllFailed) {
		return nil, err
	}
	l := groupList{Tabs: typeTabs, Tab: typeTabs[0].Label, Incomplete: r.Explain(err)}
	for _, g := range listed.Sorted() {
		l.Rows = append(l.Rows, listedGroup{Name: g.Group, Type: strings.ToLower(g.GroupType), State: g.State})
	}
	for _, tab := range typeTabs[1:] {
		if wanted := strings.ToLower(tab.Label); wanted == r.FormValue("type") {
			l.Tab, l.Rows = tab.Label, slices.DeleteFunc(l.Rows, func(g listedGroup) bool { return g.Type != wanted })
		}
	}
	l.Rows, l.List = ui.Paginate(r, l.Rows, func(g listedGroup) string { return g.Name })
	if err := addDetails(r, client, l.Rows); err != nil {
		l.Incomplete = r.Explain(err)
	}
	return ui.Page{Title: "Groups", View: views.View("list.html"), Data: l, Live: []string{"results"}}, nil
}

func addDetails(r *ui.Request, client *kgo.Client, rows []listedGroup) error {
	var names []string
	for _, g := range rows {
		names = append(names, g.Name)
	}
	ctx, cancel := r.Briefly()
	defer cancel()
	described, err := admin.DescribeGroups(ctx, client, names...)
	for i := range rows {
		if g := described[rows[i].Name]; g != nil && g.Err == nil {
			rows[i].Details = g
		}
	}
	return err
}
