package topics

import (
	"millrace/tools/client/records"
	"millrace/tools/web/console/ui"
)

// The browser asks each second for the newest records after its cursor, and skips the others. The cost of a tail therefore
// does not grow with the traffic of the topic, unless it has a search, and a paused or hidden page costs nothing.
var tailLimits = records.Limits{Records: ui.PageRows, Bytes: 1 << 20, ScanBytes: 8 << 20}

type tailPage struct {
	Form    *ui.Form
	Rows    []shownRecord
	Cursor  string
	Skipped int64 // offsets
}

func showTail(r *ui.Request, t topic) (ui.Response, error) {
	form, err := r.Submitted()
	if err != nil {
		return nil, err
	}
	p := tailPage{Form: form}
	q := parseFilter(form, t)
	q.From.Kind = records.AtEnd
	if form.Valid() {
		form.Refusal = explainRead(r, p.read(r, q))
	}
	return t.page("Live tail", "tail.html", form.Status(), p), nil
}

// pollTail reports an error inside its answer, which also keeps the cursor, so that the tail resumes after a failover.
func pollTail(r *ui.Request) (ui.Response, error) {
	form, err := r.Submitted()
	if err != nil {
		return nil, err
	}
	p := tailPage{Form: form, Cursor: form.Get("cursor")}
	q := parseSearch(form, r.PathValue("topic")) // the cursor has the partitions
	q.Cursor = p.Cursor
	form.Refusal = explainRead(r, p.read(r, q))
	return ui.Fragment{View: views.View("tail-poll"), Data: p}, nil
}

func (p *tailPage) read(r *ui.Request, q records.Query) error {
	client, err := r.Caller().NewClient() // a shared client reserves no memory for its responses
	if err != nil {
		return err
	}
	ctx, cancel := r.Briefly()
	defer cancel()
	reader, err := records.Open(ctx, client, q)
	if err != nil {
		return err
	}
	defer reader.Close()
	page, err := reader.Backward(ctx, "", tailLimits)
	if err != nil {
		return err
	}
	for partition, from := range reader.Cursor().Next {
		p.Skipped += max(page.Cursor.Next[partition]-from, 0)
	}
	p.Rows, p.Cursor = showAll(page.Records, q.Search), reader.EndCursor().String()
	return nil
}
