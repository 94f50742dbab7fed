package main

import (
	"context"
	"errors"

	amqp "github.com/rabbitmq/amqp091-go"
)

// rabbitQueue is a quorum queue.
type rabbitQueue struct {
	o          *options
	prod, cons *amqp.Connection
	ch         *amqp.Channel
}

// quorum has the arguments that declare a quorum queue.
var quorum = amqp.Table{amqp.QueueTypeArg: amqp.QueueTypeQuorum}

// errNack means that the broker rejected a message.
var errNack = errors.New("broker rejected the message")

func (o *options) dialRabbit() (*amqp.Connection, error) {
	return amqp.Dial("amqp://guest:guest@" + o.broker + "/")
}

func openRabbit(o *options, h handlers) (queue, error) {
	q := &rabbitQueue{o: o}
	var err error
	for _, c := range []**amqp.Connection{&q.prod, &q.cons} {
		if *c, err = o.dialRabbit(); err != nil {
			return nil, errors.Join(err, q.disconnect())
		}
	}
	if err := q.open(h); err != nil {
		return nil, errors.Join(err, q.disconnect())
	}
	return q, nil
}

func (q *rabbitQueue) open(h handlers) (err error) {
	if q.ch, err = q.prod.Channel(); err != nil {
		return err
	}
	if _, err := q.ch.QueueDeclare(q.o.name, true, false, false, false, quorum); err != nil {
		return err
	}
	if err := q.ch.Confirm(false); err != nil {
		return err
	}
	confirmations := q.ch.NotifyPublish(make(chan amqp.Confirmation, 10_000))
	go func() {
		for c := range confirmations { // in the order of messages
			if c.Ack {
				h.confirmed(nil)
			} else {
				h.confirmed(errNack)
			}
		}
	}()
	reading, err := q.cons.Channel()
	if err != nil {
		return err
	}
	return q.workOneAtATime(reading, h)
}

// workOneAtATime starts a consumer that gets a message only when it has acknowledged the previous one.
func (q *rabbitQueue) workOneAtATime(ch *amqp.Channel, h handlers) error {
	if err := ch.Qos(1, 0, false); err != nil {
		return err
	}
	messages, err := ch.Consume(q.o.name, "", false, false, false, false, nil)
	if err != nil {
		return err
	}
	go func() {
		for m := range messages {
			h.got(m.Body)
			_ = m.Ack(false) // after a failure, the missing messages fail the phase
		}
	}()
	return nil
}

func (q *rabbitQueue) publish(ctx context.Context, value []byte) error {
	return q.ch.PublishWithContext(ctx, "", q.o.name, false, false, amqp.Publishing{DeliveryMode: amqp.Persistent, Body: value})
}

func (q *rabbitQueue) close() error {
	_, err := q.ch.QueueDelete(q.o.name, false, false, false)
	return errors.Join(err, q.disconnect())
}

func (q *rabbitQueue) disconnect() error {
	var errs []error
	for _, c := range []*amqp.Connection{q.prod, q.cons} {
		if c != nil {
			errs = append(errs, c.Close())
		}
	}
	return errors.Join(errs...)
}
