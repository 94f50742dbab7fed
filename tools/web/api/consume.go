package api

import (
	"context"
	"fmt"
	"net/http"
	"time"

	"millrace/broker/http/limits"
	"millrace/tools/client/records"
)

const (
	maxWaitSeconds = 60
	// readTime bounds a page that does not wait for new records.
	readTime = 10 * time.Second
)

// reading is what a request for records asks for.
type reading struct {
	records.Query
	group    string
	encoding records.Encoding
}

func (r *request) reading(from records.PositionKind) reading {
	q := reading{
		Query: records.Query{
			Topic: r.name("topic"), Partitions: r.partitions(), From: records.Position{Kind: from}, Cursor: r.single("cursor"),
			Uncommitted: r.choice("isolation", "read_committed", "read_uncommitted") == 1, Search: r.text("search"),
		},
		group:    r.text("group"),
		encoding: r.encoding(),
	}
	if r.values.Has("from") {
		var err error
		if q.From, err = records.ParsePosition(r.text("from"), time.Now().UTC()); err != nil {
			r.refuse("invalid from: %v", err)
		}
	}
	return q
}

func (r *request) encoding() records.Encoding {
	return records.Encoding(r.choice("encoding", "text", "json", "base64"))
}

// open returns a reader that the caller must close.
func (r *request) open(q reading) (*records.Reader, error) {
	if r.invalid != nil {
		return nil, r.invalid
	}
	client, err := r.ownClient()
	if err != nil {
		return nil, err
	}
	if q.group != "" && q.Cursor == "" {
		err := records.Retry(r.ctx, func() (err error) {
			q.Committed, err = records.Committed(r.ctx, client, q.group, q.Topic)
			return err
		})
		if err != nil {
			return nil, err
		}
	}
	return records.Open(r.ctx, client, q.Query)
}

func (a *api) consume(r *request) (any, error) {
	q := r.reading(records.AtStart)
	q.RandomStart = q.Cursor != "" || q.group != ""
	limit := r.integer("limit", 100, 1, maxRecords)
	wait := time.Duration(r.integer("wait", 0, 0, maxWaitSeconds)) * time.Second
	reader, err := r.open(q)
	if err != nil {
		return nil, err
	}
	defer reader.Close()
	read, readFor := reader.Read, readTime
	if wait > 0 {
		if _, err := limits.Stream(r.w, r.Request, wait+time.Second); err != nil {
			return nil, err
		}
		read, readFor = reader.Poll, wait
	}
	ctx, cancel := context.WithTimeout(r.Context(), readFor)
	defer cancel()
	page, err := read(ctx, records.Limits{Records: limit})
	if err != nil {
		return nil, err
	}
	out := []byte(`{"records":[`)
	for i, record := range page.Records {
		if i > 0 {
			out = append(out, ',')
		}
		out = q.encoding.Append(out, record)
	}
	out = fmt.Appendf(out, `],"cursor":"%s","more":%t,"deleted":%d}`+"\n", page.Cursor, page.More, page.Deleted)
	write(r.w, http.StatusOK, jsonType, out)
	return nil, nil
}
