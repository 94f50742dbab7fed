package load

import (
	"context"
	"errors"
	"fmt"
	"strconv"

	"github.com/twmb/franz-go/pkg/kgo"

	"millrace/bench/load/measure"
)

// Record i has the amount i modulo amounts, and one of four regions. The selector keeps those with keptAmount.
const (
	selector   = "region = 'eu' AND amount > 95"
	amounts    = 100
	keptAmount = 96
)

var regions = []string{"eu", "us", "apac", "latam"}

// filter fills a topic, and measures how fast the broker scans it for one record in a hundred: through a view topic, and
// then for a share group. The results count the records scanned.
func (o *Options) filter(ctx context.Context, emit func(Result) error) error {
	ctx, cancel := context.WithTimeout(ctx, o.MaxTime)
	defer cancel()
	var headers [amounts][]kgo.RecordHeader
	for a := range headers {
		headers[a] = []kgo.RecordHeader{{Key: "region", Value: []byte(regions[a%len(regions)])}, {Key: "amount", Value: []byte(strconv.Itoa(a))}}
	}
	// Missing records fail the scans.
	if _, err := o.sendNumbered(ctx, ctx, func(i int64) []kgo.RecordHeader { return headers[i%amounts] }); err != nil {
		return err
	}
	if err := o.scanView(ctx, emit); err != nil {
		return err
	}
	g, err := o.newShareGroup(ctx, map[string]string{"share.filter": selector})
	defer g.close()
	if err != nil {
		return err
	}
	ph, err := g.drain(ctx, o.Records/amounts, make(receipts, o.Records).addKept)
	if err != nil {
		return err
	}
	return o.endScan(emit, ph, "share")
}

// scanView reads a new view of the topic. The measured time includes connecting and fetching metadata.
func (o *Options) scanView(ctx context.Context, emit func(Result) error) (err error) {
	view := *o
	view.Topic, view.TopicConfig = o.Topic+".view", map[string]*string{"view.source": &o.Topic, "view.filter": new(selector)}
	if err := view.createTopics(ctx); err != nil {
		return err
	}
	defer func() { err = errors.Join(err, view.deleteTopics(context.WithoutCancel(ctx))) }()
	seen := make(receipts, o.Records)
	ph, err := o.begin()
	if err != nil {
		return err
	}
	consumers, err := view.newConsumers(fromStart)
	if err != nil {
		return err
	}
	defer consumers.close()
	reading, done := context.WithCancel(ctx)
	defer done()
	consumers.poll(reading, func(fetches kgo.Fetches) {
		countErrors(reading, ph, fetches)
		for r := range fetches.RecordsAll() {
			if seen.addKept(ph, r) && ph.Done.Add(1) == o.Records/amounts {
				done()
			}
		}
	})
	if n := ph.Done.Load(); n < o.Records/amounts {
		ph.Fail(fmt.Errorf("received only %d of %d records in %v", n, o.Records/amounts, o.MaxTime))
	}
	return o.endScan(emit, ph, "view")
}

// addKept is like add, and also fails the phase if the selector does not keep the record.
func (seen receipts) addKept(ph *measure.Stretch, r *kgo.Record) bool {
	i, ok := seen.add(ph, r)
	if i%amounts != keptAmount {
		ph.Fail(fmt.Errorf("record %d was delivered, but does not match the filter", i))
	}
	return ok
}

func (o *Options) endScan(emit func(Result) error, ph *measure.Stretch, name string) error {
	ph.Done.Store(ph.Done.Load() * amounts)
	return o.end(emit, ph, name, nil, nil)
}
