package queues

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/broker/base/extension/sessionless"
	"millrace/tools/client/content"
	"millrace/tools/client/records"
)

const (
	// MaxDeadLetterPage is the most dead letters in a DeadLetterPage.
	MaxDeadLetterPage = 1000
	// previewBytes is how much of a key, a value and all headers together a DeadLetter holds.
	previewBytes = 4 << 10
	// A page also ends when it holds pageBytes, or has read pageScanBytes of a partition, or has read for scanTime.
	pageBytes, pageScanBytes = 1 << 20, 64 << 20
	// A count is exact if at most exactOffsets are unfinished, and they hold at most exactBytes in each partition.
	exactOffsets, exactBytes = 1000, 4 << 20
)

// DeadLetterQuery selects a page of dead letters.
type DeadLetterQuery struct {
	Topic     string // of the dead letters
	Selection Source
	Cursor    string // the Next of the previous page
	Limit     int    // 0: 100
}

// DeadLetterPage has dead letters in the order of partition and offset. It may be empty although Next is not.
type DeadLetterPage struct {
	Letters []DeadLetter
	Next    string // empty on the last page
}

// DeadLetter is a dead letter that has been neither sent back nor discarded. Its record lacks the __dlq.errors headers, and
// its timestamp is when the job was given up.
type DeadLetter struct {
	Excerpt
	From     *Origin // nil if the record has no valid __dlq.errors headers
	Reason   string  // "rejected", "delivery_limit", "expired" or "unknown"; "unreadable" if the record is only a placeholder
	Attempts int
	// WorkerReason is the Reason of the last attempt, if it had one. Anyone who may write to the topic can choose this text.
	WorkerReason string
}

// reasons maps the values of reasonHeader.
var reasons = map[string]string{
	"Offset delivery count exceeded the threshold.": "delivery_limit",
	"Offset rejected by client.":                    "rejected",
	"Record expired.":                               "expired",
	"Record did not match the filter.":              "filtered",
}

// ShortWorkerReason returns the WorkerReason as one line for a table. A long one loses its middle, because the end of a command's
// error output usually names the error.
func (d DeadLetter) ShortWorkerReason() string {
	const first, last = 30, 70
	line := []rune(strings.Join(strings.Fields(d.WorkerReason), " "))
	if len(line) <= first+last {
		return string(line)
	}
	return string(line[:first]) + " ... " + string(line[len(line)-last:])
}

func describeLetter(r *kgo.Record) DeadLetter {
	prefix := func(b []byte) []byte { return bytes.Clone(b[:min(len(b), previewBytes)]) }
	shown := &kgo.Record{Topic: r.Topic, Partition: r.Partition, Offset: r.Offset, Timestamp: r.Timestamp, Key: prefix(r.Key), Value: prefix(r.Value)}
	d := DeadLetter{Excerpt: Excerpt{Record: shown, ValueBytes: len(r.Value), Truncated: max(len(r.Key), len(r.Value)) > previewBytes}}
	if o, err := OriginOf(r); err == nil {
		o.Group = strings.Clone(o.Group[:min(len(o.Group), previewBytes)]) // anyone may have written the header
		d.From = &o
	}
	size := 0
	for _, h := range r.Headers {
		switch {
		case h.Key == reasonHeader:
			d.Reason = reasons[string(h.Value)]
		case h.Key == workerReasonHeader:
			d.WorkerReason = sessionless.ShortenReason(string(h.Value))
		case h.Key == attemptsHeader:
			n, _ := strconv.ParseUint(string(h.Value), 10, 15)
			d.Attempts = int(n)
		case isErrorHeader(h):
		default:
			size += len(h.Key) + len(h.Value) + 1
			if size > previewBytes {
				d.Truncated = true
			} else {
				shown.Headers = append(shown.Headers, h)
			}
		}
	}
	d.Reason = cmp.Or(d.Reason, "unknown")
	if records.Unreadable(r) != nil {
		d.Reason, d.Truncated, shown.Headers = "unreadable", true, nil
	}
	return d
}

// letterTopic is the state of a dead-letter topic at one moment.
type letterTopic struct {
	client   *kgo.Client
	bounds   records.Range
	progress map[int32]progress
}

func openLetterTopic(ctx context.Context, client *kgo.Client, t records.Topic) (l letterTopic, err error) {
	l = letterTopic{client: client, progress: map[int32]progress{}}
	l.bounds, err = records.ListRange(ctx, client, records.OffsetQuery{Topic: t.Name, Partitions: t.Partitions(), ReadCommitted: true})
	if err != nil {
		return l, err
	}
	skipDeleted(l.progress, l.bounds)
	if l.unfinishedOffsets() == 0 { // as in most queues
		return l, nil
	}
	if l.progress, err = readProgress(ctx, client, t); err != nil {
		return l, asDenial(err, "describe", "group", RedriveGroup(t.Name))
	}
	skipDeleted(l.progress, l.bounds)
	return l, nil
}

func (l letterTopic) unfinishedOffsets() (n int64) {
	for partition, end := range l.bounds.Ends {
		n += l.progress[partition].unfinishedBelow(end)
	}
	return n
}

// each is letterScan.each for the unfinished dead letters of a selection, without the copies of earlier ones.
func (l letterTopic) each(ctx context.Context, at Place, selection Source, maxBytes int64, f func(*kgo.Record) bool) (next int64, err error) {
	p, recent := l.progress[at.Partition], recentLetters{}
	isNew := func(letter *kgo.Record) bool {
		o, _ := OriginOf(letter)
		if !selection.selects(letter) || p.finished(o.Source, letter.Offset) {
			return false
		}
		id := identityOf(letter)
		defer recent.add(id, letter.Offset)
		return !recent.hasCopy(id, letter.Offset)
	}
	start, end := p.start(selection), l.bounds.Ends[at.Partition]
	from := max(at.Offset, start)
	if from >= end {
		return end, nil
	}
	scan := letterScan{l.client, l.bounds.Topic, at.Partition, retryFor, copySearchBytes}
	_, err = scan.each(ctx, max(from-copyDistance, start), from, func(letter *kgo.Record) (bool, error) {
		isNew(letter)
		return true, nil
	})
	if err != nil {
		return from, err
	}
	scan.maxBytes = maxBytes
	return scan.each(ctx, from, end, func(letter *kgo.Record) (bool, error) { return !isNew(letter) || f(letter), nil })
}

const letterCursorFormat = "%d_%d"

// DeadLetters lists the dead letters that a redrive would send back. It needs Read on their topic, and Describe on its
// RedriveGroup.
func DeadLetters(ctx context.Context, client *kgo.Client, q DeadLetterQuery) (page DeadLetterPage, err error) {
	t, err := records.LookUpFor(ctx, client, q.Topic, kmsg.ACLOperationRead)
	if err != nil {
		return page, asDenial(err, "read", "topic", q.Topic)
	}
	var at Place
	if _, err := fmt.Sscanf(q.Cursor, letterCursorFormat, &at.Partition, &at.Offset); q.Cursor != "" && (err != nil || !t.Has(at.Partition)) {
		return page, records.ErrCursor
	}
	l, err := openLetterTopic(ctx, client, t)
	if err != nil {
		return page, err
	}
	limit, size, until := min(cmp.Or(q.Limit, 100), MaxDeadLetterPage), 0, time.Now().Add(scanTime)
	for first := at.Partition; t.Has(at.Partition); at = (Place{Partition: at.Partition + 1}) {
		if at.Partition == first || time.Now().Before(until) {
			at.Offset, err = l.each(ctx, at, q.Selection, pageScanBytes, func(letter *kgo.Record) bool {
				if len(page.Letters) >= limit || size >= pageBytes {
					return false
				}
				d := describeLetter(letter)
				page.Letters, size = append(page.Letters, d), size+records.SizeOf(d.Record)+len(d.WorkerReason)
				return true
			})
		}
		if err != nil {
			return DeadLetterPage{}, err
		}
		if at.Offset < l.bounds.Ends[at.Partition] {
			page.Next = fmt.Sprintf(letterCursorFormat, at.Partition, at.Offset)
			break
		}
	}
	return page, nil
}

// DeadLetterCount is the number of dead letters that DeadLetters lists for a topic.
type DeadLetterCount struct {
	Letters int64 `json:"letters"`
	// Exact is false if Letters is an upper bound, which includes copies, transaction markers and all records behind an open transaction.
	Exact bool `json:"exact"`
}

// CountDeadLetters reads the dead letters only if there are few. It needs Describe on their topic and on its RedriveGroup, and
// Read on the topic for an exact count.
func CountDeadLetters(ctx context.Context, client *kgo.Client, topic string) (DeadLetterCount, error) {
	t, err := records.LookUp(ctx, client, topic, 0)
	if err != nil {
		return DeadLetterCount{}, asDenial(err, "describe", "topic", topic)
	}
	ends, endsErr := records.ListOffsets(ctx, client, records.OffsetQuery{Topic: t.Name, Partitions: t.Partitions()}, records.Latest)
	l, err := openLetterTopic(ctx, client, t)
	if err := cmp.Or(err, endsErr); err != nil {
		return DeadLetterCount{}, err
	}
	var behindTransaction int64 // these offsets cannot be read yet, but a deletion would drop their dead letters
	for partition, end := range ends {
		behindTransaction += max(end-l.bounds.Ends[partition], 0)
	}
	bound, n := DeadLetterCount{Letters: l.unfinishedOffsets() + behindTransaction}, int64(0)
	if bound.Letters > exactOffsets || behindTransaction > 0 {
		return bound, nil
	}
	for partition, end := range l.bounds.Ends {
		next, err := l.each(ctx, Place{Partition: partition}, Source{}, exactBytes, func(*kgo.Record) bool { n++; return true })
		if err != nil && !errors.Is(err, kerr.TopicAuthorizationFailed) {
			return DeadLetterCount{}, err
		}
		if next < end {
			return bound, nil
		}
	}
	return DeadLetterCount{n, true}, nil
}

// JSON returns the page as an object.
func (p DeadLetterPage) JSON(l *content.Listing) json.RawMessage {
	b := []byte(`{"dead_letters":[`)
	for i, d := range p.Letters {
		if i > 0 {
			b = append(b, ',')
		}
		b = fmt.Appendf(b, `{"partition":%d,"offset":%d,"timestamp":%d,"reason":%q,"attempts":%d`,
			d.Partition, d.Offset, d.Timestamp.UnixMilli(), d.Reason, d.Attempts)
		if d.WorkerReason != "" {
			text, _ := json.Marshal(d.WorkerReason) // cannot fail for a string
			b = append(append(b, `,"worker_reason":`...), text...)
		}
		if d.From != nil {
			source, _ := json.Marshal(d.From) // cannot fail for strings and numbers
			b = append(append(b, `,"source":`...), source...)
		}
		b = fmt.Appendf(l.AppendDecoded(l.AppendContent(b, d.Record), d.Preview()), `,"truncated":%t}`, d.Truncated)
	}
	b = append(b, ']')
	if p.Next != "" {
		b = fmt.Appendf(b, `,"cursor":%q`, p.Next)
	}
	return append(b, '}')
}
