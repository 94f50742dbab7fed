package content

import (
	"context"
	"errors"
	"fmt"
	"time"

	"millrace/broker/feature/schema"
	"millrace/broker/feature/schema/cache"
	"millrace/broker/feature/schema/schemas"
	"millrace/net/wait"
)

const (
	// maxWait bounds the wait for the registry: for one schema, and in a node's listing for all records of a fetch.
	maxWait = 3 * time.Second
	// outagePause is how long a listing does not wait for a registry that has failed. It still uses the answers that arrive.
	outagePause   = 30 * time.Second
	retryInterval = 100 * time.Millisecond
	cacheBytes    = 16 << 20
)

// parsed has the schemas that the Decoders of a node have parsed.
var parsed = cache.New(cache.Options{MaxBytes: cacheBytes})

// purpose says what to do while the registry is not available.
type purpose int

const (
	forListing purpose = iota // go on without the schema
	forResult                 // try again for maxWait
)

// finder finds schemas, and bounds the time that this takes.
type finder struct {
	ctx      context.Context
	registry schemas.Transport
	cache    *cache.Cache
	inNode   bool

	since    time.Time     // the records existed then
	waitLeft time.Duration // for a listing
	outage   error         // the last failure for which a listing has waited
	outageAt time.Time
}

func (f *finder) find(id schema.ID, p purpose) (schema.Schema, error) {
	s, err := f.cache.TryFindIn("", id, f.since)
	switch {
	case !errors.Is(err, schema.ErrUnavailable):
		return s, err
	case p == forResult:
		return f.insist(id)
	case f.outage != nil && time.Since(f.outageAt) < outagePause:
		return nil, f.outage
	}
	began := time.Now()
	ctx, cancel := context.WithTimeout(f.ctx, f.waitLeft)
	defer cancel()
	s, err = f.cache.FindIn(ctx, "", id, f.since)
	if f.inNode { // a request must end, while the command line can wait for many schemas of a slow registry
		f.waitLeft -= time.Since(began)
	}
	if errors.Is(err, schema.ErrUnavailable) {
		err = withoutDeadline(err)
		f.outage, f.outageAt = err, time.Now()
	}
	return s, err
}

// insist repeats a look-up that fails, as it does during an election.
func (f *finder) insist(id schema.ID) (schema.Schema, error) {
	ctx, cancel := context.WithTimeout(f.ctx, maxWait)
	defer cancel()
	var failure error
	for {
		s, err := f.cache.FindIn(ctx, "", id, f.since)
		if !errors.Is(err, schema.ErrUnavailable) {
			return s, err
		}
		if failure == nil || ctx.Err() == nil {
			failure = err
		}
		if !wait.Sleep(ctx.Done(), retryInterval) {
			return nil, withoutDeadline(failure)
		}
	}
}

var errSilent = fmt.Errorf("%w: it has not answered in time", schema.ErrUnavailable)

// withoutDeadline keeps callers from taking a silent registry for the end of their own time.
func withoutDeadline(err error) error {
	if errors.Is(err, context.DeadlineExceeded) {
		return errSilent
	}
	return err
}
