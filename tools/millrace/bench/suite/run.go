package suite

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"runtime"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"millrace/bench/load"
	"millrace/bench/load/measure"
	"millrace/bench/load/proc"
	"millrace/net/wait"
	"millrace/tools/client/selftest"
)

const (
	leastSampleInterval = 100 * time.Millisecond
	// maxSamples bounds the timeline of a long test.
	maxSamples = 1000
	// A rate is steady if it differs by less than steadyChange between two periods of steadySeconds.
	steadyChange, steadySeconds = 0.1, 2
)

// Progress is the state of the running step.
type Progress struct {
	Step    string
	Elapsed time.Duration
	// Fraction is the part of the step's records or of its time that is used up, whichever is larger.
	Fraction float64
	Records  int64
}

// Target is a cluster to measure.
type Target struct {
	Label   string
	Cluster load.Cluster
	// Client creates and deletes the topic.
	Client *kgo.Client
	// Seeds and Login connect the producers and consumers.
	Seeds []string
	Login []kgo.Opt

	selfTest selftest.Result
}

// Run carries out a plan that Check has accepted. It calls progress on the caller's goroutine. The first record that
// fails ends the run, or in a trial only the search. If the topic could not be deleted, the error is a LeftTopicError.
func Run(ctx context.Context, t Target, p Plan, progress func(Progress)) (r Result, err error) {
	measure.SpareCollector()
	r = Result{
		Format: format, Label: t.Label, Time: time.Now().UTC().Truncate(time.Second), Plan: p, Cluster: t.Cluster,
		Client: Client{Machine: proc.DescribeMachine(), CPUs: runtime.NumCPU()},
	}
	topic := newTopic(t.Client)
	if err := topic.checkRights(ctx); err != nil {
		return r, err
	}
	defer func() {
		if cause := topic.delete(ctx); cause != nil {
			err = &LeftTopicError{topic.name, cause, err}
		}
	}()
	if r.Cluster.TopicConfig, err = topic.create(ctx, p); err != nil {
		return r, err
	}
	ready := p.options()
	ready.Topic = topic.name
	if err := ready.AwaitTopics(ctx, kadm.NewClient(t.Client)); err != nil {
		return r, err
	}
	// A cluster may tell the rights only for a topic that exists.
	if err := topic.checkRights(ctx); err != nil {
		return r, err
	}
	if last, err := selftest.Last(ctx, t.Client); err == nil {
		t.selfTest, r.Estimate = last, last.Estimate(p.Replicas)
	}
	for _, s := range p.steps() {
		s.Seeds, s.Login, s.Topic = t.Seeds, t.Login, topic.name
		err := r.runStep(ctx, t, s, progress)
		if err != nil && s.name == trial && ctx.Err() == nil {
			r.SearchError = fmt.Sprintf("The search ended early, at %.0f records/s: %v.", r.nextRate(), err)
			break // only trials follow
		}
		if err != nil {
			return r, fmt.Errorf("%s test: %w", s.name, err)
		}
	}
	return r, nil
}

// runStep completes a step from the results so far, runs it, and adds its outcome.
func (r *Result) runStep(ctx context.Context, t Target, s step, progress func(Progress)) error {
	switch s.name {
	case Consume:
		s.Records = r.written
	case trial:
		s.setRate(r.nextRate())
		if s.Records < 2*leastRecords {
			return errors.New("too few records for a p99; raise --duration and --max-bytes")
		}
	}
	waits := &requestWaits{byBroker: map[int32]time.Duration{}}
	evidence := t.observe(ctx, &s, waits)
	test, err := s.run(ctx, progress)
	if err != nil {
		return waits.explain(s, err)
	}
	if s.Mode == "produce" {
		r.written += test.Records
	}
	switch s.name {
	case warmUp:
		r.Unsteady = !test.steady
	case trial:
		r.addTrial(s.Rate, test)
	case Latency:
		r.Tests = append(r.Tests, test)
	default:
		test.Evidence = evidence(test)
		test.Limit = test.Evidence.Judge()
		r.Tests = append(r.Tests, test)
	}
	return nil
}

// isSteady compares the rates of the last two periods of a timeline.
func isSteady(timeline []Sample) bool {
	var rates []float64
	end := timeline[len(timeline)-1]
	for _, s := range slices.Backward(timeline) {
		if seconds := end.Seconds - s.Seconds; seconds >= steadySeconds {
			rates, end = append(rates, float64(end.Records-s.Records)/seconds), s
		}
	}
	return len(rates) >= 2 && math.Abs(rates[0]-rates[1]) < steadyChange*rates[0]
}

// run runs the load on another goroutine, and samples its counters meanwhile. It ends a warm-up when the rate is steady.
func (s step) run(ctx context.Context, progress func(Progress)) (Test, error) {
	if err := s.Check(); err != nil {
		return Test{}, err
	}
	// A paced load raises GOMAXPROCS. That would cost the next step CPU time, and look like a wait for CPUs.
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(0))
	loading, cancel := context.WithCancel(ctx)
	defer cancel()
	began, ended := make(chan *measure.Stretch, 1), make(chan error, 1)
	s.OnBegin = func(counters *measure.Stretch) { began <- counters }
	steady := make(chan struct{})
	s.Stop = steady
	var x load.Result
	go func() {
		err := s.Run(loading, func(r load.Result) error { x = r; return nil })
		close(began)
		ended <- err
	}()
	counters := <-began
	if counters == nil {
		return Test{}, <-ended
	}
	start := time.Now()
	progress(Progress{Step: s.name})
	var timeline []Sample
	tick := time.NewTicker(leastSampleInterval)
	defer tick.Stop()
	for next := time.Duration(0); ; {
		select {
		case err := <-ended:
			if err := cmp.Or(ctx.Err(), err, counters.Err()); err != nil {
				return Test{}, err
			}
			return s.test(x, timeline)
		case <-tick.C:
		}
		if counters.Err() != nil {
			cancel()
		}
		elapsed, records := time.Since(start), counters.Done.Load()
		if elapsed >= next {
			timeline, next = append(timeline, Sample{elapsed.Round(time.Millisecond).Seconds(), records}), next+s.MaxTime/maxSamples
		}
		if s.name == warmUp && !wait.IsClosed(steady) && isSteady(timeline) {
			close(steady)
		}
		fraction := max(float64(records)/float64(s.Records), elapsed.Seconds()/s.MaxTime.Seconds())
		progress(Progress{s.name, elapsed, min(fraction, 1), records})
	}
}

func (s step) test(x load.Result, timeline []Sample) (Test, error) {
	if x.Records == 0 && s.name != warmUp {
		return Test{}, errors.New("no record was acknowledged; raise --duration")
	}
	if s.name == Consume {
		x.BatchRecords = 0 // the producers chose it
	}
	// The clients close after the clock has stopped.
	timeline = slices.DeleteFunc(timeline, func(s Sample) bool { return s.Seconds >= x.Seconds })
	return Test{
		Name: s.name, Records: x.Records, Seconds: x.Seconds, RecordsPerS: x.RecordsPerS, MBPerS: x.MBPerS, ClientCPUS: x.ClientCPUS,
		Acknowledged: percentilesOf(x.Publish), EndToEnd: percentilesOf(x.EndToEnd), Timeline: append(timeline, Sample{x.Seconds, x.Records}),
		Raw: x.Raw, BatchRecords: x.BatchRecords, Verified: x.Verified, Retries: x.Retries,
		Consumed: x.Tailed, steady: wait.IsClosed(s.Stop), meanWait: x.Publish.Mean(), tailLag: x.TailLag, tailThrottled: x.TailThrottled,
	}, nil
}
