package groups

import (
	"embed"
	"html/template"
	"net/http"
	"net/url"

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
		{Pattern: "GET /groups", Handle: list, OwnClient: true},
		{Pattern: "GET /groups/view", Handle: withGroup(show), OwnClient: true},
		{Pattern: "GET /groups/plots", Handle: plots},
		{Pattern: "GET /groups/reset", Handle: withGroup(reset), OwnClient: true},
		{Pattern: "POST /groups/reset", Handle: withGroup(reset), OwnClient: true, Needs: ui.Needs{Group: "consume", Topic: "consume"}},
		{Pattern: "POST /groups/delete", Handle: remove, Needs: ui.Needs{Group: "delete"}},
	}
}

// withGroup returns a handler that passes the requested group to page.
func withGroup(page func(*ui.Request, *admin.Group) (ui.Response, error)) func(*ui.Request) (ui.Response, error) {
	return func(r *ui.Request) (ui.Response, error) {
		g, exists, err := admin.FindGroup(r.Briefly(), r.Client(), r.FormValue("group"))
		if err != nil {
			return nil, err
		}
		if !exists {
			return nil, unknownGroup(g.Group)
		}
		return page(r, g)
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
