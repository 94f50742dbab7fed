package topics

import (
	"context"
	"encoding/base64"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"millrace/tools/client/queues"
	"millrace/tools/client/records"
	"millrace/tools/web/console/ui"
)

const produceTimeout = 15 * time.Second

func showProduce(_ *ui.Request, t topic) (ui.Response, error) {
	return producePage(t, ui.NewForm()), nil
}

func producePage(t topic, form *ui.Form) ui.Page {
	return t.page("Produce", "produce.html", form.Status(), form)
}

func produceRecord(r *ui.Request, t topic) (ui.Response, error) {
	form, err := r.Submitted()
	if err != nil {
		return nil, err
	}
	record := kgo.Record{Topic: t.Name, Partition: records.AnyPartition, Value: parseValue(form), Headers: parseHeaders(form)}
	if key := form.Get("key"); key != "" {
		record.Key = []byte(key)
	}
	if partition, ok := parsePartition(form, len(t.Partitions)); ok {
		record.Partition = partition
	}
	needed := parseDelivery(form, &record)
	if form.Valid() {
		form.Refusal = r.Explain(write(r, &record, needed))
	}
	if form.Status() != http.StatusOK {
		return producePage(t, form), nil
	}
	next := recordURL(&record)
	if needed != 0 { // the record may be hidden
		next = traceURL(&record)
	}
	return ui.Redirect{URL: next, Flash: fmt.Sprintf("Stored the record in partition %d at offset %d.", record.Partition, record.Offset)}, nil
}

func parseDelivery(form *ui.Form, record *kgo.Record) (needed records.Features) {
	for _, f := range records.DeliveryFields {
		if text := strings.TrimSpace(form.Get(f.Name)); text != "" {
			if err := f.Set(record, text, time.UTC); err != nil {
				form.Fail(f.Name, ui.Sentence(err))
			}
			needed |= f.Feature
		}
	}
	return needed
}

// write sets the record's partition and offset.
func write(r *ui.Request, record *kgo.Record, needed records.Features) error {
	client, err := r.Client()
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(r.Context(), produceTimeout)
	defer cancel()
	err = queues.Require(ctx, client, record.Topic, needed)
	if missing, ok := errors.AsType[*queues.MissingFeature](err); ok {
		return &ui.Problem{Status: http.StatusConflict, Title: "The topic lacks a queue feature", Text: ui.Sentence(err), Command: missing.Command}
	} else if err != nil {
		return err
	}
	report, err := new(records.Producer).Produce(ctx, client, record.Topic, []kgo.Record{*record})
	if err != nil {
		return err
	}
	result := report.Results[0]
	if result.Outcome == records.Unknown {
		text := "The brokers have not confirmed it. Look at the topic's records before you send it again. " + ui.Sentence(result.Err)
		return &ui.Problem{Status: http.StatusServiceUnavailable, Title: "The record may have been stored", Text: text}
	}
	record.Partition, record.Offset = result.Partition, result.Offset
	return result.Err
}

// parseValue returns nil for a tombstone.
func parseValue(form *ui.Form) (value []byte) {
	text := strings.ReplaceAll(form.Get("value"), "\r\n", "\n") // browsers send every line break as CR LF
	digits := strings.Join(strings.Fields(text), "")
	var err error
	switch format := form.Get("format"); format {
	case "tombstone":
		if form.Get("key") == "" {
			form.Fail("key", "A tombstone needs the key that it deletes.")
		}
		return nil
	case "hex":
		value, err = hex.DecodeString(digits)
	case "base64":
		value, err = base64.StdEncoding.DecodeString(digits)
	case "json":
		value, err = []byte(text), json.Unmarshal([]byte(text), new(json.RawMessage))
	default:
		value = []byte(text)
	}
	if err != nil {
		form.Fail("value", fmt.Sprintf("This is not valid %s: %v.", form.Get("format"), err))
	}
	return append([]byte{}, value...)
}

func parseHeaders(form *ui.Form) (headers []kgo.RecordHeader) {
	for _, text := range lines(form.Get("headers")) {
		name, value, ok := strings.Cut(text, "=")
		if !ok {
			form.Fail("headers", "Write each header as NAME=VALUE on a line of its own.")
		}
		headers = append(headers, kgo.RecordHeader{Key: name, Value: []byte(value)})
	}
	return headers
}
