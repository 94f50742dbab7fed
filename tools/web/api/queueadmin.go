package api

import (
	"cmp"
	"context"
	"encoding/json"
	"net/http"

	"millrace/tools/client/queues"
)

// listTime is how long a listing counts jobs. The remaining queues have no figures.
const listTime = timeout / 2

type queueList struct {
	Queues []queues.Summary `json:"queues"`
	Next   string           `json:"next,omitempty"`
}

func (a *api) listQueues(r *request) (any, error) {
	listing := r.listing()
	client, err := r.ownClient()
	if err != nil {
		return nil, err
	}
	names, err := queues.Names(r.ctx, client)
	if err != nil {
		return nil, err
	}
	names, next := listing.page(names)
	ctx, cancel := context.WithTimeout(r.ctx, listTime)
	defer cancel()
	return queueList{queues.List(ctx, client, names), next}, nil
}

func (a *api) describeQueue(r *request) (any, error) {
	name := r.name("name")
	client, err := r.ownClient()
	if err != nil {
		return nil, err
	}
	return queues.Describe(r.ctx, client, name)
}

// readOptionalDocument is readDocument for a request that need not have a body.
func (a *api) readOptionalDocument(r *request, document any) {
	if r.ContentLength != 0 {
		a.readDocument(r, document)
	}
}

func (a *api) createQueue(r *request) (any, error) {
	body := struct {
		queues.Settings
		Adopt bool `json:"adopt"`
		consent
	}{Settings: queues.DefaultSettings()}
	a.readOptionalDocument(r, &body)
	name := r.name("name")
	client, err := r.ownClient()
	if err != nil {
		return nil, err
	}
	result, err := queues.Create(r.ctx, client, name, body.Settings, queues.CreateOptions{Adopt: body.Adopt, Approve: body.approveFilter()})
	if err != nil {
		return nil, err
	}
	if result != queues.Unchanged {
		r.status = http.StatusCreated
	}
	return queues.Describe(r.ctx, client, name)
}

// queueChange is the body of a request that alters a queue. It is decoded twice: first to check it, and then over the queue's
// present settings.
type queueChange struct {
	queues.Settings
	Repair bool `json:"repair"`
	consent
}

func (a *api) alterQueue(r *request) (any, error) {
	var text json.RawMessage
	a.readDocument(r, &text)
	var body queueChange
	r.invalid = cmp.Or(r.invalid, decodeDocument(text, &body))
	name := r.name("name")
	client, err := r.ownClient()
	if err != nil {
		return nil, err
	}
	change := func(s *queues.Settings) error { return json.Unmarshal(text, s) }
	var notes []string
	o := body.reviews(r.ctx, client, &notes)
	o.Repair = body.Repair
	if _, err := queues.Alter(r.ctx, client, name, change, o); err != nil {
		return nil, err
	}
	described, err := queues.Describe(r.ctx, client, name)
	return struct {
		queues.Queue
		Notes []string `json:"notes,omitempty"`
	}{described, notes}, err
}

func (a *api) deleteQueue(r *request) (any, error) {
	name := r.name("name")
	client, err := r.ownClient()
	if err != nil {
		return nil, err
	}
	return queues.Delete(r.ctx, client, name, nil)
}

func (a *api) purgeQueue(r *request) (any, error) {
	var body struct {
		DeadLetters bool `json:"dead_letters"`
	}
	a.readOptionalDocument(r, &body)
	name := r.name("name")
	client, err := r.ownClient()
	if err != nil {
		return nil, err
	}
	plan, err := queues.PlanPurge(r.ctx, client, name, body.DeadLetters)
	if err != nil {
		return nil, err
	}
	return plan, plan.Apply(r.ctx, client)
}

func refusalStatus(code queues.RefusalCode) int {
	switch code {
	case queues.InvalidSetting:
		return http.StatusBadRequest
	case queues.QueueNotFound:
		return http.StatusNotFound
	}
	return http.StatusConflict
}
