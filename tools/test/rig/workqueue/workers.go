package workqueue

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"millrace/tools/client/queues"
	"millrace/tools/test/rig"
	"millrace/tools/test/rig/history"
)

// action is what a worker does with a job.
type action int

const (
	accept action = iota
	release
	reject
	abandon
)

// drawAction fails some jobs on every attempt, so that they reach the delivery limit.
func drawAction(rng *rand.Rand, id int) action {
	switch n := rng.IntN(100); {
	case n < 2:
		return abandon
	case n < 12 || id%40 == 0:
		return release
	case n < 16:
		return reject
	}
	return accept
}

// leaders returns the queue as a new client sees it.
func (q *queue) leaders(ctx context.Context) (l *queues.Leaders, err error) {
	client, err := q.connect()
	if err != nil {
		return nil, err
	}
	err = rig.Eventually(ctx, q.nodes, func(ctx context.Context) (err error) {
		l, err = queues.LeadersOf(ctx, client, q.name)
		return err
	})
	return l, err
}

// work is a worker without a session.
func (q *queue) work(ctx context.Context, rng *rand.Rand) {
	receiving, receivingErr := q.leaders(ctx)
	finishing, finishingErr := q.leaders(ctx)
	watching, watchingErr := q.connect()
	if err := errors.Join(receivingErr, finishingErr, watchingErr); err != nil {
		q.findings.Fail(err)
		return
	}
	options := queues.ReceiveOptions{Wait: time.Second}
	if rng.IntN(2) == 0 {
		options.Watcher = queues.NewWatcher(watching)
	}
	for rig.Sleep(ctx, rig.Paced(pause/10)) == nil {
		options.Max = 1 + rng.IntN(20)
		asked := q.history.Now()
		jobs, err := queues.Receive(ctx, receiving, options)
		q.checkError(ctx, "receive", err)
		q.handle(ctx, rng, finishing, jobs, asked)
	}
}

// checkError fails the run for an error that tells a worker not to try again.
func (q *queue) checkError(ctx context.Context, call string, err error) {
	if err != nil && ctx.Err() == nil && !queues.IsTemporary(err) && !errors.Is(err, queues.ErrLockEnded) {
		q.findings.Fail(fmt.Errorf("%s: %w", call, err))
	}
}

func (q *queue) handle(ctx context.Context, rng *rand.Rand, l *queues.Leaders, jobs []queues.Job, asked history.Moment) {
	var extended []string
	receipts, deliveries := map[action][]string{}, map[action][]history.JobDelivery{}
	for _, j := range jobs {
		d := q.deliver(j.Record, j.Attempt, asked)
		a := drawAction(rng, d.ID)
		receipts[a], deliveries[a] = append(receipts[a], j.Receipt), append(deliveries[a], d)
		if rng.IntN(10) == 0 {
			extended = append(extended, j.Receipt)
		}
	}
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	for _, o := range append(queues.Extend(ctx, l, 0, extended...), queues.Release(ctx, l, "", receipts[release]...)...) {
		q.checkError(ctx, "extend or release", o.Err)
	}
	sendReject := func(ctx context.Context, l *queues.Leaders, receipts ...string) []queues.Outcome {
		return queues.Reject(ctx, l, "rejected by the workload", receipts...)
	}
	for a, call := range map[action]func(context.Context, *queues.Leaders, ...string) []queues.Outcome{accept: queues.Accept, reject: sendReject} {
		if ctx.Err() != nil {
			return // an accept that is recorded but not sent would excuse the loss of its job
		}
		var confirm []func()
		for _, d := range deliveries[a] {
			confirm = append(confirm, q.history.Finish(d, a == accept))
		}
		for i, o := range call(ctx, l, receipts[a]...) {
			q.checkError(ctx, "accept or reject", o.Err)
			if o.Err == nil {
				confirm[i]()
			}
		}
	}
}

func (q *queue) deliver(r *kgo.Record, attempt int, asked history.Moment) history.JobDelivery {
	d := history.JobDelivery{Place: history.Place{Partition: r.Partition, Offset: r.Offset}, ID: jobID(r), Attempt: attempt, Asked: asked}
	q.history.Deliver(d)
	return d
}

// consume is a member of the queue's share group. It is slow, so that it leaves most jobs to the other workers.
func (q *queue) consume(ctx context.Context, rng *rand.Rand) {
	client, err := q.connect(kgo.ShareGroup(q.name), kgo.ConsumeTopics(q.name), kgo.ShareMaxRecords(2), kgo.ShareMaxRecordsStrict(), kgo.FetchMaxWait(time.Second))
	if err != nil {
		q.findings.Fail(err)
		return
	}
	for rig.Sleep(ctx, 2*pause) == nil {
		for r := range client.PollFetches(ctx).RecordsAll() {
			q.consumed.Add(1)
			d := q.deliver(r, int(r.DeliveryCount()), 0) // the library fetches ahead
			switch drawAction(rng, d.ID) {
			case accept:
				q.history.Finish(d, true)
				r.Ack(kgo.AckAccept)
			case reject:
				q.history.Finish(d, false)
				r.Ack(kgo.AckReject)
			case release, abandon: // the next poll would accept an abandoned record
				r.Ack(kgo.AckRelease)
			}
		}
	}
}
