package visible

import (
	"context"
	"sync"

	"millrace/broker/api/readfilter"
	"millrace/broker/base/framing"
	"millrace/broker/feature/queue/selector"
	"millrace/net/fair"
	"millrace/segment/batch"
)

const (
	// maxDecodeSteps bounds the work on one key or value, and so the size of its JSON.
	maxDecodeSteps = 32 << 20
	// smallDecodeSteps is the budget up to which a record needs nothing of Schemas.large, and the size of a buffer that is kept.
	smallDecodeSteps = 2 << 20
	// findSteps is the cost of asking Schemas.
	findSteps = 64
)

// The parts of a record that may have fields.
const (
	keyPart = iota
	valuePart
	parts
)

var idHeaders = []string{keyPart: framing.KeyHeader, valuePart: framing.ValueHeader}

var jsonBuffers = sync.Pool{New: func() any { return new([parts][]byte) }}

// Decoder applies filters to the records of one partition during one read, and decodes what has a schema ID. It never waits for the registry.
// The zero Decoder has no schemas. A Decoder belongs to one goroutine, which must not be an event loop.
type Decoder struct {
	schemas   *Schemas
	partition Partition
	user      fair.User
	awaited   *Lookup

	// batchSteps is the work on the batch at baseOffset since the last time that it postponed a record.
	baseOffset int64
	batchSteps int

	last [parts]struct {
		id     framing.ID
		schema framing.Decoder // nil if id has none; that may differ for the next record
	}
}

// Decoder returns a Decoder for the records of p that a user reads.
func (s *Schemas) Decoder(p Partition, u fair.User) Decoder {
	return Decoder{schemas: s, partition: p, user: u}
}

// Awaited returns the schema for which the last record was postponed. It returns nil if the record was not postponed, or can be judged
// at once by the next call.
func (d *Decoder) Awaited() *Lookup { return d.awaited }

// Filter returns Visible, Filtered, Undecided or Postponed for a record of b, and the steps that it took. filter may be nil.
func (d *Decoder) Filter(filter *selector.Selector, b batch.Batch, rec *batch.Record) (v readfilter.Verdict, steps int) {
	d.awaited = nil
	if filter == nil {
		return readfilter.Visible, 0
	}
	// The work on a batch is bounded by continuing it in another read.
	if b.BaseOffset() != d.baseOffset {
		d.baseOffset, d.batchSteps = b.BaseOffset(), 0
	}
	if d.batchSteps > selector.MaxBatchSteps {
		d.batchSteps = 0
		return readfilter.Postponed, 0
	}
	if filter.UsesFields() { // each record has the limits of a selector to itself, so that its verdict does not depend on its batch
		v, steps = d.filterByFields(filter, b, rec)
	} else {
		v, steps = evaluate(filter, b, rec, selector.Decoded{}, int(b.Count()))
	}
	d.batchSteps += steps
	return v, steps
}

var verdicts = [...]readfilter.Verdict{
	selector.Match: readfilter.Visible, selector.NoMatch: readfilter.Filtered, selector.Undecided: readfilter.Undecided,
}

func evaluate(filter *selector.Selector, b batch.Batch, rec *batch.Record, json selector.Decoded, sharedBy int) (readfilter.Verdict, int) {
	outcome, steps := filter.EvaluateWith(rec, json, b.TimestampOf(rec), sharedBy)
	return verdicts[outcome], steps
}

// content is a key or a value.
type content struct {
	json   []byte
	schema framing.Decoder // not nil if data must be decoded into json
	data   framing.Data
	budget framing.Budget
}

func (d *Decoder) filterByFields(filter *selector.Selector, b batch.Batch, rec *batch.Record) (_ readfilter.Verdict, steps int) {
	var headers [parts][]byte
	rec.HeaderValues(idHeaders, headers[:])
	var contents [parts]content
	stored, used := [parts][]byte{rec.Key, rec.Value}, [parts]bool{filter.UsesKey(), filter.UsesValue()}
	budget := 0
	for part := range parts {
		if !used[part] || stored[part] == nil {
			continue
		}
		id, data, hasID := framing.Split(stored[part], headers[part])
		if !hasID {
			contents[part].json = stored[part]
			continue
		}
		last := &d.last[part]
		if d.schemas != nil && (last.schema == nil || last.id != id) {
			last.id, steps = id, steps+findSteps
			if last.schema, d.awaited = d.schemas.find(d.partition, b.BaseOffset()+int64(rec.OffsetDelta), id); d.awaited != nil {
				return readfilter.Postponed, steps
			}
		}
		contents[part] = content{json: selector.Unreadable, schema: last.schema, data: data}
		if last.schema != nil {
			contents[part].budget = decodeBudget(len(data.Payload))
			budget += contents[part].budget.Steps
		}
	}
	if budget > smallDecodeSteps {
		_ = d.schemas.large.Acquire(context.Background(), d.user, int64(budget)) // fails only if the context ends
		defer d.schemas.large.Release(d.user, int64(budget))
	}
	v, work := decodeAndEvaluate(filter, b, rec, &contents)
	return v, steps + work
}

// decodeBudget returns the budget for n bytes.
func decodeBudget(n int) framing.Budget {
	return framing.Budget{Steps: min(selector.MaxSteps+framing.StepsPerByte*n, maxDecodeSteps)}
}

func decodeAndEvaluate(filter *selector.Selector, b batch.Batch, rec *batch.Record, contents *[parts]content) (readfilter.Verdict, int) {
	buffers := jsonBuffers.Get().(*[parts][]byte)
	defer jsonBuffers.Put(buffers)
	steps := 0
	for part := range parts {
		c := &contents[part]
		if c.schema == nil {
			continue
		}
		budget := c.budget // a copy, because the call moves it to the heap
		json, err := c.schema.Decode(buffers[part][:0], c.data, &budget)
		steps += c.budget.Steps - max(budget.Steps, 0)
		if err != nil {
			continue
		}
		if cap(json) <= smallDecodeSteps {
			buffers[part] = json
		}
		c.json = json
	}
	v, work := evaluate(filter, b, rec, selector.Decoded{Key: contents[keyPart].json, Value: contents[valuePart].json}, 1)
	return v, steps + work
}
