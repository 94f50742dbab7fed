package scale

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/bench/load"
	"millrace/tools/test/rig"
)

// partitions is many topics, of which only the first partitions get records.
type partitions struct {
	topics, each int
	cleanStart   time.Duration // the target
}

func (p partitions) run(c *cluster, ctx context.Context) error {
	p.topics /= c.divisor
	start := func() error { return c.Start(ctx, "load-0") }
	for round, step := range []struct {
		name        string
		target      time.Duration
		before, run func() error
	}{
		{"create", time.Minute, c.CheckRunning, func() error { return p.create(ctx, c, 1) }},
		{"start after a clean stop", p.cleanStart, func() error { return c.Stop(ctx) }, start},
		{"start after kill -9", time.Minute, c.Kill, start},
	} {
		if err := errors.Join(step.before(), c.timed(step.name, step.target, step.run)); err != nil {
			return err
		}
		if err := errors.Join(p.write(ctx, c, round), p.checkListed(ctx, c), c.checkResources(2*gb)); err != nil {
			return err
		}
	}
	return nil
}

// create returns when every partition has a leader. The load generator names the topics load-0, load-1 and so on.
func (p partitions) create(ctx context.Context, c *cluster, replicas int) error {
	l := load.Defaults()
	l.Mode, l.Topics, l.Partitions, l.Replicas = "create", p.topics, p.each, replicas
	_, err := c.generate(ctx, l)
	return err
}

// write appends a record to each topic. round is the number of earlier writes, and so the offset that each record must get.
func (p partitions) write(ctx context.Context, c *cluster, round int) error {
	client, err := kgo.NewClient(append(rig.ClientOptions(c.Bootstrap()), kgo.RecordPartitioner(kgo.ManualPartitioner()))...)
	if err != nil {
		return err
	}
	defer client.Close()
	var found rig.Findings
	for i := range p.topics {
		client.Produce(ctx, &kgo.Record{Topic: fmt.Sprint("load-", i), Value: make([]byte, 512)}, func(r *kgo.Record, err error) {
			if err != nil || r.Offset != int64(round) {
				found.Fail(errors.Join(fmt.Errorf("a record of %s got offset %d, want %d", r.Topic, r.Offset, round), err))
			}
		})
	}
	flushing, cancel := context.WithTimeout(ctx, 2*rig.Patience)
	defer cancel()
	return errors.Join(client.Flush(flushing), found.Err())
}

// checkListed checks that one Metadata response can hold all partitions.
func (p partitions) checkListed(ctx context.Context, c *cluster) error {
	listed := 0
	err := rig.CheckViews(ctx, c.Nodes, func(string, kmsg.MetadataResponseTopicPartition) bool {
		listed++
		return true
	})
	if err == nil && listed < len(c.Nodes)*p.topics*p.each {
		err = fmt.Errorf("a node lists %d of %d partitions", listed/len(c.Nodes), p.topics*p.each)
	}
	return err
}
