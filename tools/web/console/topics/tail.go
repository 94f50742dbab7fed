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
	Filter  filter
	Rows    []shownRecord
	Cursor  string
	Skipped int64 // offsets
}

func showTail(r *ui.Request, t topic) (ui.Response, error) {
	form := r.Submitted()
	p := tailPage{Form: form, Filter: parseFilter(form)}
	partitions := parsePartitions(form, t)
	if form.Valid() {
		form.Refusal = explainRead(r, p.read(r, t.Name, partitions))
	}
	return t.page("Live tail", "tail.html", form.Status(), p), nil
}

// pollTail reports an error inside its answer, which also keeps the cursor, so that the tail resumes after a failover.
func pollTail(r *ui.Request) (ui.Response, error) {
	form := r.Submitted()
	p := tailPage{Form: form, Filter: parseFilter(form), Cursor: form.Get("cursor")}
	if !form.Valid() {
		return nil, ui.Invalid("The search or the filter is not valid.")
	}
	form.Refusal = explainRead(r, p.read(r, r.PathValue("topic"), nil)) // the cursor has the partitions
	return ui.Fragment{View: views.View("tail-poll"), Data: p}, nil
}

func (p *tailPage) read(r *ui.Request, topic string, partitions []int32) error {
	decoder := newDecoder(r)
	defer decoder.Close()
	q := p.Filter.query(topic, decoder)
	q.Partitions, q.From.Kind, q.Cursor = partitions, records.AtEnd, p.Cursor
	reader, err := openReader(r, q)
	if err != nil {
		return err
	}
	defer reader.Close()
	page, err := reader.Backward(r.Briefly(), "", tailLimits)
	if err != nil {
		return err
	}
	for partition, from := range reader.Cursor().Next {
		p.Skipped += max(page.Cursor.Next[partition]-from, 0)
	}
	v := newViewer(decoder)
	v.search = p.Form.Get("q")
	p.Rows, p.Cursor = v.showAll(page.Records), reader.EndCursor().String()
	return nil
}
