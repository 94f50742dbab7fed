package ecosystem

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

// testMirrorMaker copies a topic to a second cluster, with the records written before and after MirrorMaker started. A
// group that has read everything at the source must have no lag at the target either.
func testMirrorMaker(ctx context.Context, e *environment) error {
	const topic, mirrored, group, recordsPerRound = "events", "source.events", "readers", 300
	source := e.cluster
	target, err := e.startCluster(ctx, "target", 3)
	if err != nil {
		return err
	}
	out, err := target.readOutput(mirrored)
	if err = errors.Join(err, source.createTopics(ctx, topic)); err != nil {
		return err
	}
	out.format = func(r *kgo.Record) string {
		return fmt.Sprintf("%d@%d %d %s %s", r.Partition, r.Offset, r.Timestamp.UnixMilli(), keyAndValue(r), r.Headers)
	}

	var want []string
	produceAndCommit := func() error {
		var records []*kgo.Record
		for i := len(want); len(records) < recordsPerRound; i++ {
			r := record(topic, fmt.Sprint("key", i), fmt.Sprint("value", i))
			r.Timestamp = e.begin.Add(-time.Duration(i) * time.Second)
			r.Headers = []kgo.RecordHeader{{Key: "number", Value: fmt.Append(nil, i)}}
			records = append(records, r)
		}
		if err := source.produce(ctx, records...); err != nil {
			return err
		}
		var ends kadm.Offsets
		for _, r := range records {
			want = append(want, out.format(r))
			ends.AddOffset(topic, r.Partition, r.Offset+1, -1)
		}
		return source.admin.CommitAllOffsets(ctx, group, ends)
	}
	if err := produceAndCommit(); err != nil {
		return err
	}
	settings := []string{
		"clusters=source,target",
		"source.bootstrap.servers=" + source.Bootstrap(),
		"target.bootstrap.servers=" + target.Bootstrap(),
		"source->target.enabled=true",
		"replication.factor=3",
		"offset.lag.max=0", // makes the translation of offsets exact
		"emit.checkpoints.interval.seconds=1",
		"sync.group.offsets.enabled=true",
		"sync.group.offsets.interval.seconds=1",
		"target.offset.flush.interval.ms=1000",
	}
	for _, s := range workerSettings {
		settings = append(settings, "source."+s, "target."+s)
	}
	if _, err := e.startWithProperties("mirrormaker", "org.apache.kafka.connect.mirror.MirrorMaker", settings); err != nil {
		return err
	}
	if err := out.awaitRecords(ctx, len(want)); err != nil {
		return err
	}
	if err := produceAndCommit(); err != nil {
		return err
	}
	if err := out.expect(ctx, want); err != nil {
		return err
	}
	return e.await(ctx, "the group's offsets at the target", func(ctx context.Context) error {
		committed, err := target.admin.FetchOffsets(ctx, group)
		for partition, end := range out.next {
			if c, _ := committed.Lookup(mirrored, partition); c.At != end {
				err = errors.Join(err, fmt.Errorf("partition %d is at offset %d, want %d", partition, c.At, end))
			}
		}
		return err
	})
}
