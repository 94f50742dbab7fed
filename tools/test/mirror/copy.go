package mirror

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"millrace/segment/batch"
	"millrace/tools/test/rig"
)

const (
	codecsTopic       = "copy-codecs"
	transactionsTopic = "copy-transactions"
	openTopic         = "copy-open"       // has a transaction that stays open through the kills
	compactedTopic    = "copy-compacted"  // is compacted once, before the mirror exists
	compactingTopic   = "copy-compacting" // is compacted all the time, on both sides
	lateTopic         = "copy-late"       // is created after the mirror, and gets more partitions

	loadedPartitions = 3
)

// copyTrial is the state of the scenario copy.
type copyTrial struct {
	*trial
	load *load
	open *kgo.Client
	// compacted is what the first leader of compactedTopic had. Each replica compacts by itself, so the others' CRCs may differ.
	compacted partitionLog
}

func testCopy(ctx context.Context, t *trial) (err error) {
	c := &copyTrial{trial: t, load: newLoad(ctx, t.source)}
	if c.open, err = t.source.newTransactionalClient(openTopic); err != nil {
		return err
	}
	defer c.open.Close()
	err = steps(ctx, c.createTopics, c.compactOnce, c.openTransaction, c.startLoad, t.createMirror, c.followChanges, c.killLeaders)
	if err = errors.Join(err, c.load.stop()); err != nil {
		return err
	}
	return steps(ctx, c.compareBatches, c.compareRecords, c.followLogStart, c.commitOpenTransaction,
		func(ctx context.Context) error { return await(ctx, t, "a status without problems", t.troubles) })
}

func (c *copyTrial) createTopics(ctx context.Context) error {
	return errors.Join(
		c.source.createTopic(ctx, codecsTopic, loadedPartitions, nil),
		c.source.createTopic(ctx, transactionsTopic, loadedPartitions, nil),
		c.source.createTopic(ctx, openTopic, 1, nil),
		c.source.createTopic(ctx, compactedTopic, 1, map[string]*string{
			"cleanup.policy": new("compact,delete"), "segment.ms": new("3600000"), "min.cleanable.dirty.ratio": new("0"),
		}),
		c.source.createTopic(ctx, compactingTopic, 1, map[string]*string{
			"cleanup.policy": new("compact"), "segment.ms": new("3000"), "min.cleanable.dirty.ratio": new("0"),
		}))
}

// compactOnce leaves compactedTopic with gaps between and within batches, and with a log start inside a batch.
func (c *copyTrial) compactOnce(ctx context.Context) error {
	transactional, err := c.source.newTransactionalClient(compactedTopic)
	if err != nil {
		return err
	}
	defer transactional.Close()
	for round := range 12 {
		records := numbered(compactedTopic, 0, "old", recordsPerRound)
		for i, r := range records {
			r.Timestamp = time.Now().Add(-2 * time.Hour)
			if round%2 == 0 && i%4 == 0 { // the other rounds leave nothing
				r.Key = fmt.Appendf(nil, "kept-%d-%d", round, i)
			}
		}
		records[1].Value = nil
		// A marker has the current time, so it begins a new segment, and the transactions must come last.
		if round < 8 {
			err = produce(ctx, c.source.client, records...)
		} else {
			err = transact(ctx, transactional, round != 10, records)
		}
		if err != nil {
			return err
		}
	}
	if err := c.source.alterTopic(ctx, compactedTopic, "segment.ms", new("1000")); err != nil {
		return err
	}
	err = await(ctx, c, "Kafka to compact", func(ctx context.Context) (err error) {
		if err := produce(ctx, c.source.client, numbered(compactedTopic, 0, "new", 1)...); err != nil { // ends the segment
			return err
		}
		if c.compacted, err = c.source.readLog(ctx, compactedTopic, 0); err != nil {
			return err
		}
		if !c.compacted.hasGap() || !slices.ContainsFunc(c.compacted.batches, func(b batch.Batch) bool { return b.IsTransactional() && isThinned(b) }) {
			return errors.New("the log has no gap, or its transactions are not compacted")
		}
		return nil
	})
	if err != nil {
		return err
	}
	err = errors.Join(c.source.alterTopic(ctx, compactedTopic, "min.compaction.lag.ms", new("86400000")),
		c.source.alterTopic(ctx, compactedTopic, "segment.ms", nil))
	return errors.Join(err, c.deleteIntoBatch(ctx, compactedTopic, c.compacted))
}

// isThinned reports whether compaction has removed some of a batch's records.
func isThinned(b batch.Batch) bool { return b.Count() <= b.LastOffsetDelta() }

// deleteIntoBatch moves the start of a topic's first partition into the second of its batches with several records.
func (c *copyTrial) deleteIntoBatch(ctx context.Context, topic string, l partitionLog) error {
	large := slices.DeleteFunc(slices.Clone(l.batches), func(b batch.Batch) bool { return b.Count() < 2 })
	if len(large) < 2 {
		return fmt.Errorf("%s has only %d batches with several records", topic, len(large))
	}
	var start kadm.Offsets
	start.AddOffset(topic, 0, large[1].BaseOffset()+1, -1)
	return await(ctx, c, "the deletion of records", func(ctx context.Context) error {
		deleted, err := c.source.admin.DeleteRecords(ctx, start)
		return errors.Join(err, deleted.Error())
	})
}

func (c *copyTrial) openTransaction(ctx context.Context) error {
	if err := transact(ctx, c.open, true, numbered(openTopic, 0, "committed", 5)); err != nil {
		return err
	}
	if err := c.open.BeginTransaction(); err != nil {
		return err
	}
	return errors.Join(produce(ctx, c.open, numbered(openTopic, 0, "open", 5)...), produce(ctx, c.source.client, numbered(openTopic, 0, "behind", 5)...))
}

func (c *copyTrial) startLoad(ctx context.Context) error {
	for _, codec := range codecs {
		c.load.addProducer(ctx, codecsTopic, loadedPartitions, codec)
	}
	c.load.addProducer(ctx, compactingTopic, 1, kgo.Lz4Compression())
	c.load.addTransactions(ctx, "copy-first", transactionsTopic, loadedPartitions)
	c.load.addTransactions(ctx, "copy-second", transactionsTopic, loadedPartitions)
	return c.awaitGrowth(ctx, &c.source.cluster)
}

// awaitGrowth waits until every partition of the load has grown on a cluster.
func (c *copyTrial) awaitGrowth(ctx context.Context, on *cluster) error {
	var before kadm.ListedOffsets
	return c.awaitMirror(ctx, "more records on "+on.name, func(ctx context.Context) error {
		now, err := on.admin.ListEndOffsets(ctx, codecsTopic, transactionsTopic, compactingTopic)
		if err = errors.Join(err, now.Error(), c.load.findings.Err()); err != nil {
			return err
		}
		if before == nil {
			before = now
		}
		now.Each(func(o kadm.ListedOffset) {
			if o.Offset < before[o.Topic][o.Partition].Offset+5*recordsPerRound {
				err = fmt.Errorf("%s-%d stays at offset %d", o.Topic, o.Partition, o.Offset)
			}
		})
		return err
	})
}

// followChanges checks the first copy of the compacted topic, and then a new topic with new partitions and configs.
func (c *copyTrial) followChanges(ctx context.Context) (err error) {
	if c.compacted, err = c.awaitCopy(ctx, compactedTopic, 0); err != nil {
		return err
	}
	if !c.compacted.hasGap() || c.compacted.batches[0].BaseOffset() >= c.compacted.start {
		return errors.New("the compacted log has no gap, or does not start inside a batch")
	}
	c.load.addProducer(ctx, compactedTopic, 1, kgo.GzipCompression())
	if err := c.source.createTopic(ctx, lateTopic, 1, map[string]*string{"retention.bytes": new("123456789")}); err != nil {
		return err
	}
	if err := c.awaitConfig(ctx, "retention.bytes", "123456789"); err != nil {
		return err
	}
	added, err := c.source.admin.UpdatePartitions(ctx, loadedPartitions, lateTopic)
	err = errors.Join(err, added.Error(),
		c.source.alterTopic(ctx, lateTopic, "retention.bytes", nil), c.source.alterTopic(ctx, lateTopic, "max.message.bytes", new("2000000")))
	if err != nil {
		return err
	}
	if err := errors.Join(c.awaitConfig(ctx, "retention.bytes", "-1"), c.awaitConfig(ctx, "max.message.bytes", "2000000")); err != nil {
		return err
	}
	err = await(ctx, c, "the new partitions on Kafka", func(ctx context.Context) error {
		for _, n := range c.source.Nodes {
			if m, err := rig.Metadata(ctx, n.Addr, lateTopic); err != nil || len(m.Topics[0].Partitions) < loadedPartitions {
				return errors.Join(err, fmt.Errorf("node %d does not know them", n.ID))
			}
		}
		return nil
	})
	c.load.addProducer(ctx, lateTopic, loadedPartitions, kgo.SnappyCompression())
	return err
}

func (c *copyTrial) awaitConfig(ctx context.Context, key, want string) error {
	return c.awaitMirror(ctx, "the config "+key, func(ctx context.Context) error {
		got, err := c.target.topicConfig(ctx, lateTopic, key)
		if err == nil && got != want {
			return fmt.Errorf("it is %s, want %s", got, want)
		}
		return err
	})
}

// killLeaders kills the leader of one partition on both sides, in each round. In every other round the copy must go on between the
// two kills. The last node of Kafka stays down, because its start is the slowest step.
func (c *copyTrial) killLeaders(ctx context.Context) error {
	grow := func(ctx context.Context) error { return c.awaitGrowth(ctx, &c.target) }
	for round := range c.kills {
		topic := []string{codecsTopic, transactionsTopic}[round%2]
		if err := c.source.start(ctx); err != nil {
			return err
		}
		c.logf("kill the leaders of %s-0", topic)
		err := c.source.killLeader(ctx, topic)
		if err == nil && round%2 == 0 {
			err = grow(ctx)
		}
		if err != nil {
			return err
		}
		kill := func(ctx context.Context) error { return c.target.killLeader(ctx, topic) }
		if err := steps(ctx, kill, grow, c.target.start, grow); err != nil {
			return err
		}
	}
	return nil
}

// copiedPartitions has the number of partitions of the topics that nobody compacts.
var copiedPartitions = map[string]int32{codecsTopic: loadedPartitions, transactionsTopic: loadedPartitions, lateTopic: loadedPartitions, openTopic: 1}

func (c *copyTrial) compareBatches(ctx context.Context) error {
	seen, batches := map[string]bool{}, 0
	for topic, partitions := range copiedPartitions {
		for p := range partitions {
			l, err := c.awaitCopy(ctx, topic, p)
			if err != nil {
				return err
			}
			l.noteKinds(seen)
			batches += len(l.batches)
		}
	}
	for _, kind := range []string{"codec 0", "codec 1", "codec 2", "codec 3", "codec 4", "commit true", "commit false", "open transaction", "new leader"} {
		if !seen[kind] {
			return fmt.Errorf("the source's logs lack the case %q", kind)
		}
	}
	c.logf("%d batches are the same", batches)
	return c.awaitMirror(ctx, "the copy of "+compactedTopic, func(ctx context.Context) error {
		want, err := c.source.readLog(ctx, compactedTopic, 0)
		if err != nil {
			return err
		}
		later := slices.DeleteFunc(want.batches, func(b batch.Batch) bool { return b.BaseOffset() < c.compacted.end })
		want.batches = slices.Concat(c.compacted.batches, later)
		return c.checkLog(ctx, compactedTopic, 0, want)
	})
}

// noteKinds adds the cases that a log covers.
func (l partitionLog) noteKinds(seen map[string]bool) {
	if l.stable < l.end {
		seen["open transaction"] = true
	}
	for _, b := range l.batches {
		seen[fmt.Sprintf("codec %d", b.Codec())] = true
		if m, ok := b.Marker(); ok {
			seen[fmt.Sprint("commit ", m.Commit)] = true
		}
		if b.LeaderEpoch() > l.batches[0].LeaderEpoch() {
			seen["new leader"] = true
		}
	}
}

func (c *copyTrial) compareRecords(ctx context.Context) error {
	for topic, partitions := range copiedPartitions {
		for p := range partitions {
			if err := c.compareCommitted(ctx, topic, p, describe); err != nil {
				return err
			}
		}
	}
	return errors.Join(c.compareCommitted(ctx, compactedTopic, 0, describeLatest), c.compareCommitted(ctx, compactingTopic, 0, describeLatest))
}

// describeLatest describes the last record of each key, which no compaction removes.
func describeLatest(records []*kgo.Record) []string {
	latest := map[string]*kgo.Record{}
	for _, r := range records {
		latest[string(r.Key)] = r
	}
	return slices.Sorted(slices.Values(describe(slices.Collect(maps.Values(latest)))))
}

func (c *copyTrial) compareCommitted(ctx context.Context, topic string, partition int32, lines func([]*kgo.Record) []string) error {
	return c.awaitMirror(ctx, fmt.Sprintf("the committed records of %s-%d", topic, partition), func(ctx context.Context) error {
		want, err := c.source.readCommitted(ctx, topic, partition)
		if err != nil || len(want) == 0 {
			return errors.Join(err, errors.New("the source has returned none"))
		}
		got, err := c.target.readCommitted(ctx, topic, partition)
		return errors.Join(err, compareLines("records", lines(got), lines(want)))
	})
}

func (c *copyTrial) followLogStart(ctx context.Context) error {
	l, err := c.awaitCopy(ctx, codecsTopic, 0)
	if err != nil {
		return err
	}
	if err := c.deleteIntoBatch(ctx, codecsTopic, l); err != nil {
		return err
	}
	_, err = c.awaitCopy(ctx, codecsTopic, 0)
	return err
}

func (c *copyTrial) commitOpenTransaction(ctx context.Context) error {
	if err := c.open.EndTransaction(ctx, kgo.TryCommit); err != nil {
		return err
	}
	err := c.awaitMirror(ctx, "the commit of the open transaction", func(ctx context.Context) error {
		got, err := c.target.readCommitted(ctx, openTopic, 0)
		if err == nil && len(got) != 15 {
			return fmt.Errorf("%d records are committed, want 15", len(got))
		}
		return err
	})
	return errors.Join(err, c.compareCommitted(ctx, openTopic, 0, describe))
}
