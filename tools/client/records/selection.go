package records

import (
	"context"
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kgo"

	"millrace/net/fair"
	"millrace/segment/batch"
)

// ErrPageFull means that a Selection takes no more records.
var ErrPageFull = errors.New("the page is full")

// Selection is a page of chosen records from batches that the caller has fetched. It has the bounds of a Reader's page.
type Selection struct {
	Records []*kgo.Record
	Memory  *fair.Hold // may be nil; the caller releases it

	size int
}

// Add appends copies of the records that have the given offsets, which must be sorted. It leaves out an offset that has
// no record. After an error, some records may have been added.
func (s *Selection) Add(ctx context.Context, topic string, partition int32, batches []byte, offsets []int64) error {
	var d decoder
	defer d.close()
	for len(offsets) > 0 && len(batches) > 0 {
		b, _, err := batch.Next(batches)
		if err != nil {
			return fmt.Errorf("%w in %s-%d: %v", ErrUnreadable, topic, partition, err)
		}
		batches = batches[len(b):]
		if b.LastOffset() < offsets[0] || b.IsControl() {
			continue
		}
		if err := d.start(ctx, topic, partition, b); err != nil {
			return err
		}
		if offsets, err = s.addBatch(ctx, &d, offsets); err != nil {
			return err
		}
	}
	return nil
}

// addBatch returns the offsets that remain for later batches.
func (s *Selection) addBatch(ctx context.Context, d *decoder, offsets []int64) ([]int64, error) {
	for len(offsets) > 0 {
		record, err := d.next(offsets[0], false)
		if record == nil {
			return offsets, err
		}
		for len(offsets) > 0 && offsets[0] < record.Offset {
			offsets = offsets[1:]
		}
		if len(offsets) == 0 || offsets[0] != record.Offset {
			continue
		}
		if s.size >= (Limits{}).withDefaults().Bytes {
			return nil, ErrPageFull
		}
		if err := reserve(ctx, s.Memory, record, s.size+SizeOf(record)); err != nil {
			return nil, err
		}
		s.Records, s.size, offsets = append(s.Records, clone(record)), s.size+SizeOf(record), offsets[1:]
	}
	return nil, nil
}
