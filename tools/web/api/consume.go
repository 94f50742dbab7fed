package api

import (
	"context"
	"fmt"
	"net/http"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"millrace/broker/feature/queue/selector"
	"millrace/broker/http/limits"
	"millrace/tools/client/admin"
	"millrace/tools/client/content"
	"millrace/tools/client/records"
	"millrace/tools/client/registry"
)

const (
	maxWaitSeconds = 60
	// readTime bounds a page that does not wait for new records.
	readTime = 10 * time.Second
	// decodeTime is for filtering the last record and decoding a page, which may both wait for the schema registry.
	decodeTime = 10 * time.Second
	// chunkBytes of a page are sent at once. Decoded records can be many times as large as those that the page's memory is reserved for.
	chunkBytes = 256 << 10
)

// reading is what a request for records asks for.
type reading struct {
	records.Query
	group string
	form  recordForm
	text  string
	where *selector.Selector // may be nil
}

func (r *request) reading(from records.PositionKind) reading {
	q := reading{
		Query: records.Query{
			Topic: r.name("topic"), Partitions: r.partitions(), From: records.Position{Kind: from}, Cursor: r.single("cursor"),
			Uncommitted: r.choice("isolation", "read_committed", "read_uncommitted") == 1, Search: r.text("search"),
		},
		group: r.text("group"),
		form:  r.recordForm(),
		text:  r.text("text"),
	}
	if where := r.text("where"); where != "" {
		var err error
		if q.where, err = selector.Parse(where); err != nil {
			r.refuse("invalid where: %v", err)
		}
	}
	if r.values.Has("from") {
		var err error
		if q.From, err = records.ParsePosition(r.text("from"), time.Now().UTC()); err != nil {
			r.refuse("invalid from: %v", err)
		}
	}
	return q
}

// recordReader reads the records of a request, and writes them as JSON.
type recordReader struct {
	*records.Reader
	form    recordForm
	decoder *content.Decoder
}

func (r *recordReader) Close() {
	r.Reader.Close()
	r.decoder.Close()
}

func (r *recordReader) appendJSON(b []byte, record *kgo.Record) []byte {
	return r.form.append(b, r.decoder, record)
}

// open returns a reader that the caller must close.
func (r *request) open(q reading) (*recordReader, error) {
	client, err := r.ownClient()
	if err != nil {
		return nil, err
	}
	if q.group != "" && q.Cursor == "" {
		if q.Committed, err = admin.New(client, timeout).Committed(r.ctx, q.group, q.Topic); err != nil {
			return nil, err
		}
	}
	decoder := content.NewDecoder(r.Context(), registry.OverKafka(client))
	if q.text != "" || q.where != nil {
		q.Filter = decoder.NewFilter(q.text, q.where)
	}
	reader, err := records.Open(r.ctx, client, q.Query)
	if err != nil {
		decoder.Close()
		return nil, err
	}
	return &recordReader{reader, q.form, decoder}, nil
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
		if _, err := limits.Stream(r.w, r.Request, wait+decodeTime); err != nil {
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
	reader.decoder.Fetched()
	end := fmt.Sprintf(`],"cursor":"%s","more":%t,"deleted":%d}`+"\n", page.Cursor, page.More, page.Deleted)
	writeArray(r.w, `{"records":[`, page.Records, end, reader.appendJSON)
	return nil, nil
}

// writeArray writes a response with the JSON of items between start and end, in chunks.
func writeArray[T any](w http.ResponseWriter, start string, items []T, end string, appendJSON func([]byte, T) []byte) {
	w.Header().Set("Content-Type", jsonType)
	out := []byte(start)
	for i, item := range items {
		if i > 0 {
			out = append(out, ',')
		}
		if out = appendJSON(out, item); len(out) < chunkBytes {
			continue
		}
		if _, err := w.Write(out); err != nil {
			return // the client is gone
		}
		out = out[:0]
	}
	_, _ = w.Write(append(out, end...)) // it fails only if the client is gone
}
