package rig

import (
	"context"
	"crypto/rand"
	"encoding/base64"
	"errors"
	"fmt"
	"iter"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/tools/test/rig/history"
)

// commitTimeout bounds one commit, so that a commit sent to a dead broker fails quickly.
const commitTimeout = 5 * time.Second

// NewMemberID returns a random member ID in the form that Kafka's clients use.
func NewMemberID() string {
	id := make([]byte, 16)
	rand.Read(id)
	return base64.RawURLEncoding.EncodeToString(id)
}

// Consumer is the only member of a group that reads one non-compacted topic. It commits the offsets it has read and
// adds the records it receives to the history.
type Consumer struct {
	topic, group string
	cl           *kgo.Client
	commits      *history.Commits
	h            *history.History
	found        *Findings
	records      atomic.Int64
}

// NewConsumer returns a consumer for a topic whose records are tracked in h. It reports violations to found.
func NewConsumer(addr, topic, group string, h *history.History, found *Findings, opts ...kgo.Opt) (*Consumer, error) {
	commits := history.NewCommits()
	lose := func(_ context.Context, _ *kgo.Client, lost map[string][]int32) {
		for _, partition := range lost[topic] {
			commits.Lose(partition)
		}
	}
	cl, err := kgo.NewClient(append(slices.Concat(ClientOptions(addr), opts),
		kgo.ConsumerGroup(group),
		kgo.ConsumeTopics(topic),
		kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()),
		kgo.DisableAutoCommit(),
		kgo.FetchMaxWait(100*time.Millisecond),
		kgo.OnPartitionsLost(lose),
		kgo.OnPartitionsRevoked(lose),
		kgo.BlockRebalanceOnPoll(), // keep the partitions until the polled records are checked
	)...)
	if err != nil {
		return nil, err
	}
	return &Consumer{topic: topic, group: group, cl: cl, commits: commits, h: h, found: found}, nil
}

// Run reads and commits until ctx ends. Polling does not wait for commits. A commit becomes durable after the records
// fetched before it, so waiting would hide a broker that serves records before they are durable.
func (c *Consumer) Run(ctx context.Context) {
	due := make(chan map[int32]kgo.EpochOffset, 1) // offsets to commit next
	var committing sync.WaitGroup
	defer committing.Wait()
	defer close(due)
	committing.Go(func() {
		for ends := range due {
			// Retry here: the client abandons a commit when the broker is down, and no later poll may trigger another.
			for !c.commit(ctx, ends) && ctx.Err() == nil {
				select {
				case later := <-due:
					maps.Copy(ends, later)
				case <-time.After(20 * time.Millisecond):
				}
			}
		}
	})
	// A commit that is repeated after a rebalance can be ahead of the position that the member has fetched meanwhile. The member then
	// reads up to that commit again, maybe in several polls, and must not undo it.
	next, highest := map[int32]int64{}, map[int32]int64{}
	for ctx.Err() == nil {
		fetches := c.cl.PollRecords(ctx, 5000)
		c.noteLosses(fetches)
		ends := map[int32]kgo.EpochOffset{}
		fetches.EachPartition(func(p kgo.FetchTopicPartition) {
			if len(p.Records) == 0 {
				return
			}
			first, last := p.Records[0], p.Records[len(p.Records)-1]
			wentBack := c.commits.Give(p.Partition, first.Offset)
			if first.Offset != next[p.Partition] {
				c.found.Add(wentBack...)
			}
			c.found.Add(c.h.Show(p.Partition, values(p.Records))...)
			end := last.Offset + 1
			next[p.Partition] = end
			if end >= highest[p.Partition] {
				highest[p.Partition], ends[p.Partition] = end, kgo.EpochOffset{Epoch: last.LeaderEpoch, Offset: end}
			}
			c.records.Add(int64(len(p.Records)))
		})
		c.cl.AllowRebalance()
		if len(ends) == 0 {
			continue
		}
		select {
		case earlier := <-due: // not sent yet: merge the two commits
			maps.Copy(earlier, ends)
			ends = earlier
		default:
		}
		due <- ends
	}
}

// noteLosses reports data loss detected by the client: the log ends before an offset that was already consumed.
func (c *Consumer) noteLosses(fetches kgo.Fetches) {
	fetches.EachError(func(_ string, partition int32, err error) {
		if _, lost := errors.AsType[*kgo.ErrDataLoss](err); lost {
			c.found.Add(history.Violation{Kind: history.Lost, Partition: partition, Text: err.Error()})
		}
	})
}

// values converts client records to history records.
func values(records []*kgo.Record) iter.Seq[history.Record] {
	return func(yield func(history.Record) bool) {
		for _, r := range records {
			if !yield(history.Record{Offset: r.Offset, Key: r.Key, Value: r.Value}) {
				return
			}
		}
	}
}

// Records returns the number of records read.
func (c *Consumer) Records() int64 { return c.records.Load() }

// AwaitReading waits until the group has read a record. It returns an error after d.
func (c *Consumer) AwaitReading(ctx context.Context, d time.Duration) error {
	ctx, cancel := context.WithTimeout(ctx, d)
	defer cancel()
	for c.Records() == 0 {
		if Sleep(ctx, 10*time.Millisecond) != nil {
			return fmt.Errorf("group %s has read no records: %w", c.group, context.Cause(ctx))
		}
	}
	return nil
}

// Close leaves the group.
func (c *Consumer) Close() { c.cl.CloseAllowingRebalance() }

// commit sends one commit, records the confirmed offsets and reports whether every partition was confirmed.
func (c *Consumer) commit(ctx context.Context, ends map[int32]kgo.EpochOffset) (all bool) {
	confirmed := 0
	for partition, end := range ends {
		c.commits.Ask(partition, end.Offset)
	}
	ctx, cancel := context.WithTimeout(ctx, commitTimeout)
	defer cancel()
	c.cl.CommitOffsetsSync(ctx, map[string]map[int32]kgo.EpochOffset{c.topic: ends},
		func(_ *kgo.Client, _ *kmsg.OffsetCommitRequest, resp *kmsg.OffsetCommitResponse, err error) {
			if err != nil || resp == nil {
				return
			}
			for _, t := range resp.Topics {
				for _, p := range t.Partitions {
					if p.ErrorCode == 0 {
						c.commits.Acknowledge(p.Partition, ends[p.Partition].Offset)
						confirmed++
					}
				}
			}
		})
	return confirmed == len(ends)
}

// Observe fetches and checks the group's committed offsets. It also checks the offsets that the group has skipped.
func (c *Consumer) Observe(ctx context.Context, adm *kadm.Client, partitions int) (map[int32]int64, error) {
	confirmed := make([]int64, partitions)
	for p := range confirmed {
		confirmed[p] = c.commits.Acknowledged(int32(p))
	}
	offsets, err := fetchOffsets(ctx, adm, c.group)
	if err != nil {
		return nil, fmt.Errorf("fetch committed offsets: %w", err)
	}
	out := map[int32]int64{}
	for p, at := range confirmed {
		got := int64(-1)
		if o, ok := offsets.Lookup(c.topic, int32(p)); ok {
			if o.Err != nil {
				return nil, fmt.Errorf("fetch committed offset of partition %d: %w", p, o.Err)
			}
			got = o.At
		}
		out[int32(p)] = got
		c.found.Add(c.commits.Observe(int32(p), at, got)...)
	}
	return out, c.judgeJumps(ctx, adm) // last, to cover every committed offset
}

func (c *Consumer) judgeJumps(ctx context.Context, adm *kadm.Client) error {
	n := c.h.Jumps()
	if n == 0 {
		return nil
	}
	starts, err := StartOffsets(ctx, adm, c.topic)
	if err != nil {
		return err
	}
	c.found.Add(c.h.JudgeJumps(n, starts)...)
	return nil
}

// fetchOffsets retries until the coordinator answers. After a restart the coordinator first loads the committed
// offsets, which takes time proportional to their number.
func fetchOffsets(ctx context.Context, adm *kadm.Client, group string) (kadm.OffsetResponses, error) {
	for {
		offsets, err := adm.FetchOffsets(ctx, group)
		if err == nil || !kerr.IsRetriable(err) {
			return offsets, err
		}
		if Sleep(ctx, 50*time.Millisecond) != nil {
			return nil, err
		}
	}
}

// CatchUp waits until the group has committed the end offset of every partition, which shows that the group still makes
// progress after the last crash.
func (c *Consumer) CatchUp(ctx context.Context, adm *kadm.Client, ends map[int32]int64) error {
	for {
		at, err := c.Observe(ctx, adm, len(ends))
		if err != nil && !kerr.IsRetriable(err) {
			return err
		}
		behind := 0
		for p, end := range ends {
			if end > 0 && at[p] < end {
				behind++
			}
		}
		if err == nil && behind == 0 {
			return nil
		}
		if Sleep(ctx, 50*time.Millisecond) != nil {
			return fmt.Errorf("the group did not reach the end of the log: committed %v of %v", at, ends)
		}
	}
}
