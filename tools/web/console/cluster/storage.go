package cluster

import (
	"slices"

	"millrace/broker/feature/tier/tiers"
	"millrace/tools/client/tiering"
	"millrace/tools/web/console/ui"
)

type storagePage struct {
	Status          tiers.Status
	Notices         []notice
	Nodes           ui.Sorted[tiers.Node]
	LagBytes, LagMs int64
	Backups         []tiers.Backup // newest first
	List            ui.List
}

var uploadTable = ui.Table[tiers.Node]{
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

func showStorage(r *ui.Request) (ui.Response, error) {
	s, err := tiering.Status(r.Within(statusTimeout), r.Client(), tiers.Query{})
	if err != nil {
		return nil, err
	}
	p := storagePage{Status: s, Notices: storageNotices(s), Nodes: uploadTable.Sort(r, s.Nodes)}
	for _, n := range s.Nodes {
		p.LagBytes, p.LagMs = p.LagBytes+n.LagBytes, max(p.LagMs, n.LagMs)
	}
	backups := slices.Clone(s.Backups)
	slices.Reverse(backups)
	p.Backups, p.List = backupTable.Page(r, backups)
	return ui.Page{Title: "Storage", View: views.View("storage.html"), Data: p, Live: []string{"overview", "results"}}, nil
}

func storageNotices(s tiers.Status) []notice {
	all := []notice{
		{Tone: "bad", Title: "Problems", Lines: tiering.Problems(s), Command: "millrace doctor --cluster"},
		{Tone: "warn", Title: "Warnings", Lines: tiering.Warnings(s), Command: "millrace backup verify --deep"},
		{Tone: "warn", Title: "Encryption", Lines: tiering.KeyWarningLines(s), Command: "millrace tier status"},
		{Tone: "info", Title: "In progress", Lines: tiering.Activities(s)},
	}
	return slices.DeleteFunc(all, func(n notice) bool { return len(n.Lines) == 0 })
}
