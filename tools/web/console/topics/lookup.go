package topics

import (
	"errors"
	"strings"

	"millrace/tools/client/queues"
	"millrace/tools/web/console/ui"
)

type lookupPage struct {
	window[queues.Found]
	Form     *ui.Form
	Searched bool
	Indexed  bool
}

// recordStates has the badges that say whether consumers get a record.
var recordStates = map[string]health{
	"visible": {"ok", "Visible"}, "delayed": {"info", "Delayed"}, "expired": {"warn", "Expired"},
	"aborted": {"bad", "Aborted"}, "uncommitted": {"warn", "Uncommitted"}, "mark": {"neutral", "Broker's mark"},
}

func lookUp(r *ui.Request, t topic) (ui.Response, error) {
	form := r.Submitted()
	p, q := lookupPage{Form: form}, queues.FindQuery{Topic: t.Name}
	if key := form.Get("key"); key != "" {
		q.Key = []byte(key)
	}
	if header := form.Get("header"); header != "" {
		q.Headers = []string{header}
		if !strings.Contains(header, "=") {
			form.Fail("header", "Write the header as NAME=VALUE.")
		}
	}
	if p.Searched = form.Valid() && (q.Key != nil || q.Headers != nil); p.Searched {
		form.Refusal = r.Explain(p.find(r, q))
	}
	return t.page("Look-up", "lookup.html", form.Status(), p), nil
}

func (p *lookupPage) find(r *ui.Request, q queues.FindQuery) (err error) {
	p.Indexed = true
	p.window, err = logList[queues.Found]{
		read: func(cursor string, limit int) ([]queues.Found, string, error) {
			q.Cursor, q.Limit = cursor, limit
			found, err := queues.Find(r.Context(), r.Client(), q)
			p.Indexed = p.Indexed && found.Indexed
			return found.Records, found.Cursor, err
		},
		maxLimit: queues.MaxFoundPage,
		columns:  ui.Columns[queues.Found]{"state": func(f queues.Found) any { return recordStates[f.State].Text }},
	}.page(r)
	if errors.Is(err, queues.ErrInvalidQuery) {
		return ui.Invalid(ui.Sentence(err))
	}
	return err
}
