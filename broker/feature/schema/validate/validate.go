// Package validate checks produced records against the schemas of their topic.
//
// Checking never waits for the registry, because it runs on an event loop or holds a decompression slot. It returns ErrPending
// instead. The caller then calls Await where it may block, and checks the batch again.
//
// The working memory of a check belongs to the caller's slot. Between checks, a Validator holds no large schema, so that waiting
// batches keep nothing in memory that the cache has evicted.
//
// A Validator is for one batch, and belongs to one goroutine at a time.
package validate

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"millrace/broker/base/config"
	"millrace/broker/base/framing"
	"millrace/broker/feature/schema"
	"millrace/broker/feature/schema/cache"
	"millrace/segment/batch"
)

const (
	// maxSchemas bounds the different schemas of the keys or the values of one batch, each of which may need a look-up.
	maxSchemas = 32
	// maxBatchSteps bounds the work on one batch to a few seconds.
	maxBatchSteps = 1 << 29
	// maxKeptBytes bounds the schemas that a Validator keeps. It asks the cache for the others at each record.
	maxKeptBytes = 128 << 10
	// maxWaits ends the work on a batch whose schemas keep evicting each other.
	maxWaits = 4 * maxSchemas
)

// ErrPending means that a schema is not in the cache.
var ErrPending = fmt.Errorf("%w: a schema has not been looked up yet", schema.ErrUnavailable)

var headerNames = []string{framing.KeyHeader, framing.ValueHeader}

// Validator checks the records of one batch.
type Validator struct {
	source *cache.Cache
	since  time.Time
	parts  [2]part // like headerNames
	// The records share their budget, so that many small ones cannot take as long as each could alone.
	budget  schema.Budget
	granted int
	// passed counts the keys and values that need no second check when the batch is checked again.
	passed           int
	keptBytes, waits int

	pending   *part
	pendingID schema.ID
}

// part is the keys or the values.
type part struct {
	name, subject string
	level         config.Validation
	known         []known
}

type known struct {
	id     schema.ID
	schema schema.Schema // nil if it is not kept
	err    error
}

// New returns a Validator for a batch that had arrived at since, or nil if the topic has no validation.
func New(source *cache.Cache, topic string, cfg *config.Topic, since time.Time) *Validator {
	if cfg.KeyValidation == config.ValidateNothing && cfg.ValueValidation == config.ValidateNothing {
		return nil
	}
	return &Validator{source: source, since: since, budget: schema.BudgetFor(0), parts: [2]part{
		{name: "key", subject: topic + "-key", level: cfg.KeyValidation}, {name: "value", subject: topic + "-value", level: cfg.ValueValidation},
	}}
}

// Decodes reports whether Check decodes payloads, which takes too long for an event loop.
func (v *Validator) Decodes() bool {
	return v != nil && (v.parts[0].level == config.ValidateFully || v.parts[1].level == config.ValidateFully)
}

// LimitMemory sets the memory that Check may use for a record.
func (v *Validator) LimitMemory(bytes int) { v.budget.MemoryBytes = bytes }

// Check returns nil, ErrPending, an *Error, or batch.ErrBomb if it needs more memory. It must get the records in their order. It allocates
// nothing for a small valid record with a schema that it has met before.
func (v *Validator) Check(r batch.Record) error {
	var headers [2][]byte
	if r.HeaderCount > 0 {
		r.HeaderValues(headerNames, headers[:])
	}
	for i, content := range [2][]byte{r.Key, r.Value} {
		p, place := &v.parts[i], 2*int(r.OffsetDelta)+i
		if p.level == config.ValidateNothing || content == nil || place < v.passed {
			continue
		}
		if r.HeaderCount > 1 && isRepeated(&r, headerNames[i]) { // consumers disagree on which one counts
			return fmt.Errorf("%w: record %d of the batch has more than one header %s", batch.ErrInvalidRecord, r.OffsetDelta, headerNames[i])
		}
		if err := v.checkPart(p, content, headers[i]); err == ErrPending {
			return err
		} else if err == schema.ErrTooLarge {
			return fmt.Errorf("%w: the %s of record %d of the batch has too many values to be validated in %d MiB",
				batch.ErrBomb, p.name, r.OffsetDelta, v.budget.MemoryBytes>>20)
		} else if err != nil {
			where := fmt.Sprintf("%v: the %s of record %d of the batch", batch.ErrInvalidRecord, p.name, r.OffsetDelta)
			return &Error{fmt.Sprintf("%s %.1000s", where, err.Error()), fmt.Sprintf("%s %.1000s", where, redacted(err))}
		}
		v.passed = place + 1
	}
	return nil
}

func isRepeated(r *batch.Record, header string) bool {
	count := 0
	for name := range r.AllHeaders() {
		if string(name) == header {
			count++
		}
	}
	return count > 1
}

// checkPart returns errors that continue a sentence about the key or the value.
func (v *Validator) checkPart(p *part, content, header []byte) error {
	id, data, ok := framing.Split(content, header)
	if !ok {
		return fmt.Errorf("has no schema ID; the topic needs a schema of the subject %s", p.subject)
	}
	s, err := v.find(p, id)
	switch {
	case err == ErrPending:
		return err
	case errors.Is(err, cache.ErrOtherSubject):
		return fmt.Errorf("has schema %s, which is not a version of the subject %s", id, p.subject)
	case p.level == config.ValidateID && (err == nil || errors.Is(err, schema.ErrUnusable)):
		return nil
	case err != nil:
		return fmt.Errorf("has schema %s: %w", id, err)
	}
	more := min(framing.StepsPerByte*(len(content)+16), maxBatchSteps-v.granted)
	before := v.budget
	v.budget.Steps += more
	if err := s.Validate(data, &v.budget); err == schema.ErrTooLarge {
		v.budget = before // for the attempt with more memory
		return err
	} else if err != nil {
		return &misfit{id, s.Type(), err}
	}
	v.granted += more
	return nil
}

func (p *part) indexOf(id schema.ID) int {
	return slices.IndexFunc(p.known, func(k known) bool { return k.id == id })
}

func (v *Validator) find(p *part, id schema.ID) (schema.Schema, error) {
	if i := p.indexOf(id); i >= 0 {
		if k := &p.known[i]; k.schema != nil || k.err != nil || p.level == config.ValidateID {
			return k.schema, k.err
		}
	} else if len(p.known) == maxSchemas {
		return nil, fmt.Errorf("a batch may use at most %d schemas", maxSchemas)
	}
	s, err := v.source.TryFindIn(p.subject, id, v.since)
	if errors.Is(err, schema.ErrUnavailable) {
		v.pending, v.pendingID = p, id
		return nil, ErrPending
	}
	v.remember(p, known{id, s, err})
	return s, err
}

func (v *Validator) remember(p *part, k known) {
	if p.indexOf(k.id) >= 0 {
		return
	}
	if k.schema != nil && v.keptBytes+k.schema.MemoryBytes() <= maxKeptBytes {
		v.keptBytes += k.schema.MemoryBytes()
	} else {
		k.schema = nil
	}
	p.known = append(p.known, k)
}

// Await waits for the schema for which Check has returned ErrPending. Its error matches schema.ErrUnavailable.
func (v *Validator) Await(ctx context.Context) error {
	if v.waits++; v.waits > maxWaits {
		return fmt.Errorf("%w: the schemas of the batch do not fit into the broker's cache together", schema.ErrUnavailable)
	}
	s, err := v.source.FindIn(ctx, v.pending.subject, v.pendingID, v.since)
	if errors.Is(err, schema.ErrUnavailable) {
		return err
	}
	v.remember(v.pending, known{v.pendingID, s, err})
	return nil
}
