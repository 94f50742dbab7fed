package ecosystem

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

// An output is a topic that an application writes, as a read_committed consumer sees it.
type output struct {
	// format turns a record into the line that is compared. The default is keyAndValue.
	format func(*kgo.Record) string

	cluster  *cluster
	topic    string
	consumer *kgo.Client
	next     map[int32]int64 // for each partition, the offset after the last record or marker read
	last     map[int32]int64 // for each partition, the offset of the last record read
	lines    []string
	aborts   int // abort markers read
}

func keyAndValue(r *kgo.Record) string { return string(r.Key) + "=" + string(r.Value) }

// readOutput starts to read a topic from its beginning. The topic need not exist yet.
func (c *cluster) readOutput(topic string) (*output, error) {
	consumer, err := c.newClient(kgo.ConsumeTopics(topic), kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.KeepControlRecords())
	return &output{format: keyAndValue, cluster: c, topic: topic, consumer: consumer, next: map[int32]int64{}, last: map[int32]int64{}}, err
}

// poll takes the records that have arrived. It returns the consumer's error, if any.
func (o *output) poll(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, 100*time.Millisecond)
	defer cancel()
	fetches := o.consumer.PollFetches(ctx)
	for r := range fetches.RecordsAll() {
		o.next[r.Partition] = r.Offset + 1
		if !r.Attrs.IsControl() {
			o.last[r.Partition] = r.Offset
			o.lines = append(o.lines, o.format(r))
		} else if string(r.Key) == "\x00\x00\x00\x00" { // version 0, type abort
			o.aborts++
		}
	}
	if err := fetches.Err(); !errors.Is(err, context.DeadlineExceeded) {
		return err
	}
	return nil
}

// awaitRecords waits until n records have been read in all.
func (o *output) awaitRecords(ctx context.Context, n int) error {
	return o.cluster.env.await(ctx, "records in "+o.topic, func(ctx context.Context) error {
		err := o.poll(ctx)
		if len(o.lines) < n {
			return errors.Join(fmt.Errorf("read %d of %d", len(o.lines), n), err)
		}
		return nil
	})
}

// awaitProgress waits for a committed record that was written after the call.
func (o *output) awaitProgress(ctx context.Context) error {
	var ends kadm.ListedOffsets
	return o.cluster.env.await(ctx, "new records in "+o.topic, func(ctx context.Context) error {
		if ends == nil {
			listed, err := o.cluster.admin.ListEndOffsets(ctx, o.topic)
			if err = errors.Join(err, listed.Error()); err != nil {
				return err
			}
			ends = listed
		}
		err := o.poll(ctx)
		for partition, offset := range o.last {
			if offset >= ends[o.topic][partition].Offset {
				return nil
			}
		}
		return errors.Join(fmt.Errorf("none after the first %d", len(o.lines)), err)
	})
}

// inTransaction reports whether a transaction is open in the topic.
func (o *output) inTransaction(ctx context.Context) (open bool, err error) {
	ends, err := o.cluster.admin.ListEndOffsets(ctx, o.topic)
	if err = errors.Join(err, ends.Error()); err != nil {
		return false, err
	}
	// The last stable offsets are read second, so that they trail only if a transaction is still open.
	stable, err := o.cluster.admin.ListCommittedOffsets(ctx, o.topic)
	stable.Each(func(s kadm.ListedOffset) { open = open || s.Offset < ends[o.topic][s.Partition].Offset })
	return open, errors.Join(err, stable.Error())
}

// expect checks that the topic holds exactly these lines, in any order. It reads up to the high watermarks, so it also
// fails if a transaction stays open.
func (o *output) expect(ctx context.Context, want []string) error {
	err := o.awaitRecords(ctx, len(want))
	if err == nil {
		err = o.cluster.env.await(ctx, "the end of "+o.topic, o.readToEnd)
	}
	if err = errors.Join(err, compare(o.lines, want)); err != nil {
		return fmt.Errorf("topic %s: %w", o.topic, err)
	}
	o.cluster.env.logf("%s holds exactly the %d expected records, and %d abort markers", o.topic, len(want), o.aborts)
	return nil
}

// readToEnd makes one attempt to reach the high watermark of every partition.
func (o *output) readToEnd(ctx context.Context) error {
	ends, err := o.cluster.admin.ListEndOffsets(ctx, o.topic)
	err = errors.Join(err, ends.Error(), o.poll(ctx))
	ends.Each(func(end kadm.ListedOffset) {
		if next := o.next[end.Partition]; next < end.Offset {
			err = errors.Join(err, fmt.Errorf("partition %d is at offset %d of %d", end.Partition, next, end.Offset))
		}
	})
	return err
}

// compare returns an error unless got and want hold the same lines, each equally often.
func compare(got, want []string) error {
	surplus := map[string]int{}
	for _, line := range got {
		surplus[line]++
	}
	for _, line := range want {
		surplus[line]--
	}
	var missing, extra []string
	for line, n := range surplus {
		missing = append(missing, slices.Repeat([]string{line}, max(-n, 0))...)
		extra = append(extra, slices.Repeat([]string{line}, max(n, 0))...)
	}
	if len(missing)+len(extra) == 0 {
		return nil
	}
	first := func(lines []string) []string { return slices.Sorted(slices.Values(lines))[:min(len(lines), 10)] }
	return fmt.Errorf("%d of %d records are missing %q; %d are duplicate or unexpected %q",
		len(missing), len(want), first(missing), len(extra), first(extra))
}
