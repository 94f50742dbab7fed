package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"millrace/broker/feature/schema"
	"millrace/tools/client/content"
)

const (
	writeBytes = 256 << 10
	// fetchBytes bounds memory use. The next fetch runs while the previous one is printed.
	fetchBytes = 4 << 20
	// idleInterval is how long a consumer gets no records before it checks whether any remain.
	idleInterval = time.Second
	// discoveryInterval is how often a consumer that follows a topic looks for new partitions.
	discoveryInterval = 5 * time.Second
	// groupSessionTimeout is how long a killed consumer keeps its partitions.
	groupSessionTimeout = 10 * time.Second
)

// consumer prints the records of one topic.
type consumer struct {
	s             *session
	topic         string
	group         string
	allPartitions bool
	uncommitted   bool
	format        func([]byte, *kgo.Record) []byte
	decoder       *content.Decoder // of format and filter
	filter        *content.Filter  // may be nil
	left          uint64           // records to print
	// ends has the offset at which to stop for each partition that is not finished. It is nil with --follow.
	ends offsets
	// offline has the partitions that had no leader at the start. They are read only with --follow, from offlineStart on.
	offline      []int32
	offlineStart kgo.Offset

	client *kgo.Client
	buf    []byte
	// buffered has the group's offsets after the records in buf.
	buffered map[int32]kgo.EpochOffset

	mu   sync.Mutex // a rebalance sets next from another goroutine
	next offsets    // the next offset to print
}

// run prints until the end, the count or an error, and then commits what was written.
func (c *consumer) run() (err error) {
	maps.DeleteFunc(c.ends, func(p int32, end int64) bool { return c.next[p] >= end })
	if c.finished() {
		return nil
	}
	c.buffered = map[int32]kgo.EpochOffset{}
	if c.client, err = c.s.newClient(c.options()...); err != nil {
		return err
	}
	defer c.client.CloseAllowingRebalance()
	err = c.pollUntilFinished()
	ctx, cancel := context.WithTimeout(context.WithoutCancel(c.s.ctx), c.s.timeout)
	defer cancel()
	if err := c.client.CommitMarkedOffsets(ctx); err != nil {
		return fmt.Errorf("the offsets of group %s were not committed, so it will read some records again: %v", c.group, err)
	}
	return err
}

func (c *consumer) finished() bool { return c.left == 0 || c.ends != nil && len(c.ends) == 0 }

func (c *consumer) isolation() kgo.IsolationLevel {
	if c.uncommitted {
		return kgo.ReadUncommitted()
	}
	return kgo.ReadCommitted()
}

func (c *consumer) options() []kgo.Opt {
	opts := []kgo.Opt{
		kgo.FetchIsolationLevel(c.isolation()),
		kgo.KeepControlRecords(), // a partition may end with one
		kgo.FetchMaxWait(idleInterval / 2),
		kgo.WithPools(&recordPool{}),
		kgo.FetchMaxBytes(fetchBytes),
		kgo.FetchMaxPartitionBytes(fetchBytes),
		kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()),
	}
	if c.group != "" {
		return append(opts, kgo.ConsumerGroup(c.group), kgo.ConsumeTopics(c.topic), kgo.AutoCommitMarks(), kgo.BlockRebalanceOnPoll(),
			// The members must have an assignor in common, and librdkafka and kafka-python offer only the last two by default.
			kgo.Balancers(kgo.CooperativeStickyBalancer(), kgo.RangeBalancer(), kgo.RoundRobinBalancer()),
			kgo.SessionTimeout(groupSessionTimeout), kgo.HeartbeatInterval(groupSessionTimeout/10),
			kgo.MetadataMaxAge(discoveryInterval), kgo.AdjustFetchOffsetsFn(c.assign))
	}
	starts := map[int32]kgo.Offset{}
	for p, offset := range c.next {
		if _, unfinished := c.ends[p]; unfinished || c.ends == nil {
			starts[p] = kgo.NewOffset().At(offset)
		}
	}
	if c.ends == nil {
		for _, p := range c.offline {
			starts[p] = c.offlineStart
		}
	}
	return append(opts, kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{c.topic: starts}))
}

// assign starts newly assigned partitions at the group's offset, or at --from if the group has none.
func (c *consumer) assign(_ context.Context, assigned map[string]map[int32]kgo.Offset) (map[string]map[int32]kgo.Offset, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for p, o := range assigned[c.topic] {
		if committed := o.EpochOffset().Offset; committed >= 0 {
			c.next[p] = committed
		} else if _, known := c.next[p]; !known && slices.Contains(c.offline, p) {
			assigned[c.topic][p] = c.offlineStart
		} else {
			assigned[c.topic][p] = kgo.NewOffset().At(c.next[p])
		}
	}
	return assigned, nil
}

func (c *consumer) pollUntilFinished() error {
	bar, total := c.s.progress("Consuming"), c.remaining()
	if isTerminal(c.s.out) || isPipe(c.s.out) || c.ends == nil {
		bar = &progress{} // the bar would be mixed with the records, or with another program's output
	}
	defer bar.clear()
	discovered, answered := time.Now(), time.Now()
	for !c.finished() {
		ctx, cancel := context.WithTimeout(c.s.ctx, idleInterval)
		fetches := c.client.PollFetches(ctx)
		cancel()
		err := c.print(fetches)
		fetches.EachRecord((*kgo.Record).Recycle)
		c.client.AllowRebalance()
		switch {
		case err != nil:
			return err
		case c.s.ctx.Err() != nil:
			return c.s.ctx.Err()
		case c.ends == nil:
			if c.group == "" && c.allPartitions && time.Since(discovered) > discoveryInterval {
				c.addNewPartitions()
				discovered = time.Now()
			}
		case fetches.NumRecords() > 0:
			answered = time.Now()
			bar.update(total-c.remaining(), total, plural(total-c.remaining(), "record"))
		default:
			if err := c.finishExhausted(); err == nil {
				answered = time.Now()
			} else if time.Since(answered) > c.s.timeout {
				return fmt.Errorf("the output is incomplete: %w", err)
			}
		}
	}
	return nil
}

func (c *consumer) remaining() (records int64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for p, end := range c.ends {
		records += end - c.next[p]
	}
	return records
}

// print writes out all records of a poll.
func (c *consumer) print(fetches kgo.Fetches) (err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.decoder.Fetched()
	fetches.EachPartition(func(p kgo.FetchTopicPartition) {
		if err == nil {
			err = c.printPartition(p.FetchPartition)
		}
	})
	if err == nil {
		err = c.flush()
	}
	for _, failed := range fetches.Errors() {
		if err == nil {
			err = c.s.fetchError(c.group, c.topic, failed)
		}
	}
	return err
}

func (c *consumer) printPartition(p kgo.FetchPartition) error {
	end, unfinished := c.ends[p.Partition]
	if len(p.Records) == 0 {
		return nil
	}
	if c.ends != nil && !unfinished { // its new records would keep finishExhausted from running
		c.pause(p.Partition)
		return nil
	}
	next, known := c.next[p.Partition]
	if (known || !slices.Contains(c.offline, p.Partition)) && next < p.LogStartOffset && next < p.Records[0].Offset {
		noteDeleted(c.s, c.topic, p.Partition, next, p.Records[0].Offset)
	}
	var last *kgo.Record
	for _, r := range p.Records {
		if c.left == 0 || unfinished && r.Offset >= end {
			break
		}
		if len(c.buf) >= writeBytes {
			c.advance(last)
			if err := c.flush(); err != nil {
				return err
			}
		}
		selected, err := c.selects(r)
		if err != nil {
			c.advance(last)
			return cmp.Or(c.flush(), err)
		}
		last = r
		if selected {
			c.buf = c.format(c.buf, r)
			c.left--
		}
	}
	c.advance(last)
	if unfinished && p.Records[len(p.Records)-1].Offset+1 >= end {
		delete(c.ends, p.Partition)
		c.pause(p.Partition)
	}
	return nil
}

// selects reports whether a record is to be printed. It waits for a registry that is not available, up to the session's time-out.
func (c *consumer) selects(r *kgo.Record) (bool, error) {
	if c.filter == nil || r.Attrs.IsControl() {
		return !r.Attrs.IsControl(), nil
	}
	var failedAt time.Time
	for {
		selected, err := c.filter.Match(r, time.Time{}) // print has told the decoder of the fetch
		switch {
		case err == nil:
			return selected, nil
		case c.s.ctx.Err() != nil:
			return false, c.s.ctx.Err()
		case !errors.Is(err, schema.ErrUnavailable) || !failedAt.IsZero() && time.Since(failedAt) > c.s.timeout:
			return false, fmt.Errorf("the output is incomplete: %w", err)
		case failedAt.IsZero():
			failedAt = time.Now()
			c.s.notef("Waiting for the schema registry: %v", err)
		}
	}
}

func (c *consumer) pause(partition int32) {
	c.client.PauseFetchPartitions(map[string][]int32{c.topic: {partition}})
}

// advance records that buf has a partition's records up to last, which may be nil.
func (c *consumer) advance(last *kgo.Record) {
	if last != nil {
		c.next[last.Partition] = last.Offset + 1
		c.buffered[last.Partition] = kgo.EpochOffset{Epoch: last.LeaderEpoch, Offset: last.Offset + 1}
	}
}

// flush writes buf, and only then lets the group commit its records.
func (c *consumer) flush() error {
	if len(c.buf) > 0 {
		if _, err := c.s.out.Write(c.buf); err != nil {
			return fmt.Errorf("write the output: %w", err)
		}
	}
	c.client.MarkCommitOffsets(map[string]map[int32]kgo.EpochOffset{c.topic: c.buffered})
	c.buf = c.buf[:0]
	clear(c.buffered)
	return nil
}

// fetchError returns nil for the errors from which the client recovers.
func (s *session) fetchError(group, topic string, failed kgo.FetchError) error {
	err := failed.Err
	_, truncated := errors.AsType[*kgo.ErrDataLoss](err)
	_, ofGroup := errors.AsType[*kgo.ErrGroupSession](err)
	refusal, refused := errors.AsType[*kerr.Error](err)
	switch {
	case errors.Is(err, context.Canceled), errors.Is(err, context.DeadlineExceeded):
		return nil
	case ofGroup && refusal == kerr.InconsistentGroupProtocol:
		return fmt.Errorf("group %s uses another protocol or assignor; if `millrace group list` shows it as a share group, use --share", group)
	case ofGroup && refused && !refusal.Retriable && refusal != kerr.UnknownMemberID && refusal != kerr.IllegalGeneration:
		return fmt.Errorf("join group %s: %w", group, refusal)
	case truncated, ofGroup:
		s.notef("%v", err)
		return nil
	case refusal == kerr.UnknownTopicID, refusal == kerr.UnknownTopicOrPartition:
		return fmt.Errorf("topic %s was deleted", topic)
	}
	return fmt.Errorf("read %s-%d: %w", topic, failed.Partition, err)
}

func (c *consumer) addNewPartitions() {
	s, cancel := c.s.briefly()
	defer cancel()
	t, _ := s.topic(c.topic) // the next call tries again
	for _, p := range t.Indexes() {
		if _, known := c.next[p]; !known && !slices.Contains(c.offline, p) {
			c.next[p] = 0
			c.client.AddConsumePartitions(map[string]map[int32]kgo.Offset{c.topic: {p: kgo.NewOffset().AtStart()}})
		}
	}
}

// finishExhausted finishes the partitions whose last record will never arrive: another member of the group has read it,
// compaction or retention has removed it, or it is hidden.
func (c *consumer) finishExhausted() (err error) {
	s, cancel := c.s.briefly()
	defer cancel()
	var committed offsets
	if c.group != "" {
		if committed, err = s.manage.Committed(s.ctx, c.group, c.topic); err != nil {
			return err
		}
	}
	t, err := s.topic(c.topic)
	if err != nil {
		return err
	}
	for p, end := range c.ends {
		c.mu.Lock()
		next := max(c.next[p], committed[p])
		c.mu.Unlock()
		// While the group is forming, one partition with records is enough to keep waiting.
		if found, err := c.hasRecords(s, t, p, next, end); found || err != nil {
			return err
		}
		if next < end { // the rest would otherwise count as the group's lag
			c.client.MarkCommitOffsets(map[string]map[int32]kgo.EpochOffset{c.topic: {p: {Epoch: t.Partitions[p].LeaderEpoch, Offset: end}}})
		}
		delete(c.ends, p)
	}
	return nil
}

// recordPool reuses the records of a batch. A decoded record is larger than a typical line, so allocating them would be
// most of a consumer's work.
type recordPool struct{ free sync.Pool }

func (p *recordPool) GetRecords(n int) []kgo.Record {
	if records, ok := p.free.Get().(*[]kgo.Record); ok && cap(*records) >= n {
		return *records
	}
	return make([]kgo.Record, n)
}

func (p *recordPool) PutRecords(records []kgo.Record) { p.free.Put(&records) }
