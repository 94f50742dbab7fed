package schemas

import (
	"cmp"
	"slices"

	"golang.org/x/sync/errgroup"

	"millrace/broker/feature/schema"
	"millrace/broker/feature/schema/schemas"
	"millrace/tools/client/registry"
	"millrace/tools/web/console/ui"
)

type listPage struct {
	ui.Sorted[versionRow]
	Level      registry.Value // empty if the user may not read it
	Form       *ui.Form
	Levels     []string
	Incomplete *ui.Problem
	URL        string // for serializers; may be empty
}

// versionRow is a version without its text. The numbers are negative while they are unknown.
type versionRow struct {
	Subject     string
	Version, ID int32
	Type        schema.Type
	TimeMs      int64
	Deleted     bool
}

func (r *versionRow) fill(v schemas.Version) {
	r.Version, r.ID, r.Type = v.Version, v.ID, v.Language()
	if v.TimeMs > 0 {
		r.TimeMs = v.TimeMs
	}
}

var subjectTable = ui.Table[versionRow]{
	Text:    func(r versionRow) string { return r.Subject },
	Order:   "subject",
	Columns: ui.Columns[versionRow]{"subject": func(r versionRow) any { return r.Subject }},
	Loaded: ui.Columns[versionRow]{
		"type":       func(r versionRow) any { return r.Type },
		"version":    func(r versionRow) any { return r.Version },
		"id":         func(r versionRow) any { return r.ID },
		"registered": func(r versionRow) any { return r.TimeMs },
	},
}

func list(c call) (ui.Response, error) {
	names, err := c.registry.Subjects(c.ctx, false)
	if err != nil {
		return nil, err
	}
	p := listPage{Levels: registry.Compatibility.Values, URL: c.Caller().PortURL(schemas.Port)}
	p.Level, _ = c.registry.Get(c.ctx, registry.Compatibility, "")
	p.Form = ui.NewForm("level", p.Level.Text)
	slices.Sort(names)
	for _, name := range names {
		p.Rows = append(p.Rows, versionRow{Subject: name, Version: registry.Latest, ID: -1, TimeMs: -1})
	}
	table, l := subjectTable, loader{call: c, listing: registry.Listing{LatestOnly: true}}
	table.Load = l.load
	p.Rows, p.List = table.Page(c.Request, p.Rows)
	p.Incomplete = c.explain(l.err)
	return ui.Page{Title: "Schemas", View: views.View("list.html"), Data: p}, nil
}

// loader fills in rows. It asks for each row of a page, and lists all versions once if there are more rows.
type loader struct {
	call
	listing registry.Listing // selects all rows
	listed  map[registry.Place]versionRow
	err     error
}

func (l *loader) load(rows []versionRow) {
	if len(rows) > ui.PageRows && l.listed == nil {
		l.listed = map[registry.Place]versionRow{}
		l.err = l.registry.List(l.ctx, l.listing, l.add)
	}
	if l.listed == nil {
		l.loadEach(rows)
		return
	}
	for i := range rows {
		if row, ok := l.listed[registry.Place{Subject: rows[i].Subject, Version: rows[i].Version}]; ok {
			rows[i] = row
		}
	}
}

func (l *loader) add(v schemas.Version) {
	at, row := registry.Place{Subject: v.Subject, Version: v.Version}, versionRow{Subject: v.Subject, TimeMs: -1, Deleted: v.Deleted}
	if l.listing.LatestOnly {
		at.Version = registry.Latest
	}
	row.fill(v)
	l.listed[at] = row
}

func (l *loader) loadEach(rows []versionRow) {
	const atOnce = 4 // an external registry may be far away
	var loading errgroup.Group
	loading.SetLimit(atOnce)
	for i, row := range rows {
		loading.Go(func() error {
			v, err := l.registry.Version(l.ctx, row.Subject, row.Version)
			if err == nil {
				rows[i].fill(v)
			} else if registry.Refused(err, schemas.SubjectNotFound, schemas.VersionNotFound) { // it was deleted meanwhile
				return nil
			}
			return err
		})
	}
	l.err = cmp.Or(loading.Wait(), l.err)
}
