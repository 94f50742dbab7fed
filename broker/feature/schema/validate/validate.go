// Package validate checks produced records against the schemas of their topic.
//
// Checking never waits for the registry, because it runs on an event loop or holds a decompression slot. It returns data.ErrPending
// instead. The caller then calls Await where it may block, and checks the batch again.
//
// The working memory of a check belongs to the caller's slot. Between checks, a validator holds no large schema, so that waiting
// batches keep nothing in memory that the cache has evicted.
//
// A validator is for one batch, and belongs to one goroutine at a time.
package validate

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"millrace/broker/api/data"
	"millrace/broker/base/config"
	"millrace/broker/base/framing"
	"millrace/broker/feature/schema"
	"millrace/broker/feature/schema/cache"
	"millrace/broker/feature/schema/schemaconfig"
	"millrace/broker/meta"
	"millrace/segment/batch"
)

const (
	// maxSchemas bounds the different schemas of the keys or the values of one batch, each of which may need a look-up.
	maxSchemas = 32
	// maxBatchSteps bounds the work on one batch to a few seconds.
	maxBatchSteps = 1 << 29
	// maxKeptBytes bounds the schemas that a validator keeps. It asks the cache for the others at each record.
	maxKeptBytes = 128 << 10
	// maxWaits ends the work on a batch whose schemas keep evicting each other.
	maxWaits = 4 * maxSchemas
)

var errRegistryTopic = fmt.Errorf("%w: only the schema registry writes to it while a broker has %s",
	kerr.InvalidTopicException, schemaconfig.RegistryListener)

var headerNames = []string{framing.KeyHeader, framing.ValueHeader}

// validator checks the records of one batch.
type validator struct {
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
	level         schemaconfig.Validation
	known         []known
}

type known struct {
	id     schema.ID
	schema schema.Schema // nil if it is not kept
	err    error
}

// AppendCheck returns the check that validates records, and that keeps producers from the topic of the registry.
func AppendCheck(source *cache.Cache, hasRegistry func() bool) data.AppendCheck {
	return func(a data.Append) data.Rules {
		if a.Topic == meta.Schemas && hasRegistry() {
			return data.Rules{Refusal: errRegistryTopic}
		}
		levels := config.Attached[schemaconfig.Levels](a.Config)
		if levels == nil {
			return data.Rules{}
		}
		v := newValidator(source, a.Topic, levels, a.Arrived)
		rules := data.Rules{Record: v.Check, Await: v.Await}
		if levels.Key == schemaconfig.ValidateFully || levels.Value == schemaconfig.ValidateFully { // too slow for an event loop
			rules.LimitMemory = func(bytes int) { v.budget.MemoryBytes = bytes }
		}
		return rules
	}
}

// newValidator returns a validator for a batch that had arrived at since.
func newValidator(source *cache.Cache, topic string, levels *schemaconfig.Levels, since time.Time) *validator {
	return &validator{source: source, since: since, budget: schema.BudgetFor(0), parts: [2]part{
		{name: "key", subject: topic + "-key", level: levels.Key},
		{name: "value", subject: topic + "-value", level: levels.Value},
	}}
}

// Check returns nil, data.ErrPending, an *Error, or batch.ErrBomb if it needs more memory. It must get the records in their order. It
// allocates nothing for a small valid record with a schema that it has met before.
func (v *validator) Check(r batch.Record) error {
	var headers [2][]byte
	if r.HeaderCount > 0 {
		r.HeaderValues(headerNames, headers[:])
	}
	for i, content := range [2][]byte{r.Key, r.Value} {
		p, place := &v.parts[i], 2*int(r.OffsetDelta)+i
		if p.level == schemaconfig.ValidateNothing || content == nil || place < v.passed {
			continue
		}
		if r.HeaderCount > 1 && isRepeated(&r, headerNames[i]) { // consumers disagree on which one counts
			return fmt.Errorf("%w: record %d of the batch has more than one header %s", batch.ErrInvalidRecord, r.OffsetDelta, headerNames[i])
		}
		if err := v.checkPart(p, content, headers[i]); err == data.ErrPending {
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
func (v *validator) checkPart(p *part, content, header []byte) error {
	id, payload, ok := framing.Split(content, header)
	if !ok {
		return fmt.Errorf("has no schema ID; the topic needs a schema of the subject %s", p.subject)
	}
	s, err := v.find(p, id)
	switch {
	case err == data.ErrPending:
		return err
	case errors.Is(err, cache.ErrOtherSubject):
		return fmt.Errorf("has schema %s, which is not a version of the subject %s", id, p.subject)
	case p.level == schemaconfig.ValidateID && (err == nil || errors.Is(err, schema.ErrUnusable)):
		return nil
	case err != nil:
		return fmt.Errorf("has schema %s: %w", id, err)
	}
	more := min(framing.StepsPerByte*(len(content)+16), maxBatchSteps-v.granted)
	before := v.budget
	v.budget.Steps += more
	if err := s.Validate(payload, &v.budget); err == schema.ErrTooLarge {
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

func (v *validator) find(p *part, id schema.ID) (schema.Schema, error) {
	if i := p.indexOf(id); i >= 0 {
		if k := &p.known[i]; k.schema != nil || k.err != nil || p.level == schemaconfig.ValidateID {
			return k.schema, k.err
		}
	} else if len(p.known) == maxSchemas {
		return nil, fmt.Errorf("a batch may use at most %d schemas", maxSchemas)
	}
	s, err := v.source.TryFindIn(p.subject, id, v.since)
	if errors.Is(err, schema.ErrUnavailable) {
		v.pending, v.pendingID = p, id
		return nil, data.ErrPending
	}
	v.remember(p, known{id, s, err})
	return s, err
}

func (v *validator) remember(p *part, k known) {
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

// Await waits for the schema for which Check has returned data.ErrPending. Its error matches schema.ErrUnavailable.
func (v *validator) Await(ctx context.Context) error {
	if v.pending == nil { // another check has to wait
		return nil
	}
	if v.waits++; v.waits > maxWaits {
		return fmt.Errorf("%w: the schemas of the batch do not fit into the broker's cache together", schema.ErrUnavailable)
	}
	s, err := v.source.FindIn(ctx, v.pending.subject, v.pendingID, v.since)
	if errors.Is(err, schema.ErrUnavailable) {
		return err
	}
	v.remember(v.pending, known{v.pendingID, s, err})
	v.pending = nil
	return nil
}
