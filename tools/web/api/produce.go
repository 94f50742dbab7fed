package api

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"millrace/tools/client/content"
	"millrace/tools/client/queues"
	"millrace/tools/client/records"
)

const (
	linesType  = "application/x-ndjson"
	maxRecords = 10_000 // of one request
)

// secretHeaders are the headers that carry the caller's login. They are never copied into a record.
var secretHeaders = []string{"authorization", "proxy-authorization", "cookie"}

// recordDefaults returns a record with what the query says about all records.
func (r *request) recordDefaults() kgo.Record {
	record := kgo.Record{Topic: r.name("topic"), Partition: int32(r.integer("partition", records.AnyPartition, 0, math.MaxInt32))}
	if r.values.Has("key") {
		record.Key = []byte(r.text("key"))
	}
	return record
}

func (a *api) produceRecords(r *request) (any, error) {
	defaults := r.recordDefaults()
	needed, choices := r.setDelivery(&defaults), r.schemaChoices(defaults.Topic)
	mediaType, err := r.mediaType(jsonType, linesType)
	if err := cmp.Or(r.invalid, err, a.throttles.check(r)); err != nil {
		return nil, err
	}
	b, err := a.readBody(r, maxBodyBytes)
	if err != nil {
		return nil, err
	}
	defer a.release(b)
	b.parser.KeyAsJSON, b.parser.ValueAsJSON = choices[content.Key] != nil, choices[content.Value] != nil
	parse := b.parser.Batch
	if mediaType == linesType {
		parse = b.parser.Lines
	}
	batch, err := parse(b.text, defaults, maxRecords)
	switch {
	case errors.Is(err, records.ErrTooManyRecords), len(defaults.Key)*len(batch) > maxBodyBytes:
		return nil, tooLarge("%v", cmp.Or(err, errors.New("the copies of the key exceed the size of a body; send fewer records")))
	case err != nil:
		return nil, badRequest("invalid body: %v", err)
	case len(batch) == 0:
		return nil, badRequest("the body has no records")
	}
	if err := a.encode(r, b, choices, batch); err != nil {
		return nil, err
	}
	return nil, a.produce(r, defaults.Topic, batch, needed|b.parser.Needed)
}

func (a *api) produceRaw(r *request) (any, error) {
	record := r.recordDefaults()
	if name := r.text("key_header"); name != "" {
		if values := r.headerValues(name); len(values) > 0 {
			record.Key = []byte(values[0])
		}
	}
	names := []string{"content-type"}
	for _, name := range r.values["header"] {
		names = append(names, strings.ToLower(name))
	}
	for _, name := range slices.Compact(slices.Sorted(slices.Values(names))) {
		for _, value := range r.headerValues(name) {
			record.Headers = append(record.Headers, kgo.RecordHeader{Key: name, Value: []byte(value)})
		}
	}
	needed := r.setDelivery(&record)
	if err := cmp.Or(r.invalid, a.throttles.check(r)); err != nil {
		return nil, err
	}
	b, err := a.readBody(r, maxBodyBytes)
	if err != nil {
		return nil, err
	}
	defer a.release(b)
	record.Value = b.text // never nil, which would delete the key from a compacted topic
	return nil, a.produce(r, record.Topic, []kgo.Record{record}, needed)
}

func (r *request) headerValues(name string) []string {
	if slices.Contains(secretHeaders, strings.ToLower(name)) {
		r.refuse("the header %s has credentials, and cannot be stored", name)
	}
	return r.Header.Values(name)
}

// produce writes the records and the response. With an error it has written neither.
func (a *api) produce(r *request, topic string, batch []kgo.Record, needed records.Features) error {
	client, err := r.sharedClient()
	if err != nil {
		return err
	}
	if err := queues.Require(r.ctx, client, topic, needed); err != nil {
		return err
	}
	report, err := a.producer.Produce(r.ctx, client, topic, batch)
	if err != nil {
		return err
	}
	a.throttles.note(r, report.Throttle)
	status, out := http.StatusOK, append(make([]byte, 0, 40*len(batch)+16), '{')
	if p := a.summarize(r, report.Results); p != nil {
		text, _ := json.Marshal(p) // cannot fail for strings
		status, out = p.status, append(append(append(out, `"error":`...), text...), ',')
	}
	write(r.w, status, jsonType, append(appendResults(out, report.Results), "}\n"...))
	return nil
}

// summarize returns nil if all records were written. An unknown outcome takes precedence, because a caller that repeats
// the request must know of it.
func (a *api) summarize(r *request, results []records.Result) *problem {
	var counts [records.Unknown + 1]int
	first := -1
	for i, result := range results {
		counts[result.Outcome]++
		if result.Outcome != records.Written && (first < 0 || result.Outcome > results[first].Outcome) {
			first = i
		}
	}
	if first < 0 {
		return nil
	}
	p := *a.explain(r, results[first].Err)
	if part, ok := content.LacksSchema(p.Message); ok {
		p.Message += fmt.Sprintf("; to encode JSON with it, post to the topic's /records with %s_schema=latest", part)
	}
	if counts[records.Unknown] > 0 {
		p.status, p.Code = http.StatusGatewayTimeout, "OUTCOME_UNKNOWN"
	}
	p.Message = fmt.Sprintf("%d written, %d refused, %d unknown; partition %d: %s",
		counts[records.Written], counts[records.Refused], counts[records.Unknown], results[first].Partition, p.Message)
	return &p
}

func appendResults(b []byte, results []records.Result) []byte {
	b = append(b, `"records":[`...)
	for _, r := range results {
		b = strconv.AppendInt(append(b, `{"partition":`...), int64(r.Partition), 10)
		switch r.Outcome {
		case records.Written:
			b = strconv.AppendInt(append(b, `,"offset":`...), r.Offset, 10)
		case records.Refused:
			b = fmt.Appendf(b, `,"outcome":"refused","code":%q`, codeOf(r.Err))
		case records.Unknown:
			b = fmt.Appendf(b, `,"outcome":"unknown","code":%q`, codeOf(r.Err))
		}
		b = append(b, "},"...)
	}
	b[len(b)-1] = ']'
	return b
}

// codeOf avoids building a message for each record.
func codeOf(err error) string {
	if code, ok := errors.AsType[*kerr.Error](err); ok {
		return code.Message
	}
	return "UNAVAILABLE"
}
