package api

import (
	"cmp"
	"time"

	"millrace/tools/client/queues"
	"millrace/tools/web/pool"
)

// redriveTime is how long a redrive takes further dead letters. The rest of the timeout is for storing them.
const redriveTime = timeout / 2

// lettersOfQueue returns where the dead letters of the path's queue are.
func (r *request) lettersOfQueue() (queues.LetterLocation, error) {
	name := r.name("name")
	client, err := r.sharedClient()
	if err != nil {
		return queues.LetterLocation{}, err
	}
	return queues.LettersOfQueue(r.ctx, client, name)
}

func (a *api) listDeadLetters(r *request) (any, error) {
	q, form := queues.DeadLetterQuery{Cursor: r.text("cursor"), Limit: r.integer("limit", 100, 1, queues.MaxDeadLetterPage)}, r.recordForm()
	at, err := r.lettersOfQueue()
	if err != nil {
		return nil, err
	}
	client, err := r.ownClient()
	if err != nil {
		return nil, err
	}
	q.Topic, q.Selection = at.Topic, at.Selection
	page, err := queues.DeadLetters(r.ctx, client, q)
	if err != nil {
		return nil, err
	}
	return inForm(r, form, client, page.JSON), nil
}

func (a *api) discardDeadLetter(r *request) (any, error) {
	letter := r.place()
	at, err := r.lettersOfQueue()
	if err != nil {
		return nil, err
	}
	_, err = queues.Redrive(r.ctx, pool.CallerOf(r.ctx).NewClient, queues.RedriveRequest{
		Topic: at.Topic, Selection: at.Selection, Letters: []queues.Place{{Partition: letter.Partition, Offset: letter.Offset}}, Discard: true, Timeout: timeout,
	})
	return r.noContent(err)
}

// redriveBody has the fields that both routes of a redrive take.
type redriveBody struct {
	// Letters has pointers, because a missing offset must not name the dead letter at offset 0.
	Letters []struct {
		Partition *int32 `json:"partition"`
		Offset    *int64 `json:"offset"`
	} `json:"letters"`
	Count  *int64 `json:"count"`
	Skip   bool   `json:"skip"`
	DryRun bool   `json:"dry_run"`
}

// redriven is the answer to a redrive. One that has failed may have sent records before.
type redriven struct {
	Error *problem `json:"error,omitempty"`
	queues.RedriveReport
}

func (a *api) redriveTopic(r *request) (any, error) {
	var body struct {
		queues.Source
		redriveBody
	}
	a.readDocument(r, &body)
	return a.redrive(r, queues.LetterLocation{Topic: r.name("topic"), Selection: body.Source}, body.redriveBody)
}

func (a *api) redriveQueue(r *request) (any, error) {
	var body redriveBody
	a.readDocument(r, &body)
	at, err := r.lettersOfQueue()
	if err != nil {
		return nil, err
	}
	return a.redrive(r, at, body)
}

func (a *api) redrive(r *request, at queues.LetterLocation, body redriveBody) (any, error) {
	req := queues.RedriveRequest{
		Topic: at.Topic, Selection: at.Selection, Queue: at.Queue, Count: *cmp.Or(body.Count, new(int64)), Skip: body.Skip, DryRun: body.DryRun,
		Timeout: timeout, Until: time.Now().Add(redriveTime),
	}
	for _, letter := range body.Letters {
		if letter.Partition == nil || letter.Offset == nil {
			return nil, cmp.Or[error](r.invalid, badRequest("each of letters needs a partition and an offset"))
		}
		req.Letters = append(req.Letters, queues.Place{Partition: *letter.Partition, Offset: *letter.Offset})
	}
	switch err := req.Check(); {
	case err != nil:
		r.refuse("%v", err)
	case body.Count != nil && req.Count < 1:
		r.refuse("count must be at least 1")
	case body.Letters != nil && len(body.Letters) == 0:
		r.refuse("letters is empty; leave it out to send all dead letters back")
	}
	if r.invalid != nil {
		return nil, r.invalid
	}
	report, err := queues.Redrive(r.ctx, pool.CallerOf(r.ctx).NewClient, req)
	result := redriven{RedriveReport: report}
	if err != nil {
		result.Error = a.explain(r, err)
		r.status = result.Error.status
	}
	return result, nil
}
