package cluster

import (
	"errors"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"millrace/broker/feature/mirror/mirrors"
	"millrace/tools/client/mirroring"
	"millrace/tools/web/console/ui"
)

var mirrorTones = map[mirrors.State]string{
	mirrors.Copying: "ok", mirrors.Paused: "warn", mirrors.Failing: "warn", mirrors.Stopped: "bad",
	mirrors.Cutting: "info", mirrors.Promoting: "info", mirrors.Promoted: "neutral",
}

// statusTimeout outlasts the time for which the answering broker waits for one that hangs.
const statusTimeout = 10 * time.Second

func isCopy(state mirrors.State) bool { return state != mirrors.Promoted && state != mirrors.Promoting }

// figure returns the value of a column that is not always shown, as for a mirror that no longer copies.
func figure(shown bool, value any) any {
	if !shown {
		return nil
	}
	return value
}

var mirrorTable = ui.Table[mirrors.Mirror]{
	Order: "mirror",
	Columns: ui.Columns[mirrors.Mirror]{
		"mirror":     func(m mirrors.Mirror) any { return m.Name },
		"state":      func(m mirrors.Mirror) any { return mirroring.State(m) },
		"source":     func(m mirrors.Mirror) any { return m.Settings.Source },
		"partitions": func(m mirrors.Mirror) any { return mirroring.Partitions(m) },
		"copied":     func(m mirrors.Mirror) any { return figure(mirroring.IsActive(m), mirroring.Percent(m)) },
		"lag":        func(m mirrors.Mirror) any { return figure(mirroring.IsActive(m), m.Progress.LagRecords) },
		"behind":     func(m mirrors.Mirror) any { return figure(mirroring.IsActive(m), m.Progress.LagMs) },
		"left": func(m mirrors.Mirror) any {
			return figure(mirroring.State(m) == mirrors.Copying, m.Progress.RemainingMs)
		},
	},
}

var mirroredTable = ui.Table[mirrors.Topic]{
	Text:  func(t mirrors.Topic) string { return t.Name + " " + string(t.State) },
	Order: "topic",
	Columns: ui.Columns[mirrors.Topic]{
		"topic":      func(t mirrors.Topic) any { return t.Name },
		"state":      func(t mirrors.Topic) any { return t.State },
		"partitions": func(t mirrors.Topic) any { return t.PartitionCount },
		"copied":     func(t mirrors.Topic) any { return figure(isCopy(t.State), t.Progress.Records) },
		"lag":        func(t mirrors.Topic) any { return figure(isCopy(t.State), t.Progress.LagRecords) },
		"behind":     func(t mirrors.Topic) any { return figure(isCopy(t.State), t.Progress.LagMs) },
	},
}

func listMirrors(r *ui.Request) (ui.Response, error) {
	all, err := mirroring.List(r.Within(statusTimeout), r.Client(), mirrors.WithProgress)
	if err != nil {
		return nil, err
	}
	return ui.Page{Title: "Mirrors", View: views.View("mirrors.html"), Data: mirrorTable.Sort(r, all), Live: []string{"results"}}, nil
}

type mirrorPage struct {
	Mirror  mirrors.Mirror
	Notices []notice
	ui.Sorted[mirrors.Topic]
}

// notice is a list of findings.
type notice struct {
	Tone, Title, Command string
	Lines                []string
	More                 int // lines that are left out
}

// maxLines keeps the page short if each partition has a reason of its own.
const maxLines = 20

func showMirror(r *ui.Request) (ui.Response, error) {
	name := r.PathValue("mirror")
	m, err := mirroring.Describe(r.Within(statusTimeout), r.Client(), name, mirrors.WithPartitions)
	if errors.Is(err, kerr.ResourceNotFound) || errors.Is(err, kerr.InvalidRequest) {
		return nil, ui.NotFound("Mirror not found", "There is no mirror "+name+". It may have been deleted.")
	}
	if err != nil {
		return nil, err
	}
	p := mirrorPage{Mirror: m, Notices: mirrorNotices(m)}
	p.Rows, p.List = mirroredTable.Page(r, m.Topics)
	return ui.Page{
		Title: m.Name, Breadcrumbs: []ui.Link{{Label: "Mirrors", URL: "/mirrors"}},
		View: views.View("mirror.html"), Data: p, Live: []string{"mirror-header", "overview", "results"},
	}, nil
}

func mirrorNotices(m mirrors.Mirror) []notice {
	all := []notice{
		{Tone: "bad", Title: "Stopped partitions", Lines: mirroring.Reasons(m, mirrors.Stopped), Command: "millrace mirror resume " + m.Name},
		{Tone: "warn", Title: "Failing partitions, which are being retried", Lines: mirroring.Reasons(m, mirrors.Failing)},
		{Tone: "bad", Title: "Problems", Lines: mirroring.Lines(m.Problems)},
		{Tone: "warn", Title: "Warnings", Lines: mirroring.Lines(m.Warnings)},
		{Tone: "warn", Title: "Skipped, because the source deleted them before they were copied", Lines: mirroring.Skips(m)},
		{Tone: "info", Title: "Cut by the failback", Lines: mirroring.Cuts(m)},
		{Tone: "info", Title: "Passwords cannot be copied, so these users must be created again", Lines: m.Others.Users, Command: "millrace user create USER"},
	}
	for i := range all {
		if n := &all[i]; len(n.Lines) > maxLines {
			n.Lines, n.More = n.Lines[:maxLines], len(n.Lines)-maxLines
		}
	}
	return slices.DeleteFunc(all, func(n notice) bool { return len(n.Lines) == 0 })
}
