package storage

import (
	"context"
	"embed"
	"html/template"
	"slices"
	"time"

	"millrace/broker/feature/tier/tiers"
	"millrace/tools/client/tiering"
	"millrace/tools/web/console/ui"
)

//go:embed templates
var templates embed.FS

var views = ui.NewViews(templates, template.FuncMap{
	"at":       time.UnixMilli,
	"age":      func(ms int64) time.Duration { return max(time.Since(time.UnixMilli(ms)), 0) },
	"hasStore": tiering.HasStore,
	"newest":   tiering.Newest,
	"schedule": tiering.Schedule,
})

// Routes returns the section's routes.
func Routes() []ui.Route { return []ui.Route{{Pattern: "GET /storage", Handle: show}} }

// statusTimeout outlasts the time for which the answering broker waits for one that hangs.
const statusTimeout = 10 * time.Second

type page struct {
	Status          tiers.Status
	Notices         []notice
	Nodes           ui.Sorted[tiers.Node]
	LagBytes, LagMs int64
	Backups         []tiers.Backup // newest first
	List            ui.List
}

// notice is a list of findings.
type notice struct {
	Tone, Title, Command string
	Lines                []string
}

var nodeTable = ui.Table[tiers.Node]{
	Name:  "brokers",
	Order: "broker",
	Columns: ui.Columns[tiers.Node]{
		"broker":   func(n tiers.Node) any { return n.ID },
		"state":    func(n tiers.Node) any { return n.Problem == "" },
		"lag":      func(n tiers.Node) any { return n.LagBytes },
		"wait":     func(n tiers.Node) any { return n.LagMs },
		"failing":  func(n tiers.Node) any { return n.Failing },
		"requests": func(n tiers.Node) any { return n.Requests },
		"failures": func(n tiers.Node) any { return n.Failures },
	},
}

var backupTable = ui.Table[tiers.Backup]{
	Columns: ui.Columns[tiers.Backup]{
		"number":    func(b tiers.Backup) any { return b.Number },
		"recovery":  func(b tiers.Backup) any { return b.RecoveryMs },
		"completed": func(b tiers.Backup) any { return b.CreatedMs },
		"key":       func(b tiers.Backup) any { return b.Key },
	},
}

func show(r *ui.Request) (ui.Response, error) {
	ctx, cancel := context.WithTimeout(r.Context(), statusTimeout)
	defer cancel()
	s, err := tiering.Status(ctx, r.Client(), tiers.Query{})
	if err != nil {
		return nil, err
	}
	p := page{Status: s, Notices: noticesOf(s), Nodes: nodeTable.Sort(r, s.Nodes)}
	for _, n := range s.Nodes {
		p.LagBytes, p.LagMs = p.LagBytes+n.LagBytes, max(p.LagMs, n.LagMs)
	}
	backups := slices.Clone(s.Backups)
	slices.Reverse(backups)
	p.Backups, p.List = backupTable.Page(r, backups)
	return ui.Page{Title: "Storage", View: views.View("storage.html"), Data: p, Live: []string{"overview", "results"}}, nil
}

func noticesOf(s tiers.Status) []notice {
	all := []notice{
		{"bad", "Problems", "millrace doctor --cluster", tiering.Problems(s)},
		{"warn", "Warnings", "millrace backup verify --deep", tiering.Warnings(s)},
		{"warn", "Encryption", "millrace tier status", tiering.KeyWarningLines(s)},
		{"info", "In progress", "", tiering.Activities(s)},
	}
	return slices.DeleteFunc(all, func(n notice) bool { return len(n.Lines) == 0 })
}
