package load

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/bench/load/histogram"
	"millrace/bench/load/measure"
	"millrace/bench/load/payload"
)

// share fills an empty partition, and measures how a share group accepts its records. The clock runs from the first
// poll until the broker has confirmed the last acknowledgement. The group is named after the topic.
func (o *Options) share(ctx context.Context, emit func(Result) error) error {
	ctx, cancel := context.WithTimeout(ctx, o.MaxTime)
	defer cancel()
	g, err := o.newShareGroup(ctx)
	defer g.close()
	if err != nil {
		return err
	}
	if err := o.fill(ctx); err != nil {
		return err
	}
	seen := make(receipts, o.Records) // by offset; a record that is delivered twice counts once
	ph, err := g.drain(ctx, o.Records, func(_ *measure.Stretch, r *kgo.Record) bool { return !seen[r.Offset].Swap(true) })
	if err != nil {
		return err
	}
	return o.end(emit, ph, "share", nil, nil)
}

// fill sends the records of a phase that measures only their consumption.
func (o *Options) fill(ctx context.Context) error {
	producers, err := o.newProducers(ctx)
	if err != nil {
		return err
	}
	defer producers.close()
	values, err := payload.Values(o.Payload, o.Size)
	if err != nil {
		return err
	}
	s := sender{o: o, values: values, keys: makeKeys(o.Keys), ph: new(measure.Stretch), publish: new(histogram.Histogram)}
	s.run(ctx, ctx, producers)
	if err := s.ph.Err(); err != nil {
		return fmt.Errorf("produce: %w", err)
	}
	return nil
}

// shareGroup is a share group that is named after the topic, and starts at its beginning.
type shareGroup struct {
	o       *Options
	workers consumers
	// refused holds the first error of an acknowledgement.
	refused chan error
}

// newShareGroup returns when all members have their assignment. The caller must close them even after an error.
func (o *Options) newShareGroup(ctx context.Context) (*shareGroup, error) {
	g := &shareGroup{o: o, refused: make(chan error, 1)}
	if err := o.configureGroup(ctx); err != nil {
		return g, err
	}
	opts := o.consumerOptions()
	if o.FetchRecords > 0 {
		opts = append(opts, kgo.ShareMaxRecords(int32(o.FetchRecords)), kgo.ShareMaxRecordsStrict())
	}
	for range o.Consumers {
		// Fetch only while polling, as the Java client does. Acknowledgements would otherwise queue behind a fetch ahead,
		// which waits for them when the window is full.
		cl, err := kgo.NewClient(append(opts, kgo.MaxConcurrentFetches(0),
			kgo.ShareGroup(o.Topic), kgo.ConsumeTopics(o.Topic), kgo.ShareAckCallback(g.acknowledged))...)
		if err != nil {
			return g, err
		}
		g.workers = append(g.workers, cl)
	}
	return g, o.withAdmin(func(adm *kadm.Client) error {
		return poll(ctx, leaderTime, "an assignment for every worker", func() bool {
			groups, _ := adm.DescribeShareGroups(ctx, o.Topic) // an error leaves no members
			members := groups[o.Topic].Members
			return len(members) == o.Consumers && !slices.ContainsFunc(members, func(m kadm.ShareGroupMember) bool { return len(m.Assignment) == 0 })
		})
	})
}

func (g *shareGroup) close() { g.workers.close() }

func (g *shareGroup) acknowledged(_ *kgo.Client, results kgo.ShareAckResults) {
	if err := results.Error(); err != nil {
		select {
		case g.refused <- err:
		default:
		}
	}
}

func (o *Options) configureGroup(ctx context.Context) error {
	cl, err := kgo.NewClient(o.clientOptions()...)
	if err != nil {
		return err
	}
	defer cl.Close()
	req := kmsg.IncrementalAlterConfigsRequest{Resources: []kmsg.IncrementalAlterConfigsRequestResource{{
		ResourceType: kmsg.ConfigResourceTypeGroupConfig, ResourceName: o.Topic,
		Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{{Name: "share.auto.offset.reset", Value: new("earliest")}},
	}}}
	resp, err := req.RequestWith(ctx, cl)
	if err == nil {
		err = kerr.ErrorForCode(resp.Resources[0].ErrorCode)
	}
	if err != nil {
		return fmt.Errorf("configure group %s: %w", o.Topic, err)
	}
	return nil
}

// drain begins a phase, and accepts records until counts has returned true for the given number of them.
func (g *shareGroup) drain(ctx context.Context, records int64, counts func(*measure.Stretch, *kgo.Record) bool) (*measure.Stretch, error) {
	ph, err := g.o.begin()
	if err != nil {
		return nil, err
	}
	reading, done := context.WithCancel(ctx)
	defer done()
	var running sync.WaitGroup
	for _, cl := range g.workers {
		running.Go(func() {
			for reading.Err() == nil {
				fetches, fresh := cl.PollFetches(reading), int64(0)
				if err := fetches.Err(); err != nil && !errors.Is(err, reading.Err()) {
					ph.Fail(err)
				}
				for r := range fetches.RecordsAll() {
					if counts(ph, r) {
						fresh++
					}
				}
				cl.MarkAcks(kgo.AckAccept)
				if ph.Done.Add(fresh) >= records {
					done()
				}
			}
			if err := cl.FlushAcks(ctx); err != nil {
				ph.Fail(fmt.Errorf("flush acknowledgements: %w", err))
			}
		})
	}
	running.Wait()
	if n := ph.Done.Load(); n < records {
		ph.Fail(fmt.Errorf("received only %d of %d records in %v", n, records, g.o.MaxTime))
	}
	if len(g.refused) > 0 {
		ph.Fail(fmt.Errorf("acknowledge: %w", <-g.refused))
	}
	return ph, nil
}
