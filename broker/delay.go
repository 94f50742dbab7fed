package broker

import (
	"errors"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/broker/data"
	"millrace/broker/extension"
	"millrace/broker/extension/waiting"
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
