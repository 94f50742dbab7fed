package topics

import (
	"errors"
	"fmt"
	"net/http"

	"millrace/tools/client/queues"
	"millrace/tools/web/console/ui"
)

type deadLettersPage struct {
	window[queues.DeadLetter]
	Queue string // empty if the topic is not a queue's
}

var deadLetterColumns = ui.Columns[queues.DeadLetter]{
	"reason":   func(d queues.DeadLetter) any { return d.Reason },
	"attempts": func(d queues.DeadLetter) any { return d.Attempts },
	"source": func(d queues.DeadLetter) any {
		if d.From == nil {
			return nil
		}
		return fmt.Sprintf("%s %d:%d", d.From.Topic, d.From.Partition, d.From.Offset)
	},
}

func showDeadLetters(r *ui.Request, t topic) (ui.Response, error) {
	w, err := logList[queues.DeadLetter]{
		read: func(cursor string, limit int) ([]queues.DeadLetter, string, error) {
			listed, err := queues.DeadLetters(r.Briefly(), r.Client(), queues.DeadLetterQuery{Topic: t.Name, Cursor: cursor, Limit: limit})
			return listed.Letters, listed.Next, err
		},
		maxLimit: queues.MaxDeadLetterPage,
		columns:  deadLetterColumns,
	}.page(r)
	w.Problem = explainRedrive(r, err)
	p := deadLettersPage{w, queues.QueueOfLetters(r.Briefly(), r.Client(), t.Name)}
	return t.page("Dead letters", "deadletters.html", w.status(), p), nil
}

func redriveLetter(r *ui.Request, t topic) (ui.Response, error) {
	return finishLetter(r, t, queues.RedriveRequest{}, "Sent back")
}

func discardLetter(r *ui.Request, t topic) (ui.Response, error) {
	return finishLetter(r, t, queues.RedriveRequest{Discard: true}, "Discarded")
}

// finishLetter runs req for the dead letter that the path names.
func finishLetter(r *ui.Request, t topic, req queues.RedriveRequest, done string) (ui.Response, error) {
	partition, offset, err := parsePlace(r, t)
	if err != nil {
		return nil, err
	}
	at := queues.Place{Partition: partition, Offset: offset}
	req.Topic, req.Letters, req.Timeout = t.Name, []queues.Place{at}, redriveTimeout
	_, err = queues.Redrive(r.Context(), r.Caller().NewClient, req)
	if unusable, ok := errors.AsType[queues.Unusable](err); ok {
		return nil, &ui.Problem{Status: http.StatusUnprocessableEntity, Title: "The dead letter was not sent back", Text: ui.Sentence(unusable)}
	}
	if err != nil {
		return nil, explainRedrive(r, err)
	}
	return ui.Redirect{URL: t.URL() + "/dead-letters", Flash: fmt.Sprintf("%s the dead letter %s.", done, at)}, nil
}
