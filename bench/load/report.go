package main

import (
	"context"
	"encoding/json"
	"io"

	"millrace/bench/internal/histogram"
	"millrace/bench/internal/measure"
	"millrace/bench/internal/result"
)

// begin starts the clock of a phase.
func (o *options) begin() (*measure.Stretch, error) { return measure.Begin(o.brokers) }

// end stops the clock and writes the phase's result to w. publish and endToEnd may be nil.
func (o *options) end(w io.Writer, ph *measure.Stretch, name string, publish, endToEnd *histogram.Histogram) error {
	x, err := o.result(ph, name, publish, endToEnd)
	if err != nil {
		return err
	}
	return json.NewEncoder(w).Encode(x)
}

// end is like options.end. With --verify it reads the records back after it has stopped the clock.
func (s *sender) end(ctx context.Context, w io.Writer, name string, endToEnd *histogram.Histogram) error {
	x, err := s.o.result(s.ph, name, s.publish, endToEnd)
	if err != nil {
		return err
	}
	if s.o.verify && x.Errors == 0 {
		x.LongestGapMs = s.acknowledged.longestGap.Seconds() * 1000
		if err := s.o.readBack(context.WithoutCancel(ctx), s.acknowledged.digest); err != nil {
			x.Errors, x.FirstError = 1, err.Error()
		}
	}
	return json.NewEncoder(w).Encode(x)
}

func (o *options) result(ph *measure.Stretch, name string, publish, endToEnd *histogram.Histogram) (result.Phase, error) {
	return ph.End(result.Phase{
		Label: o.label, Phase: name, Topics: o.topics, Partitions: o.partitions, Producers: o.producers, Consumers: o.consumers, Keys: o.keys,
		Size: o.size, Acks: o.acks, Compression: o.compression, Idempotent: o.idempotent, Rate: o.rate,
	}, o.records, publish, endToEnd)
}
