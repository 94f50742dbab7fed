package registry

import (
	"context"
	"time"

	"millrace/broker/feature/schema/schemas"
	"millrace/broker/meta"
)

// A mirror may copy a record before its schema, and a filter must not skip that record. An ID does not tell whether the copy is behind.
// So a broker is told that a schema does not exist only when the copy has reached an end that the source had after the question.

const (
	sourceTimeout = 3 * time.Second
	// sourceRetryDelay is how long a failure of the source is not asked about again.
	sourceRetryDelay = time.Second
	copyTimeout      = time.Second
)

// sourceEnd is the last result of Options.SourceEnd.
type sourceEnd struct {
	asking chan struct{} // holds a token while the source is asked, and guards the other fields
	offset int64
	err    error
	// The result serves the calls that have begun before validUntil.
	validUntil time.Time
}

// endOfSource returns an offset that includes all that the source had at the call. Concurrent calls share their question.
func (s *Service) endOfSource(ctx context.Context) (int64, error) {
	e, began := &s.sourceEnd, time.Now()
	select {
	case e.asking <- struct{}{}:
		defer func() { <-e.asking }()
	case <-ctx.Done():
		return 0, refuse(schemas.Timeout, "the source of the topic %s has not answered", meta.Schemas)
	}
	if !began.Before(e.validUntil) {
		ctx, cancel := context.WithTimeout(ctx, sourceTimeout)
		defer cancel()
		e.validUntil = time.Now()
		if e.offset, e.err = s.opts.SourceEnd(ctx); e.err != nil {
			e.validUntil = time.Now().Add(sourceRetryDelay)
		}
	}
	if e.err != nil {
		return 0, refuse(schemas.StoreError, "the copy of the topic %s may lack the schema: %v", meta.Schemas, e.err)
	}
	return e.offset, nil
}

var errNotCopied = refuse(schemas.StoreError, "a mirror has not copied all of the topic %s yet", meta.Schemas)

// checkNoCopyIsDue returns an error if a mirror is about to create the topic, or may be.
func (s *Service) checkNoCopyIsDue(ctx context.Context) error {
	end, err := s.endOfSource(ctx)
	if end > 0 {
		return errNotCopied
	}
	return err
}

// repeatWhenCopied handles a broker's request again, whose schema was not found in a term that has been confirmed.
func (r *request) repeatWhenCopied() (any, error) {
	first := r.term
	end, err := r.endOfSource(r.ctx)
	if err != nil {
		return nil, err
	}
	if end > first.next.Load() {
		ctx, cancel := context.WithTimeout(r.ctx, copyTimeout)
		defer cancel()
		if first.replica == nil || first.replica.AwaitHighWatermark(ctx, first.epoch, end) != nil {
			return nil, errNotCopied
		}
	}
	if r.term, err = r.store.open(r.ctx); err != nil {
		return nil, err
	}
	if r.term.replica != first.replica || r.term.epoch != first.epoch || r.term.truncations != first.truncations {
		return nil, errNotLeader
	}
	return r.route.handle(r)
}
