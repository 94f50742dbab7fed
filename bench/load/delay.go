package load

import (
	"context"
	"fmt"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"millrace/bench/load/histogram"
	"millrace/bench/load/measure"
	"millrace/net/wait"
)

// scatterStep permutes the due times of a backlog. It is a prime larger than any backlog.
const scatterStep = 1<<31 - 1

// dueTimes returns the time at which record i is due, in whole milliseconds.
type dueTimes func(i int64) time.Time

func (due dueTimes) headers(i int64) []kgo.RecordHeader {
	return []kgo.RecordHeader{{Key: "millrace.deliver.at", Value: strconv.AppendInt(nil, due(i).UnixMilli(), 10)}}
}

// delay sends records for at most Length that are all due at the same time, WarmUp after that. It measures how fast they
// are accepted, and how fast a consumer receives them from their due time on.
func (o *Options) delay(ctx context.Context, emit func(Result) error) error {
	ctx, cancel := context.WithTimeout(ctx, o.MaxTime)
	defer cancel()
	at := time.Now().Add(o.Length + o.WarmUp).Truncate(time.Second).Add(time.Second)
	due := dueTimes(func(int64) time.Time { return at })
	d, err := o.receiveDelayed(ctx, due, func(time.Time) bool { return true })
	if err != nil {
		return err
	}
	defer d.stop()
	sending, stop := context.WithTimeout(ctx, o.Length)
	defer stop()
	accepted, err := o.sendNumbered(sending, ctx, due.headers)
	if err != nil {
		return err
	}
	if late := time.Since(at); late > 0 {
		return fmt.Errorf("the last record was acknowledged %v after it was due", late)
	}
	accepted.CutShort = false
	if err := emit(accepted); err != nil {
		return err
	}
	x, err := d.await(ctx, "release", at, accepted.Records)
	if err != nil {
		return err
	}
	return emit(x)
}

// lateness sends a backlog of which one record is due in each millisecond from the start on, in an order unrelated to
// the offsets. It measures how late those records arrive that are due during Length, from WarmUp after the last
// acknowledgement on.
func (o *Options) lateness(ctx context.Context, emit func(Result) error) error {
	ctx, cancel := context.WithTimeout(ctx, o.MaxTime)
	defer cancel()
	startMs := time.Now().UnixMilli()
	due := dueTimes(func(i int64) time.Time { return time.UnixMilli(startMs + i*scatterStep%o.Records) })
	var from atomic.Pointer[time.Time]
	d, err := o.receiveDelayed(ctx, due, func(at time.Time) bool {
		f := from.Load()
		return f != nil && !at.Before(*f) && at.Sub(*f) < o.Length
	})
	if err != nil {
		return err
	}
	defer d.stop()
	accepted, err := o.sendNumbered(ctx, ctx, due.headers)
	if err != nil {
		return err
	}
	if accepted.CutShort {
		return fmt.Errorf("sent only %d of %d records in %v", accepted.Records, o.Records, o.MaxTime)
	}
	from.Store(new(time.Now().Add(o.WarmUp).Truncate(time.Millisecond)))
	x, err := d.await(ctx, "lateness", *from.Load(), o.Length.Milliseconds())
	if err != nil {
		return err
	}
	return emit(x)
}

// delayedReceiver consumes delayed records. A record that arrives early or twice is an error.
type delayedReceiver struct {
	o *Options
	// checks collects the errors, including those from before the measurement.
	checks   *measure.Stretch
	early    atomic.Int64
	measured atomic.Int64
	lateness histogram.Histogram
	// arrived has a value after measured has grown.
	arrived chan struct{}
	stop    func()
}

// receiveDelayed starts to consume. Only the records whose due time isMeasured accepts count towards the result.
func (o *Options) receiveDelayed(ctx context.Context, due dueTimes, isMeasured func(time.Time) bool) (*delayedReceiver, error) {
	checks, err := measure.Begin(nil)
	if err != nil {
		return nil, err
	}
	consumers, err := o.newConsumers(func(string, int32) kgo.Offset { return kgo.NewOffset().AtStart() })
	if err != nil {
		return nil, err
	}
	reading, done := context.WithCancel(ctx)
	var running sync.WaitGroup
	d := &delayedReceiver{o: o, checks: checks, arrived: make(chan struct{}, 1), stop: func() { done(); running.Wait() }}
	seen := make(receipts, o.Records)
	running.Go(func() {
		defer consumers.close()
		consumers.poll(reading, func(fetches kgo.Fetches) {
			now := time.Now()
			countErrors(reading, checks, fetches)
			for r := range fetches.RecordsAll() {
				if i, ok := seen.add(checks, r); ok {
					d.add(now.Sub(due(i)), isMeasured(due(i)))
				}
			}
			wait.Wake(d.arrived)
		})
	})
	return d, nil
}

func (d *delayedReceiver) add(late time.Duration, measured bool) {
	if late < 0 && d.early.Add(1) == 1 {
		d.checks.Fail(fmt.Errorf("a record arrived %v early", -late))
	}
	if measured {
		d.lateness.Add(late)
		d.measured.Add(1)
	}
}

// await returns the result of a phase that begins at from, and ends when the given number of records has been measured.
func (d *delayedReceiver) await(ctx context.Context, name string, from time.Time, records int64) (Result, error) {
	time.Sleep(time.Until(from))
	ph, err := d.o.begin()
	if err != nil {
		return Result{}, err
	}
	for d.measured.Load() < records && ctx.Err() == nil {
		select {
		case <-d.arrived:
		case <-ctx.Done():
		}
	}
	seconds := time.Since(from).Seconds() // the phase's own clock started a little later
	if err := d.checks.Err(); err != nil {
		ph.Fail(err)
	}
	if n := ph.Done.Add(d.measured.Load()); n != records {
		ph.Fail(fmt.Errorf("received %d of %d records in %v", n, records, d.o.MaxTime))
	}
	x, err := d.o.result(ph, name, &d.lateness, nil)
	x.Seconds, x.RecordsPerS, x.Early, x.CutShort = seconds, float64(x.Records)/seconds, d.early.Load(), false
	return x, err
}
