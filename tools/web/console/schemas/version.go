package schemas

import (
	"slices"

	"millrace/broker/feature/schema/schemas"
	"millrace/tools/client/registry"
	"millrace/tools/web/console/ui"
)

type versionPage struct {
	Shown       schemas.Version
	Source      source
	HasPrevious bool
	ui.Sorted[versionRow]
	Referrers     []registry.Place
	MoreReferrers bool
	Incomplete    *ui.Problem
}

var versionTable = ui.Table[versionRow]{
	Order:    "-version",
	PageRows: 10,
	Columns:  ui.Columns[versionRow]{"version": func(r versionRow) any { return r.Version }},
	Loaded: ui.Columns[versionRow]{
		"id":         func(r versionRow) any { return r.ID },
		"registered": func(r versionRow) any { return r.TimeMs },
	},
}

func showVersion(c call, s subject) (ui.Response, error) {
	v, err := s.version(c, "version", s.Newest())
	if err != nil {
		return nil, err
	}
	p := versionPage{Shown: v, Source: sourceOf(v.Definition), HasPrevious: v.Version != s.Versions[0]}
	for _, n := range s.Versions {
		p.Rows = append(p.Rows, versionRow{Subject: s.Name, Version: n, ID: -1, TimeMs: -1, Deleted: s.isDeleted(n)})
	}
	table, l := versionTable, loader{call: c, listing: registry.Listing{Prefix: s.Name, Deleted: true}}
	table.Load = l.load
	p.Rows, p.List = table.Page(c.Request, p.Rows)
	if !v.Deleted && l.err == nil { // nothing refers to a deleted version
		p.Referrers, p.MoreReferrers, l.err = c.registry.Referrers(c.ctx, s.Name, v.Version)
	}
	p.Incomplete = c.explain(l.err)
	return s.page("Schema", "version.html", 0, p), nil
}

type idPage struct {
	ID     string
	Shown  schemas.Version
	Source source
	ui.Sorted[versionRow]
}

var placeTable = ui.Table[versionRow]{
	Order: "subject",
	Columns: ui.Columns[versionRow]{
		"subject": func(r versionRow) any { return r.Subject },
		"version": func(r versionRow) any { return r.Version },
	},
}

// showID shows the schema that a record names. It may belong to several subjects, or only to deleted ones.
func showID(c call) (ui.Response, error) {
	p := idPage{ID: c.PathValue("id")}
	v, err := c.registry.Schema(c.ctx, p.ID)
	if registry.Refused(err, schemas.SchemaNotFound) {
		return nil, ui.NotFound("Schema not found", "The registry has no schema with the ID "+p.ID+". It may have been deleted, or belong to another registry.")
	} else if err != nil {
		return nil, err
	}
	p.Shown, p.Source = v, sourceOf(v.Definition)
	if v.ID > 0 { // the page is useful without the subjects
		all, _ := c.registry.Places(c.ctx, v.ID, true)
		live, _ := c.registry.Places(c.ctx, v.ID, false)
		for _, at := range all {
			p.Rows = append(p.Rows, versionRow{Subject: at.Subject, Version: at.Version})
		}
		p.Rows, p.List = placeTable.Page(c.Request, p.Rows)
		for i, row := range p.Rows {
			p.Rows[i].Deleted = !slices.Contains(live, registry.Place{Subject: row.Subject, Version: row.Version})
		}
	}
	return ui.Page{Title: "Schema " + p.ID, Breadcrumbs: breadcrumbs, View: views.View("id.html"), Data: p}, nil
}
