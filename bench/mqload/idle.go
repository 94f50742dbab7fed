package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"sync/atomic"

	amqp "github.com/rabbitmq/amqp091-go"
)

// creators is the number of queues that are created at the same time.
const creators = 16

// createQueues creates quorum queues, passes one message through each, and leaves them empty.
func (o *options) createQueues(ctx context.Context, _ io.Writer) error {
	ctx, cancel := context.WithTimeout(ctx, o.maxTime)
	defer cancel()
	conn, err := retry(ctx, o.dialRabbit)
	if err != nil {
		return err
	}
	defer conn.Close()
	var next atomic.Int64
	ended := make(chan error)
	for range creators {
		go func() { ended <- o.createSome(ctx, conn, &next) }()
	}
	for range creators {
		err = errors.Join(err, <-ended)
	}
	return err
}

// createSome creates the next queue until none is left.
func (o *options) createSome(ctx context.Context, conn *amqp.Connection, next *atomic.Int64) error {
	ch, err := conn.Channel()
	if err != nil {
		return err
	}
	if err := ch.Confirm(false); err != nil {
		return err
	}
	for i := next.Add(1); i <= int64(o.queues); i = next.Add(1) {
		name := fmt.Sprintf("%s-%d", o.name, i)
		if err := o.createAndUse(ctx, ch, name); err != nil {
			return fmt.Errorf("queue %s: %w", name, err)
		}
	}
	return ch.Close()
}

func (o *options) createAndUse(ctx context.Context, ch *amqp.Channel, name string) error {
	if _, err := ch.QueueDeclare(name, true, false, false, false, quorum); err != nil {
		return err
	}
	message := amqp.Publishing{DeliveryMode: amqp.Persistent, Body: make([]byte, o.size)}
	confirmation, err := ch.PublishWithDeferredConfirmWithContext(ctx, "", name, false, false, message)
	if err != nil {
		return err
	}
	confirmed, err := confirmation.WaitContext(ctx)
	if err != nil {
		return err
	}
	if !confirmed {
		return errNack
	}
	m, found, err := ch.Get(name, false)
	if err != nil {
		return err
	}
	if !found {
		return errors.New("the confirmed message is missing")
	}
	return m.Ack(false)
}
