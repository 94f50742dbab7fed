package topics

import (
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"millrace/broker/feature/queue/header"
	"millrace/tools/client/content"
	"millrace/tools/client/queues"
	"millrace/tools/client/records"
	"millrace/tools/client/registry"
	"millrace/tools/web/console/ui"
)

const produceTimeout = 15 * time.Second

// produceForm is the form for a new record, or for an edited copy of one.
type produceForm struct {
	Form     *ui.Form
	Original *original // nil for a new record
	Notes    []string

	topic        topic
	lacksSubject [2]bool // by content.Part; set by page
}

// Action returns the path to which the form is sent.
func (f produceForm) Action() string {
	if f.Original != nil {
		return f.Original.URL() + "/edit"
	}
	return f.topic.URL() + "/produce"
}

func (f produceForm) page(r *ui.Request) ui.Page {
	d := content.NewDecoder(r.Briefly(), registry.OverKafka(r.Client()))
	defer d.Close()
	for _, p := range content.Parts {
		f.lacksSubject[p] = f.Form.Get(formatFields[p]) != inSubject && d.LacksSubject(f.subject(p))
	}
	if f.topic.DeadLetters {
		f.Notes = append(f.Notes, "This form writes to the dead-letter topic "+f.topic.Name+", and not to a queue.")
	}
	return f.topic.page("Produce", "produce.html", f.Form.Status(), f)
}

// TakesRecords reports whether the topic is one that clients write.
func (t topic) TakesRecords() bool { return t.ViewOf == "" && !t.Internal }

// ProduceCommand returns an example of a command that writes to the topic.
func (t topic) ProduceCommand() string {
	if t.ValidatesValues {
		return "millrace produce " + t.Name + " --value-schema latest < values.jsonl"
	}
	return "echo hello | millrace produce " + t.Name
}

func showProduce(r *ui.Request, t topic) (ui.Response, error) {
	form := ui.NewForm()
	for p, validated := range [...]bool{content.Key: t.ValidatesKeys, content.Value: t.ValidatesValues} {
		if validated {
			form.Values.Set(formatFields[p], inSubject)
		}
	}
	return produceForm{Form: form, topic: t}.page(r), nil
}

func produceRecord(r *ui.Request, t topic) (ui.Response, error) {
	decoder := newDecoder(r)
	defer decoder.Close()
	return produceForm{Form: r.Submitted(), topic: t}.send(r, decoder), nil
}

func (f produceForm) send(r *ui.Request, d *content.Decoder) ui.Response {
	form := f.Form
	record := kgo.Record{Topic: f.topic.Name, Partition: records.AnyPartition, Headers: f.parseHeaders()}
	for _, p := range content.Parts {
		err := f.setPart(&record, p, d)
		if problem := explainSchema(err); problem != nil {
			form.Refusal = problem
		} else if err != nil {
			form.Fail(p.String(), shorten([]byte(ui.Sentence(err)), 4*valueLineBytes))
		}
	}
	if form.Valid() && record.Value == nil && record.Key == nil && form.Refusal == nil && (f.Original == nil || f.Original.Value != nil) {
		form.Fail("key", "A tombstone needs the key that it deletes.")
	}
	if partition, ok := parsePartition(form, len(f.topic.Partitions)); ok {
		record.Partition = partition
	}
	needed := parseDelivery(form, &record)
	if form.Status() == http.StatusOK {
		form.Refusal = r.Explain(write(r, &record, needed))
	}
	if form.Status() != http.StatusOK {
		return f.page(r)
	}
	next := recordURL(&record)
	if len(f.topic.Features) > 0 && slices.ContainsFunc(record.Headers, isQueueHeader) || needed != 0 { // the record may be hidden
		next = traceURL(&record)
	}
	return ui.Redirect{URL: next, Flash: fmt.Sprintf("Stored the record in partition %d at offset %d.", record.Partition, record.Offset)}
}

func isQueueHeader(h kgo.RecordHeader) bool { return strings.HasPrefix(h.Key, header.Prefix) }

func (f produceForm) parseHeaders() (headers []kgo.RecordHeader) {
	text := withLineFeeds(f.Form.Get("headers"))
	if o := f.Original; o != nil && text == o.headers {
		return slices.Clone(o.Headers)
	} else if o != nil && o.headers == "" { // they may be too large for the form
		headers = slices.Clone(o.Headers)
	}
	for _, line := range f.Form.Lines("headers") {
		h, ok := parseHeader(line)
		if !ok {
			f.Form.Fail("headers", `Write each header as NAME=VALUE, "NAME"="VALUE" or "NAME"=null on a line of its own.`)
		}
		headers = append(headers, h)
	}
	return headers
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
	client := r.Client()
	ctx := r.Within(produceTimeout)
	err := queues.Require(ctx, client, record.Topic, needed)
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
