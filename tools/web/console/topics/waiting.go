package topics

import (
	"errors"
	"fmt"
	"net/http"

	"millrace/tools/client/queues"
	"millrace/tools/web/console/ui"
)

type waitingPage struct {
	window[queues.Waiting]
	Total int64
}

func showWaiting(r *ui.Request, t topic) (ui.Response, error) {
	var total int64
	w, err := logList[queues.Waiting]{
		read: func(cursor string, limit int) ([]queues.Waiting, string, error) {
			listed, err := queues.ListWaiting(r.Briefly(), r.Client(), queues.WaitingQuery{Topic: t.Name, Cursor: cursor, Limit: limit})
			total = listed.Total
			return listed.Messages, listed.Next, err
		},
		maxLimit: queues.MaxWaitingPage,
		columns:  ui.Columns[queues.Waiting]{"left": func(m queues.Waiting) any { return m.Timestamp.UnixMilli() }},
	}.page(r)
	w.Problem = explainRead(r, err)
	return t.page("Waiting", "waiting.html", w.status(), waitingPage{w, total}), nil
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
