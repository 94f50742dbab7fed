package mirror

import (
	"context"
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kgo"
)

const (
	collideTopic = "collide-events"
	// Both clusters count producer IDs from 0, in a block for each broker. The source gets producers until it has used lowIDs of
	// its first block.
	lowIDs       = 8
	maxProducers = 200
	// batchesPerProducer is within the five that a broker remembers, and would acknowledge as duplicates.
	batchesPerProducer = 3
	collidersPerStage  = 2
)

// testCollidingProducers lets producers with the IDs and epochs of the copied batches repeat their sequence numbers. Some first
// write after the promotion, some to a new leader, and some after all nodes have rebuilt their state from the disk.
func testCollidingProducers(ctx context.Context, t *trial) error {
	c := &collideTrial{trial: t}
	defer func() {
		for _, client := range c.colliders {
			client.Close()
		}
	}()
	stages := []struct {
		name  string
		begin func(context.Context) error
	}{
		{"the promotion", t.command("millrace mirror promote " + mirrorName + " --wait 2m")},
		{"a change of leader", func(ctx context.Context) error { return t.target.killLeader(ctx, collideTopic) }},
		{"a kill of all nodes", func(ctx context.Context) error { return errors.Join(t.target.Kill(), t.target.start(ctx)) }},
		{"a clean restart", func(ctx context.Context) error { return errors.Join(t.target.Stop(ctx), t.target.start(ctx)) }},
	}
	find := func(ctx context.Context) error { return c.findColliders(ctx, len(stages)*collidersPerStage) }
	if err := steps(ctx, c.fillSource, find, t.createMirror); err != nil {
		return err
	}
	for i, stage := range stages {
		if err := stage.begin(ctx); err != nil {
			return err
		}
		for _, client := range c.colliders[:(i+1)*collidersPerStage] {
			if err := c.write(ctx, client); err != nil {
				return err
			}
		}
		if err := c.check(ctx); err != nil {
			return fmt.Errorf("after %s: %w", stage.name, err)
		}
		t.logf("after %s, the log has all %d records", stage.name, len(c.acknowledged))
	}
	return c.checkCollisions(ctx)
}

type collideTrial struct {
	*trial
	colliders    []*kgo.Client
	acknowledged []*kgo.Record
}

func (c *collideTrial) write(ctx context.Context, client *kgo.Client) error {
	for range batchesPerProducer {
		r := numbered(collideTopic, 0, fmt.Sprint("record", len(c.acknowledged), "-"), 1)[0]
		if err := produce(ctx, client, r); err != nil {
			return err
		}
		c.acknowledged = append(c.acknowledged, r)
	}
	return nil
}

func (c *collideTrial) fillSource(ctx context.Context) error {
	if err := c.source.createTopic(ctx, collideTopic, 1, nil); err != nil {
		return err
	}
	for range maxProducers {
		client, err := c.source.newClient(kgo.ProducerLinger(0))
		if err != nil {
			return err
		}
		err = c.write(ctx, client)
		id, _, idErr := client.ProducerID(ctx)
		client.Close()
		if err = errors.Join(err, idErr); err != nil || id == lowIDs {
			return err
		}
	}
	return errors.New("the source has not handed out its lowest producer IDs")
}

// firstBatches counts for each producer ID the batches with epoch 0 and sequence 0.
func (l partitionLog) firstBatches() map[int64]int {
	counts := map[int64]int{}
	for _, b := range l.batches {
		if b.HasProducer() && b.ProducerEpoch() == 0 && b.BaseSequence() == 0 {
			counts[b.ProducerID()]++
		}
	}
	return counts
}

// findColliders keeps n producers of the target whose IDs are in the source's log. It runs before the copy, because a broker
// begins a new block of IDs above those in its logs.
func (c *collideTrial) findColliders(ctx context.Context, n int) error {
	l, err := c.source.readLog(ctx, collideTopic, 0)
	if err != nil {
		return err
	}
	old := l.firstBatches()
	for tries := 0; len(c.colliders) < n; tries++ {
		if tries == maxProducers {
			return fmt.Errorf("only %d of %d producers got one of the source's IDs", len(c.colliders), tries)
		}
		client, err := c.target.newClient(kgo.ProducerLinger(0))
		if err != nil {
			return err
		}
		if id, _, err := client.ProducerID(ctx); err != nil || old[id] == 0 {
			client.Close()
		} else {
			c.colliders = append(c.colliders, client)
		}
	}
	return nil
}

func (c *collideTrial) check(ctx context.Context) error {
	var got []*kgo.Record
	err := await(ctx, c, "the records", func(ctx context.Context) (err error) {
		got, err = c.target.readCommitted(ctx, collideTopic, 0)
		return err
	})
	return errors.Join(err, compareLines("records", describe(got), describe(c.acknowledged)))
}

// checkCollisions proves from the log that the clients have kept their IDs and epochs.
func (c *collideTrial) checkCollisions(ctx context.Context) error {
	l, err := c.target.readLog(ctx, collideTopic, 0)
	if err != nil {
		return err
	}
	repeated := 0
	for _, count := range l.firstBatches() {
		if count == 2 {
			repeated++
		}
	}
	if repeated != len(c.colliders) {
		return fmt.Errorf("%d producer IDs begin twice in the log, want %d", repeated, len(c.colliders))
	}
	return nil
}
