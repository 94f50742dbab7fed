package broker

import (
	"errors"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/broker/data"
	"millrace/broker/extension"
	"millrace/broker/extension/waiting"
	"millrace/broker/http"
	"millrace/broker/queue/delay"
	"millrace/net/server"
)

func (b *Broker) newDelayService() *delay.Service {
	return delay.New(delay.Options{
		Image: b.meta.Image, Replicas: b.replicas, NowMs: b.clock.NowMs, Logger: b.log,
		Slots: b.decompressionSlots, IndexBytes: b.memory.Waiting, ChargeRepeats: b.chargeRepeats,
	})
}

// chargeRepeats charges n bytes of a topic's schedules to producer_byte_rate, and returns the wait. The log does not tell
// who has produced a schedule, so each topic counts as a user and client ID of its own.
func (b *Broker) chargeRepeats(topic string, n int) time.Duration {
	if !b.quotas.Enabled() {
		return 0
	}
	name := "schedules:" + topic
	return b.quotas.Account(nil, name, name).Produced(time.Now(), n)
}

// asksForWaiting reports whether a request is one of package waiting.
func asksForWaiting(req *kmsg.DescribeConfigsRequest) bool {
	return len(req.Resources) == 1 &&
		(req.Resources[0].ResourceType == extension.ListWaitingResourceType || req.Resources[0].ResourceType == extension.CancelWaitingResourceType)
}

// answerWaiting lists or cancels delayed messages.
func (b *Broker) answerWaiting(c server.Client, req *kmsg.DescribeConfigsRequest) *kmsg.DescribeConfigsResponse {
	answer, err := b.waitingAnswer(c, req)
	var message string
	if errors.Is(err, kerr.InvalidTopicException) {
		message = "the topic is a view; its delayed messages wait in its source"
	}
	return extension.Respond(req, answer, data.ErrorCode(err), message)
}

func (b *Broker) waitingAnswer(c server.Client, req *kmsg.DescribeConfigsRequest) (any, error) {
	var list waiting.ListQuery
	var cancel waiting.CancelQuery
	query, partition := any(&list), &list.Partition
	cancels := req.Resources[0].ResourceType == extension.CancelWaitingResourceType
	if cancels {
		query, partition = &cancel, &cancel.Partition
	}
	topic, err := extension.Decode(req, query)
	if err != nil {
		return nil, err
	}
	if t := b.meta.Image().Topic(topic); t != nil && t.Config.ViewSource != "" {
		return nil, kerr.InvalidTopicException
	}
	replica, err := b.replicas.Lookup(topic, *partition)
	switch {
	case err != nil:
		return nil, err
	case cancels:
		return b.delay.Cancel(queueCaller{c, b}, replica, cancel)
	}
	return b.delay.List(queueCaller{c, b}, replica, list)
}

func delayMetrics(read func() delay.Stats) []http.Metric {
	type s = delay.Stats
	row := statsMetric("delay_", read)
	return []http.Metric{
		row("waiting_messages", "Delayed messages that wait in the partitions that this broker leads.", http.Gauge, func(s s) int64 { return s.Waiting }),
		row("overdue_seconds", "The longest time for which a delayed message has been due without being released.", http.Gauge,
			func(s s) int64 { return s.OverdueMs / 1000 }),
		row("released_total", "Delayed messages released.", http.Counter, func(s s) int64 { return s.Released }),
		row("cancelled_total", "Delayed messages cancelled.", http.Counter, func(s s) int64 { return s.Cancelled }),
		row("carried_total", "Waiting messages copied to the end of their log, so that retention can go on.", http.Counter, func(s s) int64 { return s.Carried }),
		row("index_rebuilds_total", "Indexes of delayed messages that were corrupt or out of date, and were rebuilt from the log.", http.Counter,
			func(s s) int64 { return s.Rebuilds }),
		row("unreadable_total", "Delayed messages and ranges of the log that were skipped because they are corrupt.", http.Counter,
			func(s s) int64 { return s.Unreadable }),
		{
			Name: "delay_lateness_seconds", Help: "Time from when a delayed message was due until its release began.",
			ReadHistogram: func(emit func(http.Histogram, ...string)) {
				stats := read()
				h := http.Histogram{Count: uint64(stats.Released), Sum: float64(stats.LatenessSumMs) / 1000, Buckets: map[float64]uint64{}}
				var below int64
				for i, boundMs := range delay.LatenessBoundsMs {
					below += stats.Lateness[i]
					h.Buckets[float64(boundMs)/1000] = uint64(below)
				}
				emit(h)
			},
		},
	}
}
