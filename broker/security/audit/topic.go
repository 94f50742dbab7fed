package audit

import (
	"context"
	"fmt"

	"millrace/broker/meta"
	"millrace/segment/batch"
)

// Topic is a Destination that writes one record per event to meta.AuditLog, and waits for all in-sync replicas.
type Topic struct {
	Image func() *meta.Image
	// Create creates the topic.
	Create func() error
	// Produce writes a batch to the first partition of the topic, and returns nil when it is committed.
	Produce func(context.Context, *meta.Topic, batch.Batch) error
	// NowMs returns the timestamp of new records.
	NowMs func() int64
}

// Write implements Destination.
func (d Topic) Write(ctx context.Context, events [][]byte) error {
	t, err := d.topic()
	if err != nil {
		return err
	}
	builder, now := batch.NewBuilder(), d.NowMs()
	for _, e := range events {
		builder.Add(now, nil, e)
	}
	records, err := builder.Build(nil)
	if err != nil {
		return err
	}
	if err := d.Produce(ctx, t, records); err != nil {
		return fmt.Errorf("produce to %s: %w", t.Name, err)
	}
	return nil
}

// topic returns the topic if its first partition has a leader.
func (d Topic) topic() (*meta.Topic, error) {
	if d.Image().Topic(meta.AuditLog) == nil {
		if err := d.Create(); err != nil {
			return nil, err
		}
	}
	t := d.Image().Topic(meta.AuditLog)
	if t == nil || t.Partitions[0].Leader < 0 {
		return nil, fmt.Errorf("%s has no leader", meta.AuditLog)
	}
	return t, nil
}
