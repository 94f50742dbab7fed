package load

import (
	"context"

	"millrace/bench/load/histogram"
	"millrace/bench/load/measure"
	"millrace/bench/load/result"
)

// Result is the outcome of a phase.
type Result struct {
	result.Phase
	// Publish and EndToEnd hold all latencies. Each is nil if the phase does not measure it.
	Publish, EndToEnd *histogram.Histogram
	// Tailed is the number of records that the consumers of Options.Tail had when the phase ended.
	Tailed int64
	// TailLag is the number that they had still to read, and TailThrottled is set if a quota delayed them. Only Raw sets the two.
	TailLag       int64
	TailThrottled bool
}

// begin starts the clock of a phase.
func (o *Options) begin() (*measure.Stretch, error) {
	ph, err := measure.Begin(o.BrokerPIDs)
	if err == nil && o.OnBegin != nil {
		o.OnBegin(ph)
	}
	return ph, err
}

// end stops the clock and emits the phase's result. publish and endToEnd may be nil.
func (o *Options) end(emit func(Result) error, ph *measure.Stretch, name string, publish, endToEnd *histogram.Histogram) error {
	x, err := o.result(ph, name, publish, endToEnd)
	if err != nil {
		return err
	}
	return emit(x)
}

// end is like Options.end. With Verify it reads the records back after it has stopped the clock.
func (s *sender) end(ctx context.Context, emit func(Result) error, name string, endToEnd *histogram.Histogram) error {
	x, err := s.o.result(s.ph, name, s.publish, endToEnd)
	if err != nil {
		return err
	}
	x.Tailed = s.tailed.Load()
	if s.o.Verify && x.Errors == 0 {
		x.LongestGapMs = s.acknowledged.longestGap.Seconds() * 1000
		if err := s.o.readBack(context.WithoutCancel(ctx), s.acknowledged.digest); err != nil {
			x.Errors, x.FirstError = 1, err.Error()
		}
		x.Verified = x.Errors == 0
	}
	return emit(x)
}

func (o *Options) result(ph *measure.Stretch, name string, publish, endToEnd *histogram.Histogram) (Result, error) {
	described := result.Phase{
		Label: o.Label, Phase: name, Topics: o.Topics, Partitions: o.Partitions, Producers: o.Producers, Consumers: o.Consumers, Keys: o.Keys,
		Size: o.Size, Acks: o.Acks, Compression: o.Compression, Idempotent: o.Idempotent, Rate: o.Rate,
	}
	if o.Raw {
		described.Raw, described.BatchRecords, described.FanOut = true, o.BatchRecords, o.FanOut
	}
	x, err := ph.End(described, o.Records, publish, endToEnd)
	return Result{Phase: x, Publish: publish, EndToEnd: endToEnd}, err
}
