package queue

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kgo"

	"millrace/tools/test/rig"
)

const (
	// heldName names both the topic and the group.
	heldName = "held"
	// HeldRecords is the number of records in CheckHeldRecord, five times the default size of the window.
	HeldRecords = 10_000
)

// CheckHeldRecord checks that a consumer receives all other records of a partition while another holds the first.
func CheckHeldRecord(ctx context.Context, bootstrap string, nodes rig.Nodes) error {
	config := map[string]string{"share.auto.offset.reset": "earliest", "share.record.lock.duration.ms": "60000"}
	if err := errors.Join(rig.CreateTopic(ctx, bootstrap, heldName, 1, nil), rig.ConfigureGroup(ctx, bootstrap, nodes, heldName, config)); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, rig.Patience)
	defer cancel()
	opts := append(rig.ClientOptions(bootstrap), kgo.ShareGroup(heldName), kgo.ConsumeTopics(heldName), kgo.ConnIdleTimeout(rig.Patience))
	holder, err := kgo.NewClient(append(slices.Clone(opts), kgo.ShareMaxRecords(1), kgo.ShareMaxRecordsStrict())...)
	if err != nil {
		return err
	}
	defer holder.Close()
	records := make([]*kgo.Record, HeldRecords)
	for i := range records {
		records[i] = &kgo.Record{Topic: heldName, Value: fmt.Append(nil, i)}
	}
	if err := holder.ProduceSync(ctx, records...).FirstErr(); err != nil {
		return err
	}
	first := holder.PollRecords(ctx, 1)
	if err := first.Err(); err != nil {
		return fmt.Errorf("acquire the record to hold: %w", err)
	}
	other, err := kgo.NewClient(opts...)
	if err != nil {
		return err
	}
	defer other.Close()
	held, received := first.Records()[0].Offset, map[int64]bool{}
	// The holder may have fetched a second record just before its poll returned.
	for len(received)+int(holder.BufferedFetchRecords()) < HeldRecords-1 {
		fetches := other.PollFetches(ctx) // accepts the records of the previous poll
		for r := range fetches.RecordsAll() {
			if r.Offset == held {
				return fmt.Errorf("%w: the held record was delivered after %d others", rig.ErrAnomaly, len(received))
			}
			received[r.Offset] = true
		}
		if err := fetches.Err(); err != nil {
			return fmt.Errorf("received %d of the %d records behind a held one: %w", len(received), HeldRecords-1, err)
		}
	}
	return nil
}
