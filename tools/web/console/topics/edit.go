package topics

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"

	"millrace/tools/client/content"
	"millrace/tools/client/display"
	"millrace/tools/client/queues"
	"millrace/tools/client/records"
	"millrace/tools/web/console/ui"
)

// These bound the texts of the form, so that it fits into a request with any escapes.
var maxEditedBytes = [...]int{content.Key: 16 << 10, content.Value: 256 << 10}

const maxEditedHeaderBytes = 32 << 10

// original is the record that a form edits, with the texts that the form had at first. A browser changes line breaks and
// cannot hold binary data, so the record is read again when the form is sent. A text that is unchanged stands for its bytes.
type original struct {
	*kgo.Record
	parts   [2]originalPart // by content.Part
	headers string
}

type originalPart struct {
	content      content.Content // without its Text
	format, text string
	crlf         bool   // the bytes have CR LF where text has a line feed
	idHeader     []byte // the value of the header with its schema ID, or nil
}

// URL returns the path of the record's page.
func (o *original) URL() string { return recordURL(o.Record) }

// edited is a record with the place for its copy.
type edited struct {
	record    *kgo.Record
	to        topic
	partition int32
}

// findEdited returns the record that the path names. The copy of a dead letter goes where a redrive would send it.
func findEdited(r *ui.Request, t topic) (edited, error) {
	record, _, err := findRecord(r, t)
	if err != nil {
		return edited{}, err
	}
	origin, err := queues.OriginOf(record)
	if err != nil || !t.DeadLetters && !strings.HasPrefix(t.Name, "dlq.") { // the caller may have no right to read the topic's configs
		return edited{record, t, record.Partition}, nil
	}
	source, err := findTopic(r, origin.Topic)
	return edited{queues.AsJob(record), source, origin.Partition}, err
}

func showEdit(r *ui.Request, t topic) (ui.Response, error) {
	e, err := findEdited(r, t)
	if err != nil {
		return nil, err
	}
	decoder := newDecoder(r)
	defer decoder.Close()
	f := editForm(e, decoder)
	f.Form = ui.NewForm("partition", strconv.Itoa(int(e.partition)), "headers", f.Original.headers)
	for i, o := range f.Original.parts {
		name := content.Part(i).String()
		f.Form.Values.Set(formatFields[i], o.format)
		f.Form.Values.Set(name, o.text)
		f.Form.Values.Set(name+"_message", o.content.Message)
	}
	return f.page(r), nil
}

func sendEdited(r *ui.Request, t topic) (ui.Response, error) {
	form := r.Submitted()
	e, err := findEdited(r, t)
	if err != nil { // the user's text stays, in the form for a new record
		form.Refusal = r.Explain(err)
		note := "The original could not be read again, and nothing was sent. Go back to try again, or check the formats and send this as a new record."
		for _, field := range formatFields {
			if form.Get(field) == inSchema {
				form.Values.Set(field, inSubject)
			}
		}
		return produceForm{Form: form, Notes: []string{note}, topic: t}.page(r), nil
	}
	decoder := newDecoder(r)
	defer decoder.Close()
	f := editForm(e, decoder)
	f.Form = form
	for i, o := range f.Original.parts {
		// Without the schema, it is unknown whether the text has been edited, and which Protobuf message it is.
		if problem := explainSchema(o.content.Err); problem != nil && form.Get(formatFields[i]) == inSchema {
			form.Refusal = problem
			return f.page(r), nil
		}
	}
	return f.send(r, decoder), nil
}

// editForm returns a produceForm without its Form.
func editForm(e edited, d *content.Decoder) produceForm {
	t, record := e.to, e.record
	f := produceForm{Original: &original{Record: record}, topic: t}
	if t.Name != record.Topic {
		f.Notes = append(f.Notes, fmt.Sprintf("The copy goes to topic %s, without the dead-letter headers. The dead letter stays in %s. "+
			"Discard it afterwards, or a redrive sends it too.", t.Name, record.Topic))
	}
	for _, p := range content.Parts {
		o := readOriginal(record, p, d)
		if o.format == inOriginal {
			f.Notes = append(f.Notes, fmt.Sprintf("The %s is too large to edit here. It is sent unchanged, unless you choose another format.", p))
		} else if o.content.Err != nil {
			f.Notes = append(f.Notes, fmt.Sprintf("The %s cannot be decoded, so the form has its bytes. %s", p, encodingOf(o.content).Reason))
		}
		f.Original.parts[p] = o
	}
	if records.SizeOf(&kgo.Record{Headers: record.Headers}) <= maxEditedHeaderBytes {
		f.Original.headers = formatHeaders(record.Headers)
	} else {
		f.Notes = append(f.Notes, "The headers are too large to edit here. They are sent unchanged, before those that you add.")
	}
	if len(t.Features) > 0 && slices.ContainsFunc(record.Headers, isQueueHeader) {
		f.Notes = append(f.Notes, "Headers that begin with millrace. apply to the new record too. Remove a delay or a schedule that must not be repeated.")
	}
	return f
}

func readOriginal(r *kgo.Record, p content.Part, d *content.Decoder) originalPart {
	c, raw, limit := d.Decode(r, p), p.Of(r), maxEditedBytes[p]
	o := originalPart{content: c, format: inOriginal, idHeader: p.HeaderOf(r)}
	o.content.Text = nil
	switch {
	case raw == nil && p == content.Value:
		o.format = inTombstone
	case len(raw) > limit || len(c.Text) > limit:
	case c.HasSchemaID() && c.Err == nil:
		o.format, o.text = inSchema, editableJSON(c.Text, p, limit)
	case c.Format == content.Integer:
		o.format, o.text = map[int]string{4: inInt32, 8: inInt64}[len(raw)], string(c.Text)
	case raw != nil && len(raw) == 0 && p == content.Key, raw != nil && c.Format != content.Text && c.Format != content.JSON:
		o.format, o.text = inHex, fmt.Sprintf("% x", raw)
	default:
		o.setText(string(raw), c.Format == content.JSON)
	}
	if len(o.text) > limit {
		o.format, o.text = inOriginal, ""
	}
	return o
}

// setText uses escapes for text that a text area would change or hide, such as mixed line endings.
func (o *originalPart) setText(raw string, isJSON bool) {
	o.format, o.text = inText, withLineFeeds(raw)
	o.crlf = o.text != raw
	switch {
	case display.Visible(o.text) != o.text || o.crlf && strings.ReplaceAll(o.text, "\n", "\r\n") != raw:
		o.format, o.text, o.crlf = inEscaped, escape(raw), false
	case isJSON:
		o.format = inJSON
	}
}

// editableJSON indents a value, unless that makes it too large.
func editableJSON(text []byte, p content.Part, limit int) string {
	text = display.VisibleJSON(text)
	if p == content.Key || formatsOf(text)[0] != asJSON {
		return string(text)
	}
	pieces, truncated := indent(text, limit)
	var indented strings.Builder
	for _, piece := range pieces {
		indented.WriteString(piece.Text)
	}
	if truncated || indented.Len() >= limit {
		return string(text)
	}
	return indented.String()
}
