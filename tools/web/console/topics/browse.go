package topics

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"millrace/tools/client/content"
	"millrace/tools/client/records"
	"millrace/tools/client/tiering"
	"millrace/tools/web/console/ui"
)

// A page of records is read in steps, each of which is a request. The script records.js sends the next one, and adds its rows
// to the table. The node keeps nothing between steps, and does no work for a search that is stopped or closed.
//
// stepLimits bound one step. The time is bounded by Request.Briefly.
var stepLimits = records.Limits{Records: ui.PageRows, Bytes: 8 << 20, ScanBytes: 32 << 20}

// maxPageRows is the most that the field rows can ask for.
const maxPageRows = 1000

type browsePage struct {
	Form     *ui.Form
	Filter   filter
	Columns  fieldColumns
	Backward bool
	Rows     []shownRecord // of this step
	// Found and Scanned count the records of this step, and of the earlier ones of the page.
	Found, Scanned int64
	// Total counts the offsets of the chosen partitions, and Left those that later steps and pages cover.
	Total, Left int64
	First, Next string // URLs; empty on the first and on the last page
	Step        string // the URL of the page's next step; empty if it is complete
	Export      string
}

// Percent says how much of the search is done. It is 100 only at the end.
func (p browsePage) Percent() int64 {
	if p.Left == 0 {
		return 100
	}
	return 100 * p.Scanned / (p.Scanned + p.Left)
}

func browse(r *ui.Request, t topic) (ui.Response, error) {
	form := r.Submitted()
	p := browsePage{Form: form, Filter: parseFilter(form), Columns: parseColumns(form), Found: counter(form, "found"), Scanned: counter(form, "scanned")}
	decoder := newDecoder(r)
	defer decoder.Close()
	q := p.Filter.query(t.Name, decoder)
	q.Partitions, q.From = parsePartitions(form, t), parseStart(form)
	p.Backward = q.From.Kind == records.NoPosition
	rows := int64(min(positive(form, "rows", 31, ui.PageRows), maxPageRows))
	if form.Valid() {
		form.Refusal = explainRead(r, p.read(r, q, decoder, rows))
	}
	if form.Status() == http.StatusServiceUnavailable && (p.Filter.Active() || p.Found > 0) {
		p.Step = r.URL.RequestURI()
	}
	p.Export = t.URL() + "/export?" + only(r.URL.Query(), "from", "at", "partition", "q", "where", "uncommitted").Encode()
	return t.page("Records", "browse.html", form.Status(), p), nil
}

// counter returns a figure that the previous step has passed on.
func counter(form *ui.Form, field string) int64 {
	n, _ := strconv.ParseUint(form.Get(field), 10, 48)
	return int64(n)
}

func only(query url.Values, names ...string) url.Values {
	maps.DeleteFunc(query, func(name string, _ []string) bool { return !slices.Contains(names, name) })
	return query
}

// explainRead is Request.Explain for the errors of packages records and content.
func explainRead(r *ui.Request, err error) *ui.Problem {
	if errors.Is(err, records.ErrCursor) {
		err = ui.Invalid(ui.Sentence(err))
	}
	if p := explainSchema(err); p != nil {
		p.Text += " No record is skipped, so the search cannot pass this one yet."
		return p
	}
	return r.Explain(err)
}

// parsePartition returns false if the field is empty or invalid.
func parsePartition(form *ui.Form, partitions int) (int32, bool) {
	text := strings.TrimSpace(form.Get("partition"))
	p, err := strconv.ParseUint(text, 10, 31)
	ok := err == nil && int(p) < partitions
	if !ok && text != "" {
		form.Fail("partition", fmt.Sprintf("Enter 0 to %d.", partitions-1))
	}
	return int32(p), ok
}

// parseStart returns no position for the newest records.
func parseStart(form *ui.Form) records.Position {
	at, _ := records.ParsePosition(strings.TrimSpace(form.Get("at")), time.Now().UTC()) // the kind tells of an error
	switch form.Get("from") {
	case "oldest":
		return records.Position{Kind: records.AtStart}
	case "offset":
		if at.Kind != records.AtOffset && at.Kind != records.BeforeEnd {
			form.Fail("at", "Enter an offset, or -N for the last N of each partition.")
		}
	case "time":
		if at.Kind != records.AtTime {
			form.Fail("at", "Enter an age such as “10m ago”, or a time such as 2026-05-01 12:00.")
		}
	default:
		return records.Position{}
	}
	return at
}

// openReader returns a Reader with a client of its own, because a shared client reserves no memory for its responses.
func openReader(r *ui.Request, q records.Query) (*records.Reader, error) {
	client, err := r.Caller().NewClient()
	if err != nil {
		return nil, err
	}
	return records.Open(r.Briefly(), client, q)
}

// read takes one step towards a page with a number of rows.
func (p *browsePage) read(r *ui.Request, q records.Query, decoder *content.Decoder, rows int64) error {
	cursor := p.Form.Get("cursor")
	if !p.Backward {
		q.Cursor = cursor
	}
	reader, err := openReader(r, q)
	if err != nil {
		return err
	}
	defer reader.Close()
	limits := stepLimits
	limits.Records = int(max(min(rows-p.Found, ui.PageRows), 1))
	page, err := p.readStep(r, reader, limits)
	if err != nil {
		return err
	}
	v := newViewer(decoder)
	v.search, v.columns = p.Form.Get("q"), &p.Columns
	p.Rows = v.showAll(page.Records)
	p.measure(reader.Range, page.Cursor)
	// Reading backward examines again what it has left for the next step.
	p.Found, p.Scanned = p.Found+int64(len(p.Rows)), min(p.Scanned+page.Scanned, max(p.Total-p.Left, 0))
	p.link(r.URL, page, rows)
	return nil
}

func (p *browsePage) readStep(r *ui.Request, reader *records.Reader, limits records.Limits) (page records.Page, err error) {
	ctx := r.Briefly()
	if p.Backward {
		page, err = reader.Backward(ctx, p.Form.Get("cursor"), limits)
	} else {
		page, err = reader.Read(ctx, limits)
	}
	switch {
	case content.IsUndecided(err) && page.Scanned > 0: // the next step begins before the record, and reports it
		page.Stop, err = records.TimeLimit, nil
	case err == nil && page.Stop == records.TimeLimit && page.Scanned == 0 && !p.Filter.Active():
		err = context.DeadlineExceeded
	}
	switch {
	case err != nil && p.Backward:
		return page, blameStore(r, err, reader.Range.Topic, page.Cursor.Next, ui.PageRows)
	case err != nil:
		return page, blameStore(r, err, reader.Range.Topic, reader.Cursor().Next, 0)
	case !p.Backward && len(reader.Range.Partitions) > 1: // Read interleaves whole batches
		slices.SortStableFunc(page.Records, func(a, b *kgo.Record) int { return a.Timestamp.Compare(b.Timestamp) })
	}
	return page, nil
}

// link sets the URLs that lead on from a step. The field first marks the later steps of the first page.
func (p *browsePage) link(u *url.URL, step records.Page, rows int64) {
	query := u.Query()
	first := query.Get("cursor") == "" || query.Has("first")
	for _, name := range []string{"found", "scanned", "first"} {
		query.Del(name)
	}
	page := &url.URL{Path: u.Path, RawQuery: query.Encode()}
	if !first {
		p.First = withCursor(page, "")
	}
	switch {
	case step.Stop == records.End:
	case p.Found >= rows:
		p.Next = withCursor(page, step.Cursor.String())
	default:
		p.Step = fmt.Sprintf("%s&found=%d&scanned=%d", withCursor(page, step.Cursor.String()), p.Found, p.Scanned)
		if first {
			p.Step += "&first"
		}
	}
}

// blameStore replaces the error of a read that has timed out, if all leaders answer and one of them needs the store. The read
// was at the given offsets, or up to before offsets below them.
func blameStore(r *ui.Request, err error, topic string, at records.Offsets, before int64) error {
	if !errors.Is(err, context.DeadlineExceeded) && !records.IsTemporary(err) {
		return err
	}
	tier, remote := readTier(r, topic), false
	answered := tiering.ByIndex(tier)
	for partition, offset := range at {
		if answered[partition] == nil {
			return err
		}
		remote = remote || tiering.OnlyInStore(tier, partition, offset-before, offset+1)
	}
	if !remote {
		return err
	}
	return &ui.Problem{
		Status: http.StatusServiceUnavailable, Title: "Remote storage cannot be read", Command: "millrace tier status",
		Text: "Some of these records are only in the store, and the broker could not read them in time.",
	}
}

func (p *browsePage) measure(r records.Range, c records.Cursor) {
	for partition, end := range r.Ends {
		start, next := r.Starts[partition], c.Next[partition]
		p.Total += end - start
		if p.Backward {
			p.Left += max(next-start, 0)
		} else {
			p.Left += max(end-next, 0)
		}
	}
}

func withCursor(u *url.URL, cursor string) string {
	query := u.Query()
	query.Set("cursor", cursor)
	if cursor == "" {
		query.Del("cursor")
	}
	return (&url.URL{Path: u.Path, RawQuery: query.Encode()}).String()
}
