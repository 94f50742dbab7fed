package topics

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math"
	"net/http"
	"time"

	"millrace/broker/feature/schema"
	"millrace/broker/http/limits"
	"millrace/broker/http/proxy"
	"millrace/tools/client/content"
	"millrace/tools/client/records"
	"millrace/tools/web/console/ui"
)

// The bounds of one download.
const (
	exportTime  = 10 * time.Minute
	exportBytes = 1 << 30
	// exportWait is how long a download waits for a broker or for the registry.
	exportWait = 30 * time.Second
)

// truncation is the last line of a download that lacks records. `millrace produce` refuses such a line.
type truncation struct {
	Reason   string `json:"truncated"`
	Continue string `json:"continue"` // the path that downloads the rest
}

// exporter writes the records that a search finds as JSON lines, the oldest first.
type exporter struct {
	reader  *records.Reader
	decoder *content.Decoder
	left    int // records
}

// export takes the fields of the browser, and limit, which is a number of records.
func export(r *ui.Request, t topic) (_ ui.Response, err error) {
	form := r.Submitted()
	e := exporter{decoder: newDecoder(r), left: positive(form, "limit", 31, math.MaxInt32)}
	q := parseFilter(form).query(t.Name, e.decoder)
	q.Partitions, q.From, q.Cursor = parsePartitions(form, t), parseStart(form), form.Get("cursor")
	for field, message := range form.Errors {
		return nil, ui.Invalid("Field " + field + ": " + message)
	}
	if t.Health() == offline && form.Get("partition") == "" {
		text := "The download would lack their records. Choose a partition that is online, or try again later."
		return nil, &ui.Problem{Status: http.StatusServiceUnavailable, Title: "Some partitions are offline", Text: text}
	}
	if e.reader, err = openReader(r, q); err != nil {
		return nil, explainRead(r, err)
	}
	return ui.Stream(func(w http.ResponseWriter) {
		defer e.decoder.Close()
		defer e.reader.Close()
		e.serve(w, r, t.Name)
	}), nil
}

func (e *exporter) serve(w http.ResponseWriter, r *ui.Request, topic string) {
	stream, err := limits.Stream(w, r.Request, exportTime+2*exportWait)
	if err != nil {
		http.Error(w, err.Error(), http.StatusServiceUnavailable)
		return
	}
	w.Header().Set("Content-Type", "application/x-ndjson")
	w.Header().Set("X-Content-Type-Options", "nosniff")
	w.Header().Set("Content-Disposition", fmt.Sprintf(`attachment; filename="%s.jsonl"`, topic))
	if r.Method == http.MethodHead || stream.Flush() != nil {
		return
	}
	bound, err := e.copy(r.Context(), stream)
	last := truncation{Reason: bound, Continue: proxy.Of(r.Request).Prefix + withCursor(r.URL, e.reader.Cursor().String())}
	if err != nil {
		last.Reason = err.Error()
	}
	if last.Reason != "" {
		out := json.NewEncoder(stream)
		out.SetEscapeHTML(false)
		_ = out.Encode(last) // the client has gone
	}
	if err != nil {
		_ = stream.Flush()          // likewise
		panic(http.ErrAbortHandler) // closes the connection, so that the browser reports a failed download
	}
}

// copy returns the bound that has ended the download, or "" if it is complete.
func (e *exporter) copy(ctx context.Context, w io.Writer) (bound string, _ error) {
	began, written := time.Now(), 0
	for progressed := began; ; {
		reading, cancel := context.WithTimeout(ctx, exportWait)
		page, err := e.reader.Read(reading, records.Limits{Records: min(e.left, 2000), Bytes: 256 << 10})
		cancel()
		if page.Scanned > 0 {
			progressed = time.Now()
		} else if err == nil && page.Stop == records.TimeLimit {
			err = errors.New("a broker has not answered in time")
		}
		if errors.Is(err, schema.ErrUnavailable) && time.Since(progressed) < exportWait {
			page.Stop, err = records.TimeLimit, records.Pause(ctx)
		}
		if err != nil {
			return "", err
		}
		written, e.left = written+e.write(ctx, w, page), e.left-len(page.Records)
		switch {
		case page.Stop == records.End:
			return "", nil
		case e.left == 0:
			return "the download has reached its limit of records", nil
		case written >= exportBytes:
			return "the download has reached its limit of 1 GiB", nil
		case time.Since(began) >= exportTime:
			return "the download has reached its limit of 10 minutes", nil
		}
	}
}

// write does not collect the lines of a page, because a decoded record can be much larger than its bytes.
func (e *exporter) write(ctx context.Context, w io.Writer, page records.Page) (written int) {
	e.decoder.Fetched()
	var lines []byte
	for i, record := range page.Records {
		lines = append(e.decoder.AppendJSON(lines, records.AsText, record), '\n')
		if len(lines) < 32<<10 && i < len(page.Records)-1 {
			continue
		}
		if _, err := w.Write(lines); err != nil || ctx.Err() != nil {
			panic(http.ErrAbortHandler) // the Reader's cursor is past records that the client lacks
		}
		written, lines = written+len(lines), lines[:0]
	}
	return written
}
