package records

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"millrace/broker/base/config"
	"millrace/broker/feature/queue/header"
	"millrace/broker/feature/queue/queueconfig"
)

// Features is a set of the queue features of a topic.
type Features = queueconfig.Features

// DeliveryField is a way to say when and for how long a record is delivered. It stands for a header.
type DeliveryField struct {
	Name    string // in JSON, in a query and in a form
	Feature Features

	header string
	parse  func(text string, zone *time.Location) (value string, err error)
}

// DeliveryFields are all such fields.
var DeliveryFields = []DeliveryField{
	{"delay", queueconfig.FeatureDelay, header.DelayMs, parseDelay},
	{"deliver_at", queueconfig.FeatureDelay, header.DeliverAt, parseDeliverAt},
	{"cron", queueconfig.FeatureDelay, header.Cron, parseCron},
	{"ttl", queueconfig.FeatureTTL, header.TTLMs, parseTTL},
	{"priority", queueconfig.FeaturePriority, header.Priority, parsePriority},
}

// Set gives r the field's header in place of any that it has. It does not change the array of r.Headers, which records may
// share. A time without a zone is in the given one.
func (f DeliveryField) Set(r *kgo.Record, text string, zone *time.Location) error {
	value, err := f.parse(text, zone)
	if err != nil {
		return err
	}
	others := slices.DeleteFunc(slices.Clone(r.Headers), func(h kgo.RecordHeader) bool { return h.Key == f.header })
	r.Headers = append(others, kgo.RecordHeader{Key: f.header, Value: []byte(value)})
	return nil
}

// parseDelay takes a number as milliseconds. It rounds up, so that a record is never early.
func parseDelay(text string, _ *time.Location) (string, error) {
	if ms, err := strconv.ParseUint(text, 10, 59); err == nil {
		return strconv.FormatUint(ms, 10), nil
	}
	d, err := config.ParseDuration(text)
	ms := d.Milliseconds()
	if d%time.Millisecond != 0 {
		ms++
	}
	return strconv.FormatInt(ms, 10), err
}

func parseTTL(text string, _ *time.Location) (string, error) {
	value, err := parseDelay(text, nil)
	if err == nil && value == "0" {
		err = errors.New("must be at least 1ms")
	}
	return value, err
}

func parseDeliverAt(text string, zone *time.Location) (string, error) {
	if ms, err := strconv.ParseInt(text, 10, 64); err == nil && ms >= header.LeastDeliverAt {
		return strconv.FormatInt(ms, 10), nil
	}
	if t, ok := parseTime(text, zone); ok {
		return strconv.FormatInt(max(t.Add(time.Millisecond-1).UnixMilli(), 0), 10), nil
	}
	return "", errors.New("must be a time such as 2026-05-01T12:00:00Z, or Unix milliseconds")
}

func parseCron(text string, _ *time.Location) (string, error) {
	_, err := header.ParseCron([]byte(text))
	return text, err
}

func parsePriority(text string, _ *time.Location) (string, error) {
	n, err := strconv.ParseUint(text, 10, 8)
	if err != nil || n > header.MaxPriority {
		return "", fmt.Errorf("must be from 0 to %d", header.MaxPriority)
	}
	return strconv.FormatUint(n, 10), nil
}
