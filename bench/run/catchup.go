package main

import (
	"context"

	"millrace/bench/load/result"
)

const (
	// pushGB exceeds the amount of recent data that Millrace keeps in its slabs.
	pushGB = 0.4
	// disturbedRate is the records per second of the producer in the disturbance scenario.
	disturbedRate = 5000
)

// push is work that writes another topic, to displace the measured topic from the broker's own memory.
var push = work{mode: "produce", size: recordBytes, records: recordsOf(pushGB, recordBytes), maxTime: shortTime}

// fillAndRead returns the work that fills a topic, and that reads it with a consumer for each partition and decodes no records.
func fillAndRead(partitions int, gb float64) (fill, read work) {
	fill = work{mode: "produce", partitions: partitions, size: recordBytes, records: recordsOf(gb, recordBytes), maxTime: shortTime}
	read = fill
	read.mode, read.consumers, read.raw = "consume", partitions, true
	return fill, read
}

// measureCatchUp measures reads from the disk.
func (s *workloadsSuite) measureCatchUp(ctx context.Context, n *nodes) error {
	fill, read := fillAndRead(bulkPartitions, n.o.warmGB)
	t := trial{scenario: "catch-up", warm: []phase{{work: fill}, {work: read}}}
	fill, read = fillAndRead(bulkPartitions, s.gb)
	t.phases = []phase{
		{name: "fill", work: fill, hidden: true},
		{name: "push", work: push, hidden: true, aside: true},
		{name: "cold", work: read, before: func(p *peer, _ string) error { return evict(p.dir) }},
	}
	return s.steadyRounds(ctx, n.bench, t)
}

func (s *workloadsSuite) measureDisturbance(ctx context.Context, n *nodes) error {
	for round := 1; round <= n.o.rounds; round++ {
		for _, p := range n.peers {
			if err := s.disturb(ctx, n.bench, p, round); err != nil {
				return err
			}
		}
	}
	return nil
}

// disturb measures a rate-limited producer before and during a cold read of another topic.
func (s *workloadsSuite) disturb(ctx context.Context, b *bench, p *peer, round int) error {
	cold, other, victim := b.newTopic(), b.newTopic(), b.newTopic()
	fill, read := fillAndRead(1, s.gb)
	paced := fill
	paced.rate, paced.records = disturbedRate, int64(disturbedRate*s.length.Seconds())
	keep := func(name string, together bool) func(result.Phase) error {
		return func(x result.Phase) error {
			x.Phase = name
			return b.keep(trial{scenario: "disturbance", together: together}, p, round)(x)
		}
	}
	if err := b.o.load(ctx, p, cold, fill, nil); err != nil {
		return err
	}
	if err := b.o.load(ctx, p, other, push, nil); err != nil {
		return err
	}
	if err := b.o.load(ctx, p, victim, paced, keep("produce before", false)); err != nil {
		return err
	}
	if err := evict(p.dir); err != nil {
		return err
	}
	paced.records = endless
	catchUp := func() error { return b.o.load(ctx, p, cold, read, keep("cold beside", true)) }
	if err := b.o.loadWhile(ctx, p, victim, paced, catchUp, keep("produce during", true)); err != nil {
		return err
	}
	return b.o.remove(ctx, p, paced, cold, other, victim)
}

// endless is more records than any phase sends.
const endless = 1 << 50
