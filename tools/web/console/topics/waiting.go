package topics

import (
	"errors"
	"fmt"
	"net/http"
	"time"

	"millrace/tools/client/queues"
	"millrace/tools/web/console/ui"
)

type waitingPage struct {
	window
	Rows    []waitingRow
	Total   int64
	Problem *ui.Problem
}

type waitingRow struct {
	shownRecord
	Left time.Duration // until it is due
	Cron string
}

func showWaiting(r *ui.Request, t topic) (ui.Response, error) {
	var total int64
	all, shown, w, err := logList[queues.Waiting]{
		read: func(cursor string, limit int) ([]queues.Waiting, string, error) {
			listed, err := queues.ListWaiting(r.Briefly(), r.Client(), queues.WaitingQuery{Topic: t.Name, Cursor: cursor, Limit: limit})
			total = listed.Total
			return listed.Messages, listed.Next, err
		},
		maxLimit: queues.MaxWaitingPage,
		columns:  ui.Columns[queues.Waiting]{"left": func(m queues.Waiting) any { return m.Timestamp.UnixMilli() }},
	}.page(r)
	p, status := waitingPage{window: w, Total: total, Problem: explainRead(r, err)}, http.StatusOK
	if p.Problem != nil {
		status = p.Problem.Status
	}
	for i, m := range all {
		p.Rows = append(p.Rows, waitingRow{shown[i], time.Until(m.Timestamp), m.Cron})
	}
	return t.page("Waiting", "waiting.html", status, p), nil
}

func cancelWaiting(r *ui.Request, t topic) (ui.Response, error) {
	partition, offset, err := parsePlace(r, t)
	if err != nil {
		return nil, err
	}
	err = queues.Cancel(r.Context(), r.Client(), t.Name, partition, offset)
	if _, ok := errors.AsType[*queues.NotCancelled](err); ok {
		return nil, &ui.Problem{Status: http.StatusConflict, Title: "The message was not cancelled", Text: ui.Sentence(err)}
	} else if err != nil {
		return nil, err
	}
	return ui.Redirect{URL: t.URL() + "/waiting", Flash: fmt.Sprintf("Cancelled the message at offset %d of partition %d.", offset, partition)}, nil
}
