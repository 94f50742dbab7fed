package groups

import (
	"embed"
	"html/template"
	"net/http"
	"net/url"

	"github.com/twmb/franz-go/pkg/kgo"

	"millrace/tools/client/admin"
	"millrace/tools/client/display"
	"millrace/tools/web/console/ui"
)

//go:embed templates
var templates embed.FS

var views = ui.NewViews(templates, template.FuncMap{"tone": tone})

// Routes returns the pages.
func Routes() []ui.Route {
	return []ui.Route{
		{Pattern: "GET /groups", Handle: list},
		{Pattern: "GET /groups/view", Handle: withGroup(show)},
		{Pattern: "GET /groups/plots", Handle: plots},
		{Pattern: "GET /groups/reset", Handle: withGroup(reset)},
		{Pattern: "POST /groups/reset", Handle: withGroup(reset), Needs: ui.Needs{Group: "consume", Topic: "consume"}},
		{Pattern: "POST /groups/delete", Handle: remove, Needs: ui.Needs{Group: "delete"}},
	}
}

// withGroup returns a handler that passes the requested group to page, with the client that has found its coordinator.
func withGroup(page func(*ui.Request, *kgo.Client, *admin.Group) (ui.Response, error)) func(*ui.Request) (ui.Response, error) {
	return func(r *ui.Request) (ui.Response, error) {
		client, err := r.Caller().NewClient() // package lag says why the shared client will not do
		if err != nil {
			return nil, err
		}
		ctx, cancel := r.Briefly()
		defer cancel()
		g, exists, err := admin.FindPartition(ctx, client, r.FormValue("group"))
		if err != nil {
			return nil, err
		}
		if !exists {
			return nil, unknownGroup(g.Group)
		}
		return page(r, client, g)
	}
}

func unknownGroup(name string) error {
	return ui.NotFound("Group not found", "There is no group “"+name+"”. It may have been deleted, or its offsets may have expired.")
}

// stillActive is the refusal of a change to a group with members.
func stillActive(name, consequence string) *ui.Problem {
	return &ui.Problem{
		Status: http.StatusConflict, Title: "The group is active",
		Text:    "Stop the members of " + name + " first, because " + consequence + ". A member that was killed counts until its session times out.",
		Command: "millrace group describe " + display.ShellWord(name),
	}
}

func groupURL(name string) string { return "/groups/view?group=" + url.QueryEscape(name) }

var allGroups = ui.Link{Label: "Groups", URL: "/groups"}

// tone returns the tone of a group's state.
func tone(state string) string {
	switch state {
	case "Stable":
		return "ok"
	case "Empty", "Dead":
		return "neutral"
	}
	return "warn"
}
