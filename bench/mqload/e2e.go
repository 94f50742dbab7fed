package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"sync"
	"sync/atomic"
	"time"

	"millrace/bench/load/histogram"
	"millrace/bench/load/measure"
	"millrace/bench/load/pace"
	"millrace/bench/load/payload"
	"millrace/bench/load/result"
)

// queue is a newly created queue with one producer and one consumer.
type queue interface {
	// publish sends a message without waiting for its confirmation.
	publish(ctx context.Context, value []byte) error
	// close deletes the queue and ends the connections.
	close() error
}

// handlers are the callbacks of a queue. Each is called from one goroutine at a time.
type handlers struct {
	// got is called for each consumed message.
	got func(value []byte)
	// confirmed is called for the oldest unconfirmed message. err is non-nil if the broker rejected it.
	confirmed func(err error)
}

const (
	// arrival is how long the consumer may take for the remaining messages after the last is sent.
	arrival = 5 * time.Second
	// startTime is how long a broker that has just been started may take to answer.
	startTime = time.Minute
)

// endToEnd sends at the configured rate and measures when each message is confirmed and consumed.
func (o *options) endToEnd(ctx context.Context, w io.Writer) error {
	ctx, cancel := context.WithTimeout(ctx, o.maxTime)
	defer cancel()
	values, err := payload.Values("text", o.size)
	if err != nil {
		return err
	}
	l := newLoad(o, values)
	q, err := retry(ctx, func() (queue, error) { return openRabbit(o, handlers{got: l.got, confirmed: l.confirmed}) })
	if err != nil {
		return fmt.Errorf("open a queue at %s: %w", o.broker, err)
	}
	x, err := l.run(ctx, q)
	closed := q.close()
	if err == nil {
		err = closed
	}
	if err != nil {
		return err
	}
	return json.NewEncoder(w).Encode(x)
}

// retry calls open until it succeeds or times out.
func retry[T any](ctx context.Context, open func() (T, error)) (T, error) {
	end := time.Now().Add(startTime)
	for {
		q, err := open()
		if err == nil || time.Now().After(end) {
			return q, err
		}
		select {
		case <-ctx.Done():
			return q, err
		case <-time.After(200 * time.Millisecond):
		}
	}
}

// load is a running phase. The first message is a probe: its arrival shows that producer and consumer are ready, and
// starts the clock.
type load struct {
	o      *options
	values [][]byte
	ph     *measure.Stretch

	publishTime, arrivalTime histogram.Histogram
	// sent has the time of each message that is not confirmed yet.
	sent        chan time.Time
	unconfirmed sync.WaitGroup
	received    atomic.Int64
	// expected is how many messages are to be received, once that is known.
	expected atomic.Int64
	// probed is closed when the probe arrives, and arrived when the last message does.
	probed, arrived chan struct{}
	once            sync.Once // closes arrived
	started         atomic.Bool
	// lastSent is the send time of the last message that was received. Only got uses it.
	lastSent time.Time
}

func newLoad(o *options, values [][]byte) *load {
	return &load{o: o, values: values, sent: make(chan time.Time, 1<<16), probed: make(chan struct{}), arrived: make(chan struct{})}
}

func (l *load) got(value []byte) {
	if l.started.CompareAndSwap(false, true) {
		close(l.probed)
		return
	}
	sent := payload.SentAt(value)
	l.arrivalTime.Add(time.Since(sent))
	// Send times grow only if the pace leaves more than a millisecond between two messages, as that of jobs does.
	if l.o.rate > 0 && l.o.rate < 1000 && !sent.After(l.lastSent) {
		l.ph.Fail(errors.New("a message arrived twice or out of order"))
	}
	l.lastSent = sent
	l.received.Add(1)
	l.arrivedAll()
}

// arrivedAll closes arrived when everything has been received.
func (l *load) arrivedAll() {
	if n := l.expected.Load(); n > 0 && l.received.Load() >= n {
		l.once.Do(func() { close(l.arrived) })
	}
}

func (l *load) confirmed(err error) {
	at := <-l.sent
	switch {
	case l.ph == nil: // confirmation of the probe
	case err != nil:
		l.ph.Fail(err)
	default:
		l.publishTime.Add(time.Since(at))
		l.ph.Done.Add(1)
	}
	l.unconfirmed.Done()
}

// send publishes one message, whose latency counts from at.
func (l *load) send(ctx context.Context, q queue, i int64, at time.Time) error {
	l.unconfirmed.Add(1)
	l.sent <- at
	return q.publish(ctx, payload.Stamped(l.values[i%int64(len(l.values))], at))
}

func (l *load) run(ctx context.Context, q queue) (x result.Phase, err error) {
	if err := l.probe(ctx, q); err != nil {
		return x, err
	}
	if l.o.rate > 0 {
		pace.SpareProcessors()
	}
	if l.ph, err = measure.Begin(l.o.pids); err != nil {
		return x, err
	}
	due := pace.Pace{Start: time.Now(), Rate: l.o.rate}
	sending, stop := context.WithTimeout(ctx, l.o.maxTime)
	defer stop()
	sent := int64(0)
	for ; sent < l.o.records && sending.Err() == nil; sent++ {
		if err := l.send(ctx, q, sent, due.Await(sent)); err != nil {
			return x, fmt.Errorf("publish: %w", err)
		}
	}
	l.expected.Store(sent)
	l.arrivedAll()
	if err := wait(ctx, l.unconfirmed.Wait); err != nil {
		return x, fmt.Errorf("wait for confirmations: %w", err)
	}
	select {
	case <-l.arrived:
	case <-time.After(arrival):
		l.ph.Fail(fmt.Errorf("received only %d of %d messages", l.received.Load(), sent))
	}
	return l.ph.End(result.Phase{
		Phase: "e2e", Topics: 1, Partitions: 1, Producers: 1, Consumers: 1, Size: l.o.size, Acks: "confirmed", Compression: "none", Rate: l.o.rate,
	}, l.o.records, &l.publishTime, &l.arrivalTime)
}

func (l *load) probe(ctx context.Context, q queue) error {
	if err := l.send(ctx, q, 0, time.Now()); err != nil {
		return fmt.Errorf("publish a probe: %w", err)
	}
	select {
	case <-l.probed:
	case <-ctx.Done():
		return fmt.Errorf("wait for the probe: %w", ctx.Err())
	}
	return wait(ctx, l.unconfirmed.Wait)
}

// wait returns nil when f returns, or the error of ctx if ctx is done first.
func wait(ctx context.Context, f func()) error {
	done := make(chan struct{})
	go func() { f(); close(done) }()
	select {
	case <-done:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}
