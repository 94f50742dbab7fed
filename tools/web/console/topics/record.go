package topics

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"millrace/tools/client/records"
	"millrace/tools/web/console/ui"
)

// extent says how much of a record is shown.
type extent struct{ blockBytes, headers int }

var (
	inTable   = extent{2 << 10, 8}
	onOwnPage = extent{128 << 10, 200}
)

const valueLineBytes = 240

// shownRecord is a record as a template shows it.
type shownRecord struct {
	URL, TraceURL              string
	Partition                  int32
	Offset                     int64
	Time                       string
	KeyLine, ValueLine, Value  excerpt
	KeyTitle                   string // more of the key than its column holds
	KeyEncoding, ValueEncoding encoding
	ValueBytes                 int // as stored
	Cells                      []cell
	Headers                    []shownHeader
	MoreHeaders                int

	keyText []rune
}

type shownHeader struct{ Key, Value excerpt }

func recordURL(r *kgo.Record) string {
	return fmt.Sprintf("/topics/%s/records/%d/%d", r.Topic, r.Partition, r.Offset)
}

func clock(t time.Time) string { return t.UTC().Format("2006-01-02 15:04:05.000") }

func (v *viewer) show(r decodedRecord, e extent) shownRecord {
	lineOf := func(data []byte, limit int) excerpt { return line(data, formatsOf(data)[0], v.search, limit) }
	value, format := r.value.text, formatsOf(r.value.text)[0]
	s := shownRecord{
		URL: recordURL(r.Record), TraceURL: traceURL(r.Record), Partition: r.Partition, Offset: r.Offset, Time: clock(r.Timestamp),
		ValueLine: line(value, format, v.search, valueLineBytes), Value: block(value, format, e.blockBytes), ValueBytes: r.valueBytes,
		KeyEncoding: r.key.encoding, ValueEncoding: r.value.encoding, keyText: keyText(r.key), MoreHeaders: max(len(r.Headers)-e.headers, 0),
	}
	s.KeyTitle = shorten([]byte(string(s.keyText)), valueLineBytes)
	s.KeyLine = line([]byte(s.KeyTitle), asText, v.search, 2*valueLineBytes)
	s.KeyLine.Null = r.Key == nil
	if v.columns != nil {
		s.Cells = v.columns.cells(r)
	}
	for _, h := range r.Headers[:len(r.Headers)-s.MoreHeaders] {
		s.Headers = append(s.Headers, shownHeader{line([]byte(h.Key), asText, v.search, valueLineBytes), lineOf(h.Value, e.blockBytes/e.headers)})
	}
	return s
}

func (v *viewer) showAll(found []*kgo.Record) []shownRecord {
	return v.showPreviews(len(found), func(i int) (*kgo.Record, int) { return found[i], len(found[i].Value) })
}

// showPreviews shows n records, each of which comes with the size of its whole value.
func (v *viewer) showPreviews(n int, preview func(i int) (*kgo.Record, int)) []shownRecord {
	rows := make([]shownRecord, n)
	for i := range rows {
		rows[i] = v.show(v.decode(preview(i)), inTable)
	}
	abbreviateKeys(rows)
	return rows
}

// asDecoded is the view of a value that has been decoded. The other views show its bytes.
const asDecoded = "Decoded"

type recordPage struct {
	shownRecord
	Topic       topic
	Key         excerpt
	KeyBytes    int
	View        string // one of Formats
	Formats     []string
	Uncommitted bool
	ProducerID  int64
	TimestampMs int64
}

func showRecord(r *ui.Request, t topic) (ui.Response, error) {
	record, committed, err := findRecord(r, t)
	if err != nil {
		return nil, err
	}
	decoder := newDecoder(r)
	defer decoder.Close()
	v := newViewer(decoder)
	d := v.decode(record, len(record.Value))
	p := recordPage{
		shownRecord: v.show(d, onOwnPage), Topic: t, Key: block(d.key.text, formatsOf(d.key.text)[0], onOwnPage.blockBytes), KeyBytes: len(record.Key),
		Formats: formatsOf(record.Value), Uncommitted: !committed, ProducerID: record.ProducerID, TimestampMs: record.Timestamp.UnixMilli(),
	}
	if d.value.Short != "" {
		p.Formats = slices.Insert(p.Formats, 0, asDecoded)
	}
	p.View = p.Formats[0]
	if i := slices.IndexFunc(p.Formats, func(f string) bool { return strings.EqualFold(f, r.FormValue("view")) }); i > 0 {
		p.View, p.Value = p.Formats[i], block(record.Value, p.Formats[i], onOwnPage.blockBytes)
	}
	return ui.Page{
		Title:       fmt.Sprintf("%s-%d at %d", t.Name, p.Partition, p.Offset),
		Breadcrumbs: append(slices.Clip(breadcrumbs), ui.Link{Label: t.Name, URL: t.URL()}),
		View:        views.View("record.html"), Data: p,
	}, nil
}

// download sends a key or a value with headers that keep a browser from interpreting it.
func download(r *ui.Request, t topic) (ui.Response, error) {
	record, _, err := findRecord(r, t)
	if err != nil {
		return nil, err
	}
	part := r.PathValue("part")
	data := map[string][]byte{"key": record.Key, "value": record.Value}[part]
	if data == nil {
		return nil, ui.NotFound("Nothing to download", "The record has no "+part+".")
	}
	return ui.Stream(func(w http.ResponseWriter) {
		w.Header().Set("Content-Type", "application/octet-stream")
		w.Header().Set("X-Content-Type-Options", "nosniff")
		w.Header().Set("Content-Disposition", fmt.Sprintf(`attachment; filename="%s-%d-%d-%s.bin"`, t.Name, record.Partition, record.Offset, part))
		w.Header().Set("Content-Length", strconv.Itoa(len(data)))
		w.Write(data)
	}), nil
}

// parsePlace returns the partition and the offset that the path names.
func parsePlace(r *ui.Request, t topic) (int32, int64, error) {
	partition, partitionErr := strconv.ParseUint(r.PathValue("partition"), 10, 31)
	offset, offsetErr := strconv.ParseUint(r.PathValue("offset"), 10, 63)
	if cmp.Or(partitionErr, offsetErr) != nil || int(partition) >= len(t.Partitions) {
		return 0, 0, ui.NotFound("Record not found", "Topic "+t.Name+" has no such partition or offset.")
	}
	return int32(partition), int64(offset), nil
}

// findRecord returns the record that the path names. committed is false if a read_committed consumer would not get it.
func findRecord(r *ui.Request, t topic) (_ *kgo.Record, committed bool, _ error) {
	partition, offset, err := parsePlace(r, t)
	if err != nil {
		return nil, false, err
	}
	client, err := r.Caller().NewClient()
	if err != nil {
		return nil, false, err
	}
	q := records.Query{Topic: t.Name, Partitions: []int32{partition}, From: records.Position{Kind: records.AtOffset, Value: offset}}
	for _, q.Uncommitted = range []bool{false, true} {
		record, err := readFirst(r, client, q)
		if err != nil {
			return nil, false, blameStore(r, err, t.Name, records.Offsets{partition: offset}, 0)
		}
		if record != nil && record.Offset == q.From.Value {
			return record, !q.Uncommitted, nil
		}
	}
	return nil, false, ui.NotFound("Record not found", fmt.Sprintf("Partition %d of topic %s has no record at offset %d. "+
		"It was deleted or compacted, is delayed, expired or filtered out, is the marker of a transaction, or is not written yet.", partition, t.Name, offset))
}

func readFirst(r *ui.Request, client *kgo.Client, q records.Query) (*kgo.Record, error) {
	ctx := r.Briefly()
	reader, err := records.Open(ctx, client, q)
	if err != nil {
		return nil, err
	}
	defer reader.Close()
	page, err := reader.Read(ctx, records.Limits{Records: 1})
	if len(page.Records) > 0 {
		return page.Records[0], nil
	}
	if page.Stop == records.TimeLimit {
		return nil, context.DeadlineExceeded
	}
	return nil, err
}
