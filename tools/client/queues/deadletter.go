package queues

import (
	"cmp"
	"errors"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"

	"millrace/broker/feature/queue/header"
	"millrace/tools/client/records"
)

// errorPrefix begins the headers that a broker adds to a dead letter (KIP-1191).
const errorPrefix = "__dlq.errors."

// The headers that say why and after how many deliveries a record was given up.
const (
	reasonHeader       = errorPrefix + "message"
	workerReasonHeader = errorPrefix + "worker.reason"
	attemptsHeader     = errorPrefix + "delivery.count"
)

// copyOfHeader is on the dead letters that have the key, the value and the headers of their record. Together with the Origin, its
// value identifies that record.
const copyOfHeader = errorPrefix + "copy.of"

// Source is a topic with the share group that has given up its records. As a selection, an empty field matches every name.
type Source struct {
	Topic string `json:"topic,omitempty"`
	Group string `json:"group,omitempty"`
}

func (s Source) includes(other Source) bool {
	return (s.Topic == "" || s.Topic == other.Topic) && (s.Group == "" || s.Group == other.Group)
}

// selects reports whether a dead letter is in the selection. One that cannot be read and whose source is unknown is in every
// selection, because it may be from any source.
func (s Source) selects(letter *kgo.Record) bool {
	o, err := OriginOf(letter)
	return s.includes(o.Source) || err != nil && records.Unreadable(letter) != nil
}

// Origin is the record that a dead letter stands for.
type Origin struct {
	Source
	Partition int32 `json:"partition"`
	Offset    int64 `json:"offset"`
}

var errNoDeadLetter = errors.New("it has no valid __dlq.errors headers")

// OriginOf reads the headers of a dead letter. With an error, the Source has what could be read.
func OriginOf(r *kgo.Record) (Origin, error) {
	values := map[string]string{}
	for _, h := range r.Headers { // the broker's come last, after any that the record had itself
		if name, ok := strings.CutPrefix(h.Key, errorPrefix); ok {
			values[name] = string(h.Value)
		}
	}
	partition, partitionErr := strconv.ParseUint(values["partition"], 10, 31)
	offset, offsetErr := strconv.ParseUint(values["offset"], 10, 63)
	o := Origin{Source{values["topic"], values["group"]}, int32(partition), int64(offset)}
	if cmp.Or(partitionErr, offsetErr) != nil || !topicName.MatchString(o.Topic) {
		return o, errNoDeadLetter
	}
	return o, nil
}

var topicName = regexp.MustCompile(`^[\w.-]{1,249}$`)

func isErrorHeader(h kgo.RecordHeader) bool { return strings.HasPrefix(h.Key, errorPrefix) }

// isComplete reports whether the broker has marked a dead letter as a complete copy of its record.
func isComplete(r *kgo.Record) bool {
	return slices.ContainsFunc(r.Headers, func(h kgo.RecordHeader) bool { return h.Key == copyOfHeader })
}

// hasOwnHeaders reports whether a dead letter has kept the headers of its record.
func hasOwnHeaders(r *kgo.Record) bool {
	return slices.ContainsFunc(r.Headers, func(h kgo.RecordHeader) bool { return !isErrorHeader(h) })
}

// keptHeaders returns the headers of a record that is sent back. It keeps its priority, but is neither delayed again nor
// expires by its own TTL. A dead letter has those headers with __dlq. before their names.
func keptHeaders(r *kgo.Record) []kgo.RecordHeader {
	return slices.DeleteFunc(slices.Clone(r.Headers), func(h kgo.RecordHeader) bool {
		return strings.HasPrefix(h.Key, "__dlq.") || strings.HasPrefix(h.Key, header.Prefix) && h.Key != header.Priority
	})
}

// AsJob returns a copy of a dead letter with the headers that it has when it is sent back.
func AsJob(letter *kgo.Record) *kgo.Record {
	job := *letter
	job.Headers = keptHeaders(letter)
	return &job
}
