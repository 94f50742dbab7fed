package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"

	amqp "github.com/rabbitmq/amqp091-go"

	"millrace/bench/load/measure"
	"millrace/bench/load/payload"
	"millrace/bench/load/result"
)

const (
	// prefetch equals the records in one fetch of a share consumer.
	prefetch = 500
	// acknowledgeEvery lets the broker send further messages while an acknowledgement is on its way.
	acknowledgeEvery = prefetch / 2
	// unconfirmedLimit bounds the messages in flight while the queue is filled.
	unconfirmedLimit = 2000
)

// share fills a RabbitMQ queue, and measures how the workers acknowledge its messages. AMQP does not confirm an
// acknowledgement, so the clock stops when the workers have closed their channels and the queue reports no messages.
func (o *options) share(ctx context.Context, w io.Writer) error {
	ctx, cancel := context.WithTimeout(ctx, o.maxTime)
	defer cancel()
	channels := make([]*amqp.Channel, 1+o.consumers)
	for i := range channels {
		conn, err := retry(ctx, o.dialRabbit)
		if err != nil {
			return err
		}
		defer conn.Close()
		if channels[i], err = conn.Channel(); err != nil {
			return err
		}
	}
	admin, workers := channels[0], channels[1:]
	if err := o.fill(ctx, admin); err != nil {
		return fmt.Errorf("fill queue %s: %w", o.name, err)
	}
	ph, err := measure.Begin(o.pids)
	if err != nil {
		return err
	}
	reading, done := context.WithCancel(ctx)
	defer done()
	ended := make(chan error)
	for _, ch := range workers {
		go func() {
			defer done()
			ended <- o.work(reading, ch, func() bool { return ph.Done.Add(1) == o.records })
		}()
	}
	for range workers {
		err = errors.Join(err, <-ended)
	}
	left, declareErr := admin.QueueDeclarePassive(o.name, true, false, false, false, nil)
	if err := errors.Join(err, declareErr, ctx.Err()); err != nil {
		return err
	}
	if left.Messages > 0 {
		ph.Fail(fmt.Errorf("%d messages are left in the queue", left.Messages))
	}
	if err := o.report(w, ph); err != nil {
		return err
	}
	_, err = admin.QueueDelete(o.name, false, false, false)
	return err
}

func (o *options) report(w io.Writer, ph *measure.Stretch) error {
	x, err := ph.End(result.Phase{
		Phase: "share", Topics: 1, Partitions: 1, Consumers: o.consumers, Size: o.size, Acks: "confirmed", Compression: "none",
	}, o.records, nil, nil)
	if err != nil {
		return err
	}
	return json.NewEncoder(w).Encode(x)
}

// fill declares and fills the queue.
func (o *options) fill(ctx context.Context, ch *amqp.Channel) error {
	values, err := payload.Values("text", o.size)
	if err != nil {
		return err
	}
	if _, err := ch.QueueDeclare(o.name, true, false, false, false, quorum); err != nil {
		return err
	}
	if err := ch.Confirm(false); err != nil {
		return err
	}
	confirmations := ch.NotifyPublish(make(chan amqp.Confirmation, unconfirmedLimit))
	for sent, confirmed := int64(0), int64(0); confirmed < o.records; confirmed++ {
		for ; sent < min(o.records, confirmed+unconfirmedLimit); sent++ {
			message := amqp.Publishing{DeliveryMode: amqp.Persistent, Body: values[sent%int64(len(values))]}
			if err := ch.PublishWithContext(ctx, "", o.name, false, false, message); err != nil {
				return err
			}
		}
		select {
		case c := <-confirmations:
			if !c.Ack {
				return errNack
			}
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	return nil
}

// work acknowledges messages in batches until reading ends or count reports the last message. It then closes the channel,
// which would put any unacknowledged message back.
func (o *options) work(reading context.Context, ch *amqp.Channel, count func() (last bool)) error {
	if err := ch.Qos(prefetch, 0, false); err != nil {
		return err
	}
	messages, err := ch.Consume(o.name, "", false, false, false, false, nil)
	if err != nil {
		return err
	}
	var tag uint64 // counts the messages of the channel
	for last := false; !last; {
		select {
		case m, open := <-messages:
			if !open {
				return amqp.ErrClosed
			}
			if tag, last = m.DeliveryTag, count(); tag%acknowledgeEvery == 0 {
				err = ch.Ack(tag, true)
			}
		case <-reading.Done():
			last = true
		}
		if err != nil {
			return err
		}
	}
	if tag%acknowledgeEvery != 0 {
		err = ch.Ack(tag, true)
	}
	return errors.Join(err, ch.Close())
}
