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
	"millrace/bench/load/priority"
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
	if err := o.fill(ctx, w, admin); err != nil {
		return fmt.Errorf("fill queue %s: %w", o.name, err)
	}
	ph, err := measure.Begin(o.pids)
	if err != nil {
		return err
	}
	reading, done := context.WithCancel(ctx)
	defer done()
	ended := make(chan error)
	var order priority.Order
	for _, ch := range workers {
		go func() {
			defer done()
			ended <- o.work(reading, ch, func(m *amqp.Delivery) bool {
				order.Add(int(m.Priority))
				return ph.Done.Add(1) == o.records
			})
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
	if err := order.Check(); err != nil && o.prioritized() {
		ph.Fail(err)
	}
	if err := o.report(w, ph, "share"); err != nil {
		return err
	}
	_, err = admin.QueueDelete(o.name, false, false, false)
	return err
}

func (o *options) prioritized() bool { return o.mode == "priority" }

func (o *options) report(w io.Writer, ph *measure.Stretch, name string) error {
	x, err := ph.End(result.Phase{Phase: name, Topics: 1, Partitions: 1, Consumers: o.consumers, Size: o.size, Acks: "confirmed", Compression: "none"}, o.records, nil, nil)
	if err != nil {
		return err
	}
	return json.NewEncoder(w).Encode(x)
}

// fill declares and fills the queue. Only the filling of a priority queue is reported.
func (o *options) fill(ctx context.Context, w io.Writer, ch *amqp.Channel) error {
	values, err := payload.Values("text", o.size)
	if err != nil {
		return err
	}
	kind := quorum
	if o.prioritized() { // a quorum queue of RabbitMQ 4.2 has only two priorities
		kind = amqp.Table{amqp.QueueTypeArg: amqp.QueueTypeClassic, "x-max-priority": int32(priority.Levels - 1)}
	}
	if _, err := ch.QueueDeclare(o.name, true, false, false, false, kind); err != nil {
		return err
	}
	if err := ch.Confirm(false); err != nil {
		return err
	}
	confirmations := ch.NotifyPublish(make(chan amqp.Confirmation, unconfirmedLimit))
	ph, err := measure.Begin(o.pids)
	if err != nil {
		return err
	}
	for sent, confirmed := int64(0), int64(0); confirmed < o.records; confirmed++ {
		for ; sent < min(o.records, confirmed+unconfirmedLimit); sent++ {
			message := amqp.Publishing{DeliveryMode: amqp.Persistent, Body: values[sent%int64(len(values))]}
			if o.prioritized() {
				message.Priority = uint8(priority.Of(sent))
			}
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
	if !o.prioritized() {
		return nil
	}
	ph.Done.Store(o.records)
	return o.report(w, ph, "produce")
}

// work acknowledges messages in batches until reading ends or count reports the last message. It then closes the channel,
// which would put any unacknowledged message back.
func (o *options) work(reading context.Context, ch *amqp.Channel, count func(*amqp.Delivery) (last bool)) error {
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
			if tag, last = m.DeliveryTag, count(&m); tag%acknowledgeEvery == 0 {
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
