package records

import (
	"context"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"millrace/segment/batch"
)

// A placeholder has at most placeholderHeaders, each of at most placeholderHeaderBytes.
const placeholderHeaders, placeholderHeaderBytes = 16, 64 << 10

type unreadableKey struct{}

// Unreadable returns why a record could not be read, or nil unless it is a placeholder; see Query.Placeholders.
func Unreadable(r *kgo.Record) error {
	if r.Context == nil {
		return nil
	}
	err, _ := r.Context.Value(unreadableKey{}).(error)
	return err
}

func markUnreadable(r *kgo.Record, cause error) {
	r.Context = context.WithValue(context.Background(), unreadableKey{}, cause)
}

// exceedsLimits returns an error if a record is too large to be returned by a Reader.
func exceedsLimits(r *batch.Record) error {
	if r.HeaderCount > maxHeaders {
		return fmt.Errorf("it has %d headers, and the limit is %d", r.HeaderCount, maxHeaders)
	}
	// This is at least SizeOf the decoded record.
	if len(r.Key)+len(r.Value)+len(r.RawHeaders)+(1+int(r.HeaderCount))*sizeOverhead > MaxBatchBytes {
		return fmt.Errorf("it has more than %d bytes", MaxBatchBytes)
	}
	return nil
}

// appendLastHeaders appends the headers of a placeholder. It takes the last ones, because they say where a dead letter is from.
func appendLastHeaders(headers []kgo.RecordHeader, r *batch.Record) []kgo.RecordHeader {
	left := int(r.HeaderCount)
	for key, value := range r.AllHeaders() {
		if left <= placeholderHeaders && len(key)+len(value) <= placeholderHeaderBytes {
			headers = append(headers, kgo.RecordHeader{Key: string(key), Value: value})
		}
		left--
	}
	return headers
}

// unreadableRange is the offsets of a partition from the cursor up to end, none of whose records can be decoded.
type unreadableRange struct {
	placeholder kgo.Record
	end         int64
}

// skipUnreadable arranges for placeholders from the cursor up to end.
func (f *fetcher) skipUnreadable(partition int32, end, timestampMs int64, cause error) {
	u := unreadableRange{kgo.Record{Topic: f.topic.Name, Partition: partition, Timestamp: time.UnixMilli(timestampMs)}, end}
	markUnreadable(&u.placeholder, cause)
	f.unreadable = append(f.unreadable, u)
}

// nextPlaceholder returns nil if no unreadableRange is left.
func (f *fetcher) nextPlaceholder() *kgo.Record {
	for ; len(f.unreadable) > 0; f.unreadable = f.unreadable[1:] {
		r := &f.unreadable[0].placeholder
		if r.Offset = f.cursor.Next[r.Partition]; r.Offset < f.unreadable[0].end && f.wants(r.Partition) {
			f.cursor.Next[r.Partition]++
			return r
		}
	}
	return nil
}
