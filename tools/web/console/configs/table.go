package configs

import (
	"cmp"
	"errors"
	"html/template"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"

	"millrace/broker/base/config"
	"millrace/tools/client/admin"
	"millrace/tools/client/configtable"
	"millrace/tools/client/queues"
	"millrace/tools/web/console/ui"
)

type table struct {
	ui.Sorted[row]
	Form *ui.Form
	URL  string // of the table when no row is being edited
}

type row struct {
	admin.Config
	Doc     string
	Own     bool   // it is set on the scope itself
	Unused  bool   // it has no effect in Millrace
	Fixed   string // why it cannot be changed here, if so
	EditURL string
	Editing bool
}

var configTable = ui.Table[row]{
	Text: func(c row) string { return c.Name + " " + c.Doc },
	Columns: ui.Columns[row]{
		"config": func(c row) any { return c.Name },
		"value":  func(c row) any { return c.sortValue() },
		"source": func(c row) any { return c.Source },
	},
}

// Edit answers both the GET and the POST of a page that consists of a scope's configs. page puts their table into its
// surroundings. The query parameter edit names the row that is shown as a form.
func Edit(r *ui.Request, scope admin.Scope, page func(table template.HTML) ui.Page) (ui.Response, error) {
	client := r.Manage()
	query := r.URL.Query()
	editing := query.Get("edit")
	query.Del("edit")
	t := table{Form: ui.NewForm(), URL: withQuery(r, query)}
	if r.Method == http.MethodPost {
		t.Form = r.Submitted()
		if flash := change(r, client, scope, t.Form); flash != "" {
			return ui.Redirect{URL: t.URL, Flash: flash}, nil
		}
		editing = t.Form.Get("name")
	}
	configs, err := client.Configs(r.Context(), scope)
	if err != nil {
		return nil, err
	}
	t.Rows, t.List = configTable.Page(r, rows(scope, configs))
	t.List.Kept.Del("edit")
	for i := range t.Rows {
		c, editQuery := &t.Rows[i], maps.Clone(query)
		editQuery.Set("edit", c.Name)
		c.EditURL, c.Editing = withQuery(r, editQuery), c.Name == editing
		if c.Editing && r.Method != http.MethodPost && !c.Secret() {
			t.Form.Values.Set("value", c.Text)
		}
	}
	html, err := views.View("table.html").Render(t)
	p := page(html)
	p.Status = t.Form.Status()
	return p, err
}

func withQuery(r *ui.Request, query url.Values) string {
	return (&url.URL{Path: r.URL.Path, RawQuery: query.Encode()}).String()
}

// change returns what it has done, or "" after it has recorded the reason in the form.
func change(r *ui.Request, client *admin.Client, scope admin.Scope, form *ui.Form) string {
	name := form.Get("name")
	if scope.Option(name) == nil {
		form.Refusal = r.Explain(ui.Invalid("There is no config " + strconv.Quote(name) + "."))
		return ""
	}
	changes, done := []admin.ConfigChange{{Name: name}}, "Reset "+name+"."
	if !form.Values.Has("reset") {
		var err error
		if changes, err = scope.ParseChanges([]string{name + "=" + form.Get("value")}, nil); err != nil {
			form.Fail("value", ui.Sentence(err))
			return ""
		}
		done = "Set " + name + " to " + cmp.Or(scope.WithUnit(name, *changes[0].Value), "the empty text") + "."
	}
	var note string
	kafka, err := r.Caller().NewClient() // the reviews read records
	o := queues.AlterOptions{Approve: ApproveFilter(form, "value"), Review: func(all ...admin.Alteration) (err error) {
		note, err = ApproveLosses(r.Context(), kafka, client, form, all...)
		return err
	}}
	if err == nil {
		err = queues.AlterConfigs(r.Context(), kafka, client, admin.Alteration{Scope: scope, Changes: changes}, o)
	}
	switch {
	case err == nil:
		return done + note
	case err == ErrFilterObjected:
	case errors.Is(err, kerr.InvalidConfig) || errors.Is(err, kerr.InvalidRequest):
		form.Fail("value", ui.Sentence(errors.Unwrap(err)))
	default:
		form.Refusal = r.Explain(err)
	}
	return ""
}

// rows adds the configs that brokers do not list, and puts first those that are set or can be changed.
func rows(scope admin.Scope, configs []admin.Config) (all []row) {
	for _, name := range configtable.All().UnlistedNames() {
		if o := scope.Option(name); o != nil && o.Unlisted && !slices.ContainsFunc(configs, func(c admin.Config) bool { return c.Name == name }) {
			configs = append(configs, admin.Config{Name: name, Source: admin.SourceDefault})
		}
	}
	for _, c := range configs {
		r := row{Config: c, Own: c.Source == scope.Source(), Fixed: "Read-only"}
		if o := scope.Option(c.Name); o != nil {
			r.Doc, r.Unused, r.Fixed = o.Doc, o.Unused, fixed(scope, o)
			if o.Sensitive() {
				r.Text = admin.Hidden
			}
		}
		all = append(all, r)
	}
	slices.SortFunc(all, func(a, b row) int { return cmp.Or(cmp.Compare(a.rank(), b.rank()), strings.Compare(a.Name, b.Name)) })
	return all
}

func fixed(scope admin.Scope, o *config.Option) string {
	switch {
	case scope.Topic != "" || scope.Group != "":
		return ""
	case o.Dynamic == config.ReadOnly || o.StartupOnly:
		return "At startup"
	case o.Dynamic == config.PerListener && !strings.HasPrefix(o.Name, "listener.name."):
		return "Per listener"
	case o.Dynamic != config.ClusterWide && scope.Broker == "":
		return "Per broker"
	}
	return ""
}

func (r row) rank() int {
	switch {
	case r.Own:
		return 0
	case r.Source != admin.SourceDefault:
		return 1
	case r.Unused:
		return 4
	case r.Fixed != "":
		return 3
	}
	return 2
}

// sortValue returns the value without a unit, so that 7d sorts after 36h. The order must not disclose a secret.
func (r row) sortValue() any {
	if r.Secret() || r.Value == nil {
		return nil
	}
	return *r.Value
}

// Secret reports whether the value must never be sent to the browser.
func (r row) Secret() bool { return r.Text == admin.Hidden }
