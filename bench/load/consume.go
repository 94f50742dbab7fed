package load

import (
	"cmp"
	"context"
	"fmt"
	"sync"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"millrace/bench/load/measure"
)

func (o *Options) consumerOptions() []kgo.Opt {
	return append(o.clientOptions(), kgo.FetchMaxWait(o.FetchWait))
}

// consume reads every partition from the beginning until it has the requested number of records. The measured time
// includes connecting and fetching metadata.
func (o *Options) consume(ctx context.Context, emit func(Result) error) error {
	if o.Raw {
		return o.consumeRaw(ctx, emit)
	}
	ctx, cancel := context.WithTimeout(ctx, o.MaxTime)
	defer cancel()
	unread, err := o.newUnread(ctx)
	if err != nil {
		return err
	}
	ph, err := o.begin()
	if err != nil {
		return err
	}
	consumers, err := o.newConsumers(fromStart)
	if err != nil {
		return err
	}
	defer consumers.close()
	reading, done := context.WithCancel(ctx)
	defer done()
	consumers.poll(reading, func(fetches kgo.Fetches) {
		countErrors(reading, ph, fetches)
		if ph.Done.Add(int64(fetches.NumRecords())) >= o.Records || unread.remove(fetches) {
			done()
		}
	})
	if n := ph.Done.Load(); n < o.Records && (!o.Cut || n == 0) {
		ph.Fail(fmt.Errorf("received only %d of %d records in %v", n, o.Records, o.MaxTime))
	}
	return o.end(emit, ph, "consume", nil, nil)
}

type topicPartition struct {
	topic     string
	partition int32
}

// unread has the end offsets of the partitions that consumers have not read to their end.
type unread struct {
	mu   sync.Mutex
	ends map[topicPartition]int64
}

// newUnread lets a phase with Cut end when it has the records that retention and compaction have left. Without Cut, or if some
// records have yet to arrive, the result is nil.
func (o *Options) newUnread(ctx context.Context) (*unread, error) {
	if !o.Cut {
		return nil, nil
	}
	u, written := &unread{ends: map[topicPartition]int64{}}, int64(0)
	err := o.withAdmin(func(admin *kadm.Client) error {
		starts, startErr := admin.ListStartOffsets(ctx, o.topicNames()...)
		ends, endErr := admin.ListEndOffsets(ctx, o.topicNames()...)
		ends.Each(func(end kadm.ListedOffset) {
			written += end.Offset
			if start, _ := starts.Lookup(end.Topic, end.Partition); start.Offset < end.Offset {
				u.ends[topicPartition{end.Topic, end.Partition}] = end.Offset
			}
		})
		return cmp.Or(startErr, endErr, starts.Error(), ends.Error())
	})
	if err != nil || written < o.Records { // the consumers retry, and report an error that lasts
		return nil, ctx.Err()
	}
	return u, nil
}

// remove forgets the partitions whose last record is in fetches, and reports whether none is left. A nil u returns false.
func (u *unread) remove(fetches kgo.Fetches) bool {
	if u == nil {
		return false
	}
	u.mu.Lock()
	defer u.mu.Unlock()
	fetches.EachPartition(func(p kgo.FetchTopicPartition) {
		key := topicPartition{p.Topic, p.Partition}
		if n := len(p.Records); n > 0 && p.Records[n-1].Offset+1 >= u.ends[key] {
			delete(u.ends, key)
		}
	})
	return len(u.ends) == 0
}

// fromStart makes newConsumers read every partition from its beginning.
func fromStart(string, int32) kgo.Offset { return kgo.NewOffset().AtStart() }

// countErrors counts the errors of a poll, unless reading has ended.
func countErrors(reading context.Context, ph *measure.Stretch, fetches kgo.Fetches) {
	fetches.EachError(func(topic string, partition int32, err error) {
		if reading.Err() == nil {
			ph.Fail(fmt.Errorf("%s-%d: %w", topic, partition, err))
		}
	})
}

// consumers are clients that share the partitions of a phase.
type consumers []*kgo.Client

func (c consumers) close() {
	for _, cl := range c {
		cl.Close()
	}
}

// newConsumers divides the partitions among new clients, which start at the offsets that at returns.
func (o *Options) newConsumers(at func(topic string, partition int32) kgo.Offset) (consumers, error) {
	shares := make([]map[string]map[int32]kgo.Offset, o.Consumers)
	i := 0
	for _, topic := range o.topicNames() {
		for p := range int32(o.Partitions) {
			share := &shares[i%len(shares)]
			i++
			if *share == nil {
				*share = map[string]map[int32]kgo.Offset{}
			}
			if (*share)[topic] == nil {
				(*share)[topic] = map[int32]kgo.Offset{}
			}
			(*share)[topic][p] = at(topic, p)
		}
	}
	var out consumers
	for _, share := range shares {
		if share == nil {
			continue // more consumers than partitions
		}
		cl, err := kgo.NewClient(append(o.consumerOptions(), kgo.ConsumePartitions(share))...)
		if err != nil {
			out.close()
			return nil, err
		}
		out = append(out, cl)
	}
	return out, nil
}

// poll passes fetched records to each, from several goroutines, until ctx is done.
func (c consumers) poll(ctx context.Context, each func(kgo.Fetches)) {
	var done sync.WaitGroup
	for _, cl := range c {
		done.Go(func() {
			for ctx.Err() == nil {
				each(cl.PollFetches(ctx))
			}
		})
	}
	done.Wait()
}
