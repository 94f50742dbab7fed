package api

import (
	"errors"
	"math"
	"net/http"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"millrace/tools/client/queues"
	"millrace/tools/client/records"
)

func (a *api) listWaiting(r *request) (any, error) {
	q := queues.WaitingQuery{Topic: r.name("topic"), Partitions: r.partitions(), Cursor: r.text("cursor"), Limit: r.integer("limit", 100, 1, queues.MaxWaitingPage)}
	form := r.recordForm()
	client, err := r.ownClient()
	if err != nil {
		return nil, err
	}
	page, err := queues.ListWaiting(r.ctx, client, q)
	if err != nil {
		return nil, err
	}
	return inForm(r, form, client, page.JSON), nil
}

// place returns the record that the path names, without its content.
func (r *request) place() kgo.Record {
	return kgo.Record{
		Topic:     r.name("topic"),
		Partition: int32(r.parseInteger("partition", r.PathValue("partition"), 0, math.MaxInt32)),
		Offset:    int64(r.parseInteger("offset", r.PathValue("offset"), 0, math.MaxInt)),
	}
}

func (a *api) cancelWaiting(r *request) (any, error) {
	at := r.place()
	client, err := r.ownClient()
	if err != nil {
		return nil, err
	}
	return r.noContent(queues.Cancel(r.ctx, client, at.Topic, at.Partition, at.Offset))
}

// setDelivery gives a record the delivery fields of the query, and returns the features that they need.
func (r *request) setDelivery(record *kgo.Record) (needed records.Features) {
	for _, f := range records.DeliveryFields {
		if !r.values.Has(f.Name) {
			continue
		}
		if err := f.Set(record, r.text(f.Name), time.UTC); err != nil {
			r.refuse("invalid %s: %v", f.Name, err)
		}
		needed |= f.Feature
	}
	return needed
}

func (a *api) lookUp(r *request) (any, error) {
	q := queues.FindQuery{Topic: r.name("topic"), Partitions: r.partitions(), Cursor: r.single("cursor"), Limit: r.integer("limit", 20, 1, queues.MaxFoundPage)}
	if r.values.Has("key") {
		q.Key = []byte(r.text("key"))
	}
	for _, header := range r.values["header"] {
		q.Headers = append(q.Headers, r.checkText("header", header))
	}
	form := r.recordForm()
	client, err := r.ownClient()
	if err != nil {
		return nil, err
	}
	page, err := queues.Find(r.ctx, client, q)
	if err != nil {
		return nil, err
	}
	return inForm(r, form, client, page.JSON), nil
}

func (a *api) trace(r *request) (any, error) {
	at, form := r.place(), r.recordForm()
	client, err := r.ownClient()
	if err != nil {
		return nil, err
	}
	story, err := queues.Trace(r.ctx, client, at.Topic, at.Partition, at.Offset)
	if errors.Is(err, kerr.OffsetOutOfRange) {
		return nil, &problem{http.StatusNotFound, kerr.OffsetOutOfRange.Message, err.Error()}
	} else if err != nil {
		return nil, err
	}
	return inForm(r, form, client, story.JSON), nil
}
