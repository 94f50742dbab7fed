package topics

import (
	"errors"
	"net/http"
	"strings"
	"time"

	"millrace/tools/client/queues"
	"millrace/tools/web/console/ui"
)

// A redrive takes dead letters for redriveTime, and then has redriveTimeout to store them.
const (
	redriveTime    = 10 * time.Second
	redriveTimeout = 15 * time.Second
)

type redrivePage struct {
	Form    *ui.Form
	Report  *queues.RedriveReport // nil before the first preview
	Group   string
	Sources ui.Sorted[queues.Sent]
	Kept    ui.Sorted[queues.Unusable]
}

var sourcesTable = ui.Table[queues.Sent]{Name: "sources", Columns: ui.Columns[queues.Sent]{
	"topic":   func(s queues.Sent) any { return s.Topic },
	"group":   func(s queues.Sent) any { return s.Group },
	"records": func(s queues.Sent) any { return s.Records },
}}

var keptTable = ui.Table[queues.Unusable]{Name: "kept", Columns: ui.Columns[queues.Unusable]{
	"letter": func(u queues.Unusable) any { return queues.Place{Partition: u.Partition, Offset: u.Offset} },
	"reason": func(u queues.Unusable) any { return u.Reason },
}}

// Fields returns the fields that the preview passes on to the run.
func (redrivePage) Fields() []string { return []string{"source", "group", "count"} }

// redrive previews for a GET with the field preview, and sends for a POST.
func redrive(r *ui.Request, t topic) (ui.Response, error) {
	form := r.Submitted()
	p := redrivePage{Form: form, Group: queues.RedriveGroup(t.Name)}
	req := queues.RedriveRequest{
		Topic: t.Name, Selection: queues.Source{Topic: strings.TrimSpace(form.Get("source")), Group: form.Get("group")},
		Count: int64(positive(form, "count", 31, 0)), DryRun: r.Method != http.MethodPost,
		Timeout: redriveTimeout, Until: time.Now().Add(redriveTime),
	}
	if form.Valid() && (!req.DryRun || form.Values.Has("preview")) {
		report, err := queues.Redrive(r.Context(), r.Caller().NewClient, req)
		form.Refusal = explainRedrive(r, err)
		if err == nil || report.Sent > 0 || len(report.Unusable) > 0 {
			p.Report, p.Sources, p.Kept = &report, sourcesTable.Sort(r, report.Sources), keptTable.Sort(r, report.Unusable)
		}
	}
	return t.page("Redrive", "redrive.html", form.Status(), p), nil
}

func explainRedrive(r *ui.Request, err error) *ui.Problem {
	if _, denied := errors.AsType[*queues.Denial](err); denied {
		return r.Explain(err)
	}
	if _, ok := errors.AsType[queues.Unusable](err); ok {
		text := ui.Sentence(err) + " Correct the cause, or discard it."
		return &ui.Problem{Status: http.StatusUnprocessableEntity, Title: "Not all dead letters can be sent back", Text: text}
	}
	if _, missing := errors.AsType[queues.NoDeadLetter](err); missing {
		return &ui.Problem{Status: http.StatusNotFound, Title: "Dead letter not found", Text: ui.Sentence(err)}
	}
	if errors.Is(err, queues.ErrFull) {
		return &ui.Problem{Status: http.StatusServiceUnavailable, Title: "The queue is full", Text: ui.Sentence(err)}
	}
	if errors.Is(err, queues.ErrRanges) {
		return &ui.Problem{Status: http.StatusConflict, Title: "The progress cannot be stored", Text: ui.Sentence(err)}
	}
	return explainRead(r, err)
}
